import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { DialingRuntime } from "../../../../src/base/runtime/runtime.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import type { OutgoingRequest } from "../../../../src/client/connections/client_connection.ts";
import {
  encodeOpenSession,
  makeOpenSessionId,
  makeRequestId,
} from "../../../../src/wire/messages/command_id.ts";
import { singleKeyRange } from "../../../../src/client/key_value/key_range.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import type { ApplyContext } from "../../../../src/core/state_machine/state_machine.ts";
import { REQUESTS } from "../../../../src/wire/messages/client_messages.ts";
import type { Role } from "../../../../src/wire/messages/hello.ts";
import { encodeKvCommand, encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvQuery,
  PLAIN_RANGE,
} from "../../../../src/wire/key_value/kv_messages.ts";
import { ROUTES } from "../../../../src/server/gateways/api/router.ts";
import { etcdCalls } from "../../../../src/server/gateways/etcd/services/catalogue.ts";
import {
  decideAccess,
  type RulesState,
} from "../../../../src/server/node/clients/access_decision.ts";
import { ActiveRules } from "../../../../src/server/node/clients/active_rules.ts";
import { sliceOf } from "../../../kit/slice.ts";
import {
  COMMANDS,
  etcdMethods,
  type Leases,
  NATIVE,
  type Need,
  PAGES,
  queries,
  routes,
} from "./access_requests.ts";
import { type HttpRequest, PAGE_TOKEN, PORTS, TlsWorld, WITNESS } from "./tls_world.ts";

type Rules = "no rules" | "rules" | "rules unknown";
type Place = "leader" | "follower" | "no quorum" | "witness" | "joining";
/** `passed` includes the errors that a node returns after it has checked the permission. */
type Outcome = "passed" | "denied" | "unavailable";

interface Person {
  readonly name: string;
  readonly role: Role | null;
  /** The permissions without rules, and with the rules that the test sets. */
  readonly free: readonly Need[];
  readonly ruled: readonly Need[];
}

const DATA: readonly Need[] = ["read", "write", "readAll"];
const ALL: readonly Need[] = [...DATA, "operate", "rules"];

const PEOPLE: readonly Person[] = [
  { name: "app", role: null, free: DATA, ruled: ["read", "write"] },
  { name: "backup", role: null, free: DATA, ruled: ["read", "readAll"] },
  { name: "anonymous", role: null, free: [...DATA, "operate"], ruled: [] },
  { name: "app-reader", role: "reader", free: ["read", "readAll"], ruled: ["read"] },
  { name: "app-writer", role: "writer", free: DATA, ruled: ["read", "write"] },
  { name: "stranger", role: "writer", free: DATA, ruled: [] },
  { name: "root", role: "operator", free: ALL, ruled: ALL },
];

const ETCD_CALLS = { ...etcdCalls.unary, ...etcdCalls.streams };

interface Cell {
  readonly world: TlsWorld;
  readonly client: DialingRuntime;
  readonly person: Person;
  readonly id: NodeId;
  readonly leases: Leases;
}

type Attempt = readonly [name: string, need: Need, outcome: Promise<Outcome>];

function nativeAttempts({ world, client, id, leases }: Cell): Attempt[] {
  const send = async (request: object): Promise<Outcome> => {
    const code = await world.send(client, id, { correlationId: 0, ...request } as OutgoingRequest);
    if (code === "denied") return code;
    return /not_leader|no_quorum|stale|overloaded/.test(code) ? "unavailable" : "passed";
  };
  const newId = () =>
    makeRequestId(world.node(id).logTimeMs, client.random.fill(new Uint8Array(10)));
  return [
    // A node does not respond to `cancelWatch`.
    ...Object.entries(NATIVE).filter(([type]) => type !== "cancelWatch").map((
      [type, [need, fields]],
    ): Attempt => [type, need, send({ ...fields, type })]),
    ...Object.entries(COMMANDS).map(([type, [need, fields]]): Attempt => {
      const command = encodeKvCommand({ ...fields, type } as KvCommand);
      return [`propose ${type}`, need, send({ type: "propose", commandId: newId(), command })];
    }),
    [
      "propose session",
      "write",
      send({
        type: "propose",
        commandId: makeOpenSessionId(client.random.fill(new Uint8Array(8))),
        command: encodeOpenSession(10_000),
      }),
    ],
    ...Object.entries(queries(leases)).flatMap(([type, [need, fields]]) =>
      ["linearizable", "stale"].map((consistency): Attempt => {
        const query = encodeKvQuery({ ...fields, type } as KvQuery);
        const outcome = send({ type: "query", query, consistency, maxAgeMs: 0 });
        return [`query ${type} ${consistency}`, need, outcome];
      })
    ),
  ];
}

async function sendHttp({ world, client, id }: Cell, request: HttpRequest): Promise<Outcome> {
  const text = await world.http(client, id, request);
  if (/^HTTP\S+ 403|permission denied|"refusal":"(This page|The access rules do)/.test(text)) {
    return "denied";
  }
  return /^$|^HTTP\S+ (503|504)|"(grpc_)?code":14|"changes":null/.test(text)
    ? "unavailable"
    : "passed";
}

function gatewayAttempts(cell: Cell): Attempt[] {
  return [
    ...Object.entries(routes(cell.leases)).flatMap(([name, route]): Attempt[] => {
      if (route === null) return [];
      const [need, line, body = ""] = route;
      return [[name, need, sendHttp(cell, { port: PORTS.api, line, body })]];
    }),
    ...Object.entries(etcdMethods(cell.leases)).map(([name, [need, json]]): Attempt => {
      const line = `POST /v3/${ETCD_CALLS[name]!.json![0]}`;
      return [name, need, sendHttp(cell, { port: PORTS.etcd, line, body: JSON.stringify(json) })];
    }),
  ];
}

/** On the pages, the anonymous client presents the web token. */
function pageAttempts(cell: Cell): Attempt[] {
  const token = cell.person.name === "anonymous" && { header: `raft-token: ${PAGE_TOKEN}` };
  return Object.entries(PAGES).map(([target, need]) => [
    target,
    need,
    sendHttp(cell, { port: PORTS.pages, line: `GET ${target}`, ...token }),
  ]);
}

/** Returns the outcomes that are acceptable for one cell of the table. */
function expected(
  [name, need]: Attempt,
  { person, rules, place }: { person: Person; rules: Rules; place: Place },
): readonly Outcome[] {
  // A joining node lacks the revocation list, so it serves no credential.
  if (place === "joining" && person.name !== "anonymous" && need !== "nothing") {
    return name in PAGES ? ["denied"] : ["unavailable"];
  }
  // The pages read the rules from a server, together with the keys.
  const isPage = name in PAGES;
  const lacksRules = !isPage &&
    (rules === "rules unknown" || place === "joining" ||
      (place === "witness" && rules === "rules"));
  const granted = lacksRules && person.role !== "operator"
    ? []
    : rules === "rules"
    ? person.ruled
    : person.free;
  // The overview also shows events, which need an operator or the web token.
  const isHidden = name === "/live" && person.role !== "operator" && person.name !== "anonymous";
  const isAllowed = need === "nothing" || (granted.includes(need) && !isHidden);
  // A follower redirects some requests, but a gateway forwards them.
  const isGateway = !/^(propose|changeMembership|transferLeadership)/.test(name);
  const isServing = place === "leader" || (place === "follower" && isGateway);
  if (isAllowed) return isServing ? ["passed"] : ["passed", "unavailable"];
  const isLocal = name === "retire" || name === "triggerSnapshot";
  return isLocal || (isServing && !lacksRules) ? ["denied"] : ["denied", "unavailable"];
}

async function checkTable(rules: Rules, hasQuorum: boolean): Promise<void> {
  const world = await TlsWorld.open();
  const grant = async () => (await world.settle(world.store.grantLease(86_400_000))).id;
  const kept = await grant();
  const revocable: number[] = [];
  while (revocable.length < 4 * PEOPLE.length) revocable.push(await grant());
  await world.settle(
    world.store.put("app/led/1", "", { lifetime: { type: "lease", leaseId: kept } }),
  );
  if (rules === "rules") {
    await world.setRules(
      ...["app", "app-reader", "app-writer"].map((
        name,
      ) => ({ name, may: "write", prefix: "app/" } as const)),
      { name: "backup", may: "read", prefix: "" },
    );
  }
  const checkPlace = async (place: Place, id: NodeId): Promise<void> => {
    for (const person of sliceOf(PEOPLE, { oneIn: 3 })) {
      const client = world.client(person.name, person.role);
      const cell = { world, client, person, id, leases: { kept, revocable: revocable.pop()! } };
      const attempts = [
        ...nativeAttempts(cell),
        ...id === WITNESS ? [] : gatewayAttempts(cell),
        ...pageAttempts(cell),
      ];
      const outcomes = await world.settle(Promise.all(attempts.map(([, , outcome]) => outcome)));
      const wrong = attempts.flatMap((attempt, at) =>
        expected(attempt, { person, rules, place }).includes(outcomes[at]!)
          ? []
          : [`${attempt[0]}: ${outcomes[at]}`]
      );
      assert.ok(wrong.length === 0, `${person.name}, ${place}: ${wrong.join(", ")}`);
    }
  };
  await world.pass(500);
  if (!hasQuorum) {
    // The node has no snapshot, so the rules are only in its log.
    world.kill(1, 2, WITNESS);
    await world.start(1);
    return await checkPlace("no quorum", 1);
  }
  await checkPlace("leader", world.leader);
  await checkPlace("witness", WITNESS);
  await checkPlace("follower", world.follower);
  await world.startJoining();
  await checkPlace("joining", 4);
}

/** Runs `body` while a property has another definition. */
async function overriding(
  [target, name, descriptor]: readonly [object, string, PropertyDescriptor],
  body: () => Promise<void>,
): Promise<void> {
  const before = Object.getOwnPropertyDescriptor(target, name);
  Object.defineProperty(target, name, { ...descriptor, configurable: true });
  try {
    await body();
  } finally {
    if (before === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, before);
  }
}

/** Gives the methods that exist only in gRPC a JSON path, so that one client can call them all. */
function withJsonPaths(body: () => Promise<void>): Promise<void> {
  const lacking = Object.entries(ETCD_CALLS).find(([, call]) => call.json === undefined);
  if (lacking === undefined) return body();
  return overriding([lacking[1], "json", { value: [lacking[0]] }], () => withJsonPaths(body));
}

describe("the table of expected permissions", () => {
  it("lists every request of the protocol, every route and every etcd method", () => {
    const leases = { kept: 1, revocable: 2 };
    const sorted = (names: readonly string[]) => [...names].sort((a, b) => a.localeCompare(b));
    const native = [...Object.keys(NATIVE), "propose", "query"];
    assert.deepEqual(sorted(native), sorted(Object.keys(REQUESTS)));
    assert.deepEqual(
      sorted(Object.keys(routes(leases))),
      sorted(ROUTES.map((one) => one.operationId)),
    );
    assert.deepEqual(sorted(Object.keys(etcdMethods(leases))), sorted(Object.keys(ETCD_CALLS)));
  });

  // Only a command id from an older release can return the cached result of another command.
  it("is enforced when a retry would return a result from the deduplication cache", () => {
    const store = new KeyValueStore();
    const apply = (command: KvCommand, index: number) =>
      store.apply(encodeKvCommand(command), { index, term: 1, logTimeMs: 1 } as ApplyContext);
    const { key } = COMMANDS.put[1];
    apply({ ...COMMANDS.put[1], type: "put" }, 1);
    apply(
      { type: "setAccess", revision: 0, rules: [{ name: "app", may: "read", prefix: key }] },
      2,
    );
    const read = { ...PLAIN_RANGE, keys: singleKeyRange(key) };
    const result = apply({ type: "transaction", compares: [], then: [read], else: [] }, 3);
    const isAllowed = (name: string, rules: RulesState): boolean => {
      const machine = store.access.judgeOf({ name, role: null });
      return decideAccess("replay", { role: null, rules, machine }, result) === null;
    };
    assert.deepEqual(
      [isAllowed("app", "known"), isAllowed("stranger", "known"), isAllowed("app", "unknown")],
      [true, false, false],
    );
  });

  it("is enforced for a state machine that has no rules", () => {
    const kinds = ["propose", "session", "query", "openSnapshot", "retire"] as const;
    const allowed = (role: Role | null) =>
      kinds.filter((kind) =>
        decideAccess(kind, { role, rules: "none", machine: null }, new Uint8Array(0)) === null
      );
    assert.deepEqual(allowed(null), kinds);
    assert.deepEqual(allowed("writer"), ["propose", "session", "query", "openSnapshot"]);
    assert.deepEqual(allowed("reader"), ["query", "openSnapshot"]);
  });

  for (const hasQuorum of [true, false]) {
    const where = hasQuorum ? "in a running cluster" : "without a quorum";
    const check = (rules: Rules) => withJsonPaths(() => checkTable(rules, hasQuorum));

    it(`is enforced with rules ${where}`, () => check("rules"));

    it(`is enforced without rules ${where}`, () => check("no rules"));

    // active_rules_test.ts has the situations in which a node cannot tell.
    it(`is enforced with unknown rules ${where}`, () =>
      overriding(
        [ActiveRules.prototype, "state", { get: () => "unknown" }],
        () => check("rules unknown"),
      ));
  }
});
