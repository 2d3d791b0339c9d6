/** Sends each SQL and key request to a SQL cluster, for each role and each kind of rule. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { OutgoingRequest } from "../../../../src/client/connections/client_connection.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { sendCall } from "../../../../src/client/proposer.ts";
import type { Role } from "../../../../src/wire/messages/hello.ts";
import { encodeKvCommand, encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand, KvQuery } from "../../../../src/wire/key_value/kv_messages.ts";
import { encodeOperatorCall } from "../../../../src/wire/messages/operator_call.ts";
import { SQL_ROUTES } from "../../../../src/server/gateways/api/sql_requests.ts";
import { decideCall } from "../../../../src/server/node/clients/access_decision.ts";
import { serveHrana } from "../../../../src/server/sql/hrana_routes.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { emptyDatabase } from "../../../../src/stores/sql/pages/database_header.ts";
import { PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import { encodeImport } from "../../../../src/stores/sql/protocol/sql_call.ts";
import { DEFAULT_SQL_LIMITS } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { pipelineOf, StandIn } from "../../../stores/sql/simulation/stand_in.ts";
import { COMMANDS, NATIVE, type Need, PAGES, queries, routes } from "./access_requests.ts";
import { PAGE_TOKEN, PORTS, TlsWorld, WITNESS } from "./tls_world.ts";

type Permission = Need | "readSql" | "writeSql";
type Attempt = readonly [name: string, need: Permission, response: Promise<string>];

const { SQL_PREFIX } = KeyValueClient;
const READS: readonly Permission[] = ["read", "readAll", "readSql"];
const DATA: readonly Permission[] = [...READS, "write", "writeSql"];

/** Each row has the client's rule, and what that rule grants. */
const RULES: Record<string, readonly ["read" | "write", string, readonly Permission[]]> = {
  "write app/": ["write", "app/", ["read", "write"]],
  "read app/": ["read", "app/", ["read"]],
  "write --sql": ["write", SQL_PREFIX, ["readSql", "writeSql"]],
  "read --sql": ["read", SQL_PREFIX, ["readSql"]],
  "write ''": ["write", "", DATA],
  "read ''": ["read", "", READS],
  "read a start of the reserved prefix": ["read", SQL_PREFIX.slice(0, -1), []],
  "read more than the reserved prefix": ["read", `${SQL_PREFIX}/`, []],
};
const CLIENTS: readonly (readonly [string, Role | null])[] = [
  ["app", null],
  ["app-reader", "reader"],
  ["app-writer", "writer"],
  ["root", "operator"],
  ["stranger", "writer"],
  ["anonymous", null],
];

const DENIED = /^denied$|^HTTP\S+ 403|"DENIED"|SQLITE_READONLY|"refusal":"/;
const UNAVAILABLE =
  /^$|^(not_leader|no_quorum|overloaded)$|^HTTP\S+ 5|wrong_state_machine|no_store/;
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

function open(
  machines = new Map<number, SqlWithKeys>(),
): Promise<TlsWorld> {
  return TlsWorld.open((id, runtime) => {
    if (id === WITNESS) return {};
    const machine = new SqlWithKeys(new StandIn(runtime).start, DEFAULT_SQL_LIMITS);
    machines.set(id, machine);
    return {
      stateMachine: Object.assign(machine, { [SQL_ROUTES]: serveHrana }),
      etcd: undefined,
    };
  });
}

/** `granted` is null if the cluster has no rules. */
function permissionsOf(
  name: string,
  role: Role | null,
  granted: readonly Permission[] | null,
): readonly Permission[] {
  if (role === "operator") return [...DATA, "operate", "rules"];
  if (granted === null && name === "anonymous") return [...DATA, "operate"];
  const byRule = granted === null ? DATA : name.startsWith("app") ? granted : [];
  return byRule.filter((one) => role !== "reader" || READS.includes(one));
}

function sendAll(
  world: TlsWorld,
  id: number,
  [name, role]: typeof CLIENTS[number],
  kept: number,
): Attempt[] {
  const [runtime, client] = [world.client(name, role), world.clientAt(id, name, role)];
  const leases = { kept, revocable: kept };
  const call = (request: Uint8Array) =>
    client[sendCall](request, {}).then(textOf, ({ code }) => code);
  const http = (line: string, body = "") =>
    world.http(runtime, id, { port: PORTS.api, line, body });
  const send = (request: object) =>
    world.send(runtime, id, { correlationId: 0, ...request } as OutgoingRequest);
  const statements = [["SELECT", "readSql"], ["INSERT 1", "writeSql"]] as const;
  const upload = {
    importId: 7,
    firstPage: 2,
    pageCount: 1,
    replaces: false,
    pages: emptyDatabase(),
  };
  const attempts: Attempt[] = [
    ...statements.map(([sql, need]): Attempt => [sql, need, call(pipelineOf([sql, "close"]))]),
    ["sql import", "operate", call(encodeImport(upload))],
    ["sql ps", "operate", call(encodeOperatorCall({ action: "list_sql" }))],
  ];
  for (const [sql, need] of statements) {
    for (const line of ["POST /v2/pipeline", "POST /v3/pipeline"]) {
      attempts.push([`${line} ${sql}`, need, http(line, textOf(pipelineOf([sql, "close"])))]);
    }
  }
  const staleRead = textOf(pipelineOf(["SELECT", "close"]));
  attempts.push(["stale read", "readSql", http("POST /stale/v2/pipeline", staleRead)]);
  for (const route of Object.values(routes(leases))) {
    if (route && route[0] !== "nothing") {
      attempts.push([route[1], route[0], http(route[1], route[2])]);
    }
  }
  for (const [type, [need, fields]] of Object.entries(NATIVE)) {
    if (READS.includes(need)) attempts.push([type, need, send({ ...fields, type })]);
  }
  for (
    const [type, [need, fields]] of Object.entries({
      ...COMMANDS,
      setQuota: ["operate", { quotaBytes: 1e6 }] as const,
    })
  ) {
    const outcome = client.propose(encodeKvCommand({ ...fields, type } as KvCommand));
    attempts.push([type, need, outcome.then(() => "ok", ({ code }) => code)]);
  }
  for (const [type, [need, fields]] of Object.entries(queries(leases))) {
    const query = encodeKvQuery({ ...fields, type } as KvQuery);
    attempts.push([type, need, send({ type: "query", query, consistency: "stale", maxAgeMs: 0 })]);
  }
  for (const [target, need] of Object.entries(PAGES)) {
    // The overview also needs a role that may see events.
    if (need !== "read") continue;
    const token = name === "anonymous" && { header: `raft-token: ${PAGE_TOKEN}` };
    attempts.push([
      target,
      need,
      world.http(runtime, id, { port: PORTS.pages, line: `GET ${target}`, ...token }),
    ]);
  }
  return attempts;
}

describe("access to a SQL cluster", () => {
  for (const title of sliceOf(["none", ...Object.keys(RULES)], { oneIn: 3 })) {
    it(`follows each role and the rule: ${title}`, async () => {
      const rule = RULES[title];
      for (const place of sliceOf(["leader", "follower"] as const, { oneIn: 2 })) {
        const world = await open();
        const { id: leaseId } = await world.settle(world.store.grantLease(86_400_000));
        await world.settle(
          world.store.put("app/leased", "", { lifetime: { type: "lease", leaseId } }),
        );
        if (rule) {
          await world.setRules(
            ...CLIENTS.slice(0, 3).map(([name]) => ({ name, may: rule[0], prefix: rule[1] })),
          );
        }
        await world.pass(500);
        for (const client of CLIENTS) {
          const permissions = permissionsOf(...client, rule?.[2] ?? null);
          const attempts = sendAll(
            world,
            world[place],
            client,
            leaseId,
          );
          const responses = await world.settle(Promise.all(attempts.map(([, , one]) => one)));
          const wrong = attempts.flatMap(([name, need], at) => {
            const response = responses[at]!;
            const isRight = DENIED.test(response) !== permissions.includes(need) &&
              !UNAVAILABLE.test(response);
            return isRight ? [] : [`${client[0]} at the ${place}, ${name}: ${response}`];
          });
          assert.deepEqual(wrong, []);
        }
      }
    });
  }

  it("grants no key with the rule for SQL, and denies a cursor without it", async () => {
    const world = await open();
    await world.setRules({ name: "app", may: "write", prefix: SQL_PREFIX });
    const store = new KeyValueClient(world.clientAt(world.leader, "app"));
    await assert.rejects(world.settle(store.put(SQL_PREFIX, "1")), { code: "denied" });
    await assert.rejects(world.settle(store.get(SQL_PREFIX)), { code: "denied" });
    await assert.rejects(
      world.settle(world.clientAt(world.leader, "app").openSnapshot()),
      ({ fix }: { fix: string[] }) => /empty prefix|read ''/.test(fix.join()),
    );
    const body = JSON.stringify({ baton: null, batch: { steps: [{ stmt: { sql: "SELECT" } }] } });
    const cursor = { port: PORTS.api, line: "POST /v3/cursor", body };
    for (const id of [1, 2]) {
      assert.match(await world.settle(world.http(world.client("other"), id, cursor)), DENIED);
    }
  });

  it("does not restrict the application that embeds a node", async () => {
    const world = await open();
    await world.setRules({ name: "app", may: "write", prefix: "app/" });
    for (const id of [1, 2]) {
      const reply = world.node(id).client[sendCall](pipelineOf(["INSERT 1", "close"]), {});
      assert.match(textOf(await world.settle(reply)), /"list"/);
    }
  });

  it("refuses page changes from every client", async () => {
    const world = await open();
    const change = new PartEncoder().finish({ version: 0, changeId: 1, part: 0, pageCount: 1 });
    for (const id of [1, 2]) {
      const remote = world.clientAt(id, `root-${id}`, "operator");
      const session = await world.settle(remote.openSession());
      for (const client of [remote, session, world.node(id), world.node(id).client]) {
        await assert.rejects(world.settle(client.propose(change)), {
          reasonCode: "machine_kind_differs",
        });
      }
    }
  });

  it("stays closed, and forwards calls, while a node rebuilds its state", async () => {
    const machines = new Map<number, SqlWithKeys>();
    const world = await open(machines);
    await world.setRules({ name: "app", may: "write", prefix: SQL_PREFIX });
    await world.pass(500);
    const machine = machines.get(world.follower)!;
    const openFiles = machine.openFiles.bind(machine);
    machine.openFiles = (context) => openFiles(context).then(() => new Promise(() => {}));
    machine.files.context.reportDamage(new Error("Simulated damage"));
    await world.pass(500);
    const request = { ...NATIVE.retire[1], type: "retire" } as const;
    assert.equal(
      await world.settle(world.send(world.client("anonymous"), world.follower, request)),
      "no_quorum",
    );
    const reply = world.clientAt(world.follower, "app")[sendCall](pipelineOf(["SELECT"]), {});
    assert.match(textOf(await world.settle(reply)), /"list"/);
  });

  it("is not denied for good by a joining node", async () => {
    const world = await open();
    await world.startJoining();
    const send = (type: keyof typeof NATIVE, name: string) => {
      const request = { ...NATIVE[type][1], type } as OutgoingRequest;
      return world.settle(world.send(world.client(name), 4, request));
    };
    for (const type of ["triggerSnapshot", "retire", "openSnapshot", "openRecording"] as const) {
      assert.equal(await send(type, "anonymous"), "no_quorum", type);
      assert.equal(await send(type, "app"), "no_quorum", type);
    }
  });

  it("opens again on the witness after the leader has rebuilt its state", async () => {
    const machines = new Map<number, SqlWithKeys>();
    const world = await open(machines);
    const machine = machines.get(world.leader)!;
    world.kill(world.follower);
    await world.pass(3_000);
    const openFiles = machine.openFiles.bind(machine);
    let resume!: () => void;
    const resumed = new Promise<void>((resolve) => resume = resolve);
    machine.openFiles = (context) => resumed.then(() => openFiles(context));
    machine.files.context.reportDamage(new Error("Simulated damage"));
    world.kill(WITNESS);
    await world.start(WITNESS);
    await world.pass(3_000);
    resume();
    await world.pass(3_000);
    const request = { type: "triggerSnapshot", correlationId: 0 } as const;
    assert.notEqual(
      await world.settle(world.send(world.client("anonymous"), WITNESS, request)),
      "denied",
    );
  });

  it("runs only an operator's call on a node that does not know the rules", () => {
    const roles = [null, "reader", "writer", "operator"] as const;
    assert.deepEqual(roles.map((role) => decideCall({ role, rules: "unknown", machine: null })), [
      "unknown",
      "unknown",
      "unknown",
      "operate",
    ]);
  });
});
