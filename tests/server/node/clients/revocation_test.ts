/** Tests the cluster's revocation list and the certificates of removed nodes, in the simulator. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NodeId, Revocation, RevocationChange } from "../../../../src/base/types.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { sendRevocations } from "../../../../src/client/proposer.ts";
import type { RaftClient } from "../../../../src/client/raft_client.ts";
import { CounterMachine } from "../../../core/state_machine/counter_machine.ts";
import { credentialIdOf, PORTS, TLS, TlsWorld, WITNESS } from "./tls_world.ts";

const STATUS = { type: "status", correlationId: 0 } as const;
const SNAPSHOT = { type: "openSnapshot", correlationId: 0, consistency: "stale" } as const;

function entryOf(name: string): Revocation {
  return { id: credentialIdOf(name), name, source: "" };
}

function send(
  world: TlsWorld,
  { add = [], remove = [] }: Partial<RevocationChange>,
  client: RaftClient = world.clientAt(world.follower, "root", "operator"),
): Promise<readonly Revocation[]> {
  return world.settle(client[sendRevocations]({ add, remove }, {}));
}

/** Returns the running nodes that accept a connection with this certificate. */
async function accepting(world: TlsWorld, name: string): Promise<NodeId[]> {
  await world.pass(1_000);
  const ids: NodeId[] = [];
  for (const id of world.nodes.keys()) {
    const code = await world.settle(world.send(world.client(name, "writer"), id, STATUS))
      .catch(() => "closed");
    if (code === "ok") ids.push(id);
  }
  return ids.sort((a, b) => a - b);
}

/** Returns the response of the HTTP API, the etcd API and the pages to a write or a read. */
function askGateways(world: TlsWorld, name: string, id: NodeId): Promise<string[]> {
  const requests = [
    { port: PORTS.api, line: "PUT /v1/kv/a", body: "1" },
    { port: PORTS.etcd, line: "POST /v3/kv/put", body: '{"key":"YQ==","value":"MQ=="}' },
    { port: PORTS.pages, line: "GET /events" },
  ];
  const client = world.client(name, name.startsWith("node-") ? null : "operator");
  return world.settle(
    Promise.all(
      requests.map(async (request) =>
        (await world.http(client, id, request)).split(" ")[1] ?? "closed"
      ),
    ),
  );
}

describe("the cluster's revocation list", () => {
  it("applies on every port, on a node that was down, and on a new node, until it is undone", async () => {
    const world = await TlsWorld.open();
    const { leader, follower } = world;
    assert.deepEqual(await askGateways(world, "eve", leader), ["200", "200", "200"]);
    world.kill(follower);
    await send(world, { add: [entryOf("eve")] }, world.clientAt(leader, "root", "operator"));
    assert.deepEqual(await askGateways(world, "eve", leader), ["closed", "closed", "closed"]);
    await world.start(follower, 4);
    await world.pass(5_000);
    assert.deepEqual(await accepting(world, "eve"), []);
    assert.deepEqual(await accepting(world, "ann"), [1, 2, WITNESS, 4]);
    await send(world, { remove: [entryOf("eve")] }, world.clientAt(4, "alice", "operator"));
    assert.deepEqual(await accepting(world, "eve"), [1, 2, WITNESS, 4]);
  });

  it("applies to a custom state machine, and after a restart without a quorum", async () => {
    const world = await TlsWorld.open((id) =>
      id === WITNESS ? {} : { stateMachine: new CounterMachine(), etcd: undefined }
    );
    await send(world, { add: [entryOf("eve")] });
    await world.settle(world.node(1).triggerSnapshot());
    await world.pass(1_000);
    for (const id of [1, WITNESS]) {
      world.kill(...world.nodes.keys());
      await world.start(id);
      assert.deepEqual([await accepting(world, "eve"), await accepting(world, "ann")], [[], [id]]);
    }
  });

  it("must arrive before a new node serves a credential", async () => {
    const world = await TlsWorld.open();
    await send(world, { add: [entryOf("eve")] });
    await world.startJoining();
    const eve = world.client("eve", "operator");
    assert.equal(await world.settle(world.send(eve, 4, SNAPSHOT)), "no_quorum");
    assert.deepEqual(await askGateways(world, "eve", 4), ["503", "503", "401"]);
  });

  it("can be changed or read only by an operator", async () => {
    const world = await TlsWorld.open();
    for (const [name, role] of [["web", "writer"], ["old", null], ["anonymous", null]] as const) {
      const client = world.clientAt(world.follower, name, role);
      await assert.rejects(send(world, { add: [entryOf("root")] }, client), { code: "denied" });
      await assert.rejects(send(world, {}, client), { code: "denied" });
    }
    assert.deepEqual(await send(world, {}), []);
  });

  it("refuses the certificate of a member, even of one that is down", async () => {
    const world = await TlsWorld.open();
    const unnamed = { ...entryOf(`node-${world.follower}`), name: "" };
    await assert.rejects(send(world, { add: [unnamed] }), { code: "refused" });
    world.kill(WITNESS);
    const add = [entryOf(`node-${WITNESS}`)];
    await assert.rejects(send(world, { add }), { code: "refused" });
    await world.settle(world.node(world.leader).changeMembership([{ action: "remove", id: 3 }]));
    assert.deepEqual(await send(world, { add }), add);
  });

  it("refuses a malformed id, and more entries than a snapshot can store", async () => {
    const world = await TlsWorld.open();
    const malformed = { ...entryOf("eve"), id: "eve" };
    await assert.rejects(send(world, { add: [malformed] }), { code: "invalid_request" });
    const many = Array.from({ length: 450 }, (_, at) => entryOf(`client-${at}`));
    await assert.rejects(send(world, { add: many }), { code: "refused" });
    assert.equal((await send(world, { add: many.slice(0, 400) })).length, 400);
    await world.settle(world.node(1).triggerSnapshot());
    world.kill(1, 2, WITNESS);
    await world.start(1);
    assert.equal(world.node(1).status().revocations?.count, 400);
  });

  it("follows the own list of one node, except for the certificate of a member", async () => {
    let revoked = [credentialIdOf("eve")];
    const world = await TlsWorld.open((id) => id === WITNESS ? { tls: { ...TLS, revoked } } : {});
    assert.deepEqual(await accepting(world, "eve"), []);
    await assert.rejects(send(world, { remove: [entryOf("eve")] }), { code: "refused" });

    revoked = [credentialIdOf(`node-${WITNESS}`)];
    world.kill(WITNESS);
    await world.start(WITNESS);
    await world.pass(5_000);
    assert.deepEqual(await accepting(world, "eve"), [1, 2, WITNESS]);
    assert.deepEqual(await send(world, {}), []);
    assert.ok(world.node(WITNESS).status().noteCodes?.includes("certificate"));
  });

  it("leaves a node's list that does not fit to that node, and reports this to health", async () => {
    const revoked = Array.from({ length: 600 }, (_, at) => credentialIdOf(`client-${at}`));
    const world = await TlsWorld.open(() => ({ tls: { ...TLS, revoked } }));
    assert.deepEqual(await accepting(world, "client-599"), []);
    const { noteCodes = [], revocations } = world.node(world.follower).status();
    assert.deepEqual([noteCodes.includes("certificate"), revocations?.exceedsList], [false, true]);
  });

  it("is refused while a member holds the cluster in an older format", async () => {
    const world = await TlsWorld.open((id) => ({ formatFloor: 13, holdFormat: id === 1 }));
    await assert.rejects(send(world, { add: [entryOf("eve")] }), { code: "refused" });
    assert.deepEqual(await accepting(world, "eve"), [1, 2, WITNESS]);
  });
});

describe("the certificate of a removed node", () => {
  it("loses its open connections, and reads and writes nothing on any port", async () => {
    const world = await TlsWorld.open();
    const { leader, follower } = world;
    world.kill(WITNESS);
    const name = `node-${WITNESS}`;
    const store = new KeyValueClient(world.clientAt(follower, name));
    await world.settle(store.put("a", "1"));
    assert.deepEqual(await askGateways(world, name, follower), ["200", "200", "200"]);
    await world.settle(world.node(leader).changeMembership([{ action: "remove", id: WITNESS }]));
    await world.pass(1_000);
    await assert.rejects(world.settle(store.get("a", { consistency: "stale" })), {
      code: "denied",
    });
    await assert.rejects(world.settle(store.put("a", "2")), { code: "denied" });
    assert.equal(await world.settle(world.send(world.client(name), follower, SNAPSHOT)), "denied");
    assert.deepEqual(await askGateways(world, name, follower), ["403", "403", "401"]);
  });
});
