import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toDrillId } from "../../src/base/drill_id.ts";
import {
  DeniedError,
  InvalidRequestError,
  ShutdownError,
  UnknownOutcomeError,
} from "../../src/base/errors.ts";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { RaftClient, type RaftClientOptions } from "../../src/client/raft_client.ts";
import { campaign } from "../../src/client/recipes/election.ts";
import { keepLease } from "../../src/client/recipes/kept_lease.ts";
import { acquireLock } from "../../src/client/recipes/lock.ts";
import { runOnce } from "../../src/client/recipes/once.ts";
import { restoreDirectory } from "../../src/server/repair/restore_directory.ts";
import { PROTOCOL_VERSION_MAX } from "../../src/wire/messages/hello.ts";
import { startNode } from "../../src/tools/simulator/cluster/running_node.ts";
import { createCallSender, deliverCall } from "../../src/server/sql/send_call.ts";
import { decodeFailure } from "../../src/stores/sql/protocol/sql_call.ts";
import {
  encodeNotRun,
  encodeTicket,
  NO_EPOCH,
  readStamp,
} from "../../src/stores/sql/protocol/stamp.ts";
import { rejectionOf } from "../kit/rejection_of.ts";
import { simulatedOptions } from "../server/node/simulated_options.ts";
import { CountingWorld } from "./counting_world.ts";
import { CLUSTER_ID, ScriptedCluster, type ScriptedNode } from "./scripted_node.ts";

const RESTORED_ID = "a".repeat(32);
const OTHER_ID = "b".repeat(32);
const COMMAND = Uint8Array.of(1);

function restore(nodes: readonly ScriptedNode[], clusterId = RESTORED_ID, from = CLUSTER_ID): void {
  for (const node of nodes) {
    node.helloReply = { ...node.helloReply, clusterId };
    node.status = { clusterId, formerClusterIds: [from] };
    node.script = null;
    node.dropConnections();
  }
}

async function connect(options: Partial<RaftClientOptions> = { followRestore: true }) {
  const { cluster, client } = await ScriptedCluster.withClient(options);
  for (const node of cluster.nodes) node.helloReply = { protocol: PROTOCOL_VERSION_MAX };
  await cluster.settle(client.query(COMMAND));
  return { cluster, client };
}

async function assertStays(cluster: ScriptedCluster, client: RaftClient): Promise<void> {
  await cluster.rejectionOf(client.query(COMMAND), DeniedError);
  await cluster.rejectionOf(client.propose(COMMAND), DeniedError);
  assert.equal(client.clusterId, CLUSTER_ID);
}

describe("a client with followRestore", () => {
  it("follows one restore after another, and resends nothing", async () => {
    const { cluster, client } = await connect();
    cluster.on("propose", () => restore(cluster.nodes));
    await cluster.rejectionOf(client.propose(COMMAND), UnknownOutcomeError);
    assert.equal(client.clusterId, RESTORED_ID);
    restore(cluster.nodes, OTHER_ID, RESTORED_ID);
    cluster.node(3).kill();
    await cluster.rejectionOf(client.query(COMMAND), DeniedError);
    await cluster.settle(client.propose(COMMAND));
    assert.deepEqual([client.clusterId, cluster.applied.length], [OTHER_ID, 1]);
  });

  it("neither asks about nor repeats an earlier SQL write, and forgets its ticket", async () => {
    const { cluster, client } = await connect();
    const requests = [{ type: "execute", stmt: { sql: "DELETE FROM notes" } }];
    const call = new TextEncoder().encode(JSON.stringify({ requests }));
    const write = () => cluster.settle(deliverCall(createCallSender(client, {}), call));
    const answer = { type: "queryAnswer", servedBy: 1, index: 1, ageMs: 0 } as const;
    const epoch = "e".repeat(NO_EPOCH.length);
    const success = new TextEncoder().encode('{"baton":null}');
    cluster.on("call", ({ reply }, count) => {
      if (count === 0) return reply({ ...answer, result: encodeNotRun(encodeTicket(epoch, 1)) });
      restore(cluster.nodes);
      cluster.on("call", (exchange) => exchange.reply({ ...answer, result: success }));
    });
    assert.equal(decodeFailure(await write())?.code, "OUTCOME_UNKNOWN");
    assert.equal(decodeFailure(await write()), null);
    const epochs = cluster.received("call").map(({ request }) =>
      request.type === "call" && readStamp(request.request)?.epoch
    );
    assert.deepEqual(epochs, [NO_EPOCH, epoch, NO_EPOCH]);
  });

  for (const options of [{}, { followRestore: true, clusterId: CLUSTER_ID }]) {
    it(`does not follow if its options are ${JSON.stringify(options)}`, async () => {
      const { cluster, client } = await connect(options);
      restore(cluster.nodes);
      await assertStays(cluster, client);
    });
  }

  const obstacles: Record<string, (nodes: readonly ScriptedNode[]) => void> = {
    "a drill": (nodes) => restore(nodes, toDrillId(RESTORED_ID)),
    "an unrelated cluster": (nodes) => restore(nodes, RESTORED_ID, OTHER_ID),
    "one of two restores": (nodes) => restore(nodes.slice(2), OTHER_ID),
    "a copy with another name": (nodes) => {
      for (const node of nodes) node.helloReply = { ...node.helloReply, clusterName: "staging" };
    },
    "while a node of its cluster has too many connections": (nodes) => {
      nodes[2]!.helloReply = { refusal: "tooManyConnections" };
    },
  };
  for (const [title, obstruct] of Object.entries(obstacles)) {
    it(`does not follow ${title}`, async () => {
      const { cluster, client } = await connect();
      restore(cluster.nodes);
      obstruct(cluster.nodes);
      await assertStays(cluster, client);
    });
  }

  it("follows only after the last node of its cluster has stopped", async () => {
    const { cluster, client } = await connect();
    restore(cluster.nodes.slice(0, 2));
    await cluster.rejection(client.propose(COMMAND));
    assert.equal(client.clusterId, CLUSTER_ID);
    cluster.node(3).kill();
    await cluster.rejection(client.query(COMMAND));
    assert.equal(client.clusterId, RESTORED_ID);
  });

  it("stays closed if it is closed during the search", async () => {
    const { cluster, client } = await connect();
    restore(cluster.nodes);
    await cluster.run(100);
    const node = cluster.node(1);
    node.script = () => {
      if (node.hellos.at(-1)!.clusterId === "") client.close();
      return false;
    };
    await cluster.rejectionOf(client.propose(COMMAND), ShutdownError);
    await cluster.run(5_000);
    assert.ok(client.isClosed);
  });

  it("rejects a value that is not a boolean", async () => {
    await assert.rejects(connect({ followRestore: "no" as never }), InvalidRequestError);
  });

  it("loses its sessions, leases, locks and watches, although the backup has them", async () => {
    const run = new CountingWorld(1);
    const machine = run.machines[0]!;
    const clusterName = "shop";
    await run.settle(
      startNode(machine.boot(), simulatedOptions(1, { dataPath: "/old", clusterName })),
    );
    const runtime = run.world.addMachine("application").boot();
    const client = new RaftClient({ runtime, endpoints: ["n1:7238"], followRestore: true });
    const store = new KeyValueClient(client);
    const leasing = { runtime, ttlMs: 60_000 };
    const session = await run.settle(client.openSession());
    const lease = await run.settle(keepLease(store, leasing));
    const leadership = await run.settle(campaign(store, "leader", "me", leasing));
    const waiter = rejectionOf(acquireLock(store, "leader", leasing), DeniedError);
    const job = runOnce(
      store,
      "job",
      { ...leasing, withinMs: 60_000 },
      ({ lock }) => new Promise((resolve) => lock.lost.addEventListener("abort", resolve)),
    );
    // The second watch has read its initial keys, but has no open stream.
    const watches = [store.watch("key"), store.watch("key", { initial: true })];
    for (const watch of watches) await run.settle(watch.ready());
    await run.run(1_000);

    await run.settle(client.triggerSnapshot());
    machine.crash("kill");
    const file = `/old/snapshots/${machine.disk.list("/old/snapshots")[0]}`;
    const target = { file, path: "/data", nodeId: 1, clusterName, isAutomatic: true };
    await run.settle(restoreDirectory(machine.boot(), target));
    machine.crash("kill");
    const restored = simulatedOptions(1, { formation: { kind: "existing" }, clusterName });
    await run.settle(startNode(machine.boot(), restored));

    await run.settle(waiter);
    await run.settle(store.put("key", "new"));
    assert.ok(leadership.lost.reason instanceof DeniedError);
    const outcome = await run.settle(job);
    assert.ok(outcome.state === "ran" && !outcome.isKnown);
    await assert.rejects(run.settle(leadership.proclaim("still me")), DeniedError);
    await assert.rejects(run.settle(new KeyValueClient(session).put("key", "")), DeniedError);
    for (const watch of watches) await assert.rejects(run.settle(watch.next()), DeniedError);
    await run.run(leasing.ttlMs / 4);
    assert.ok(lease.lost.reason instanceof DeniedError);
    await run.settle(lease.release());
    await run.settle(acquireLock(store, "another", leasing));
    await run.settle(store.lease(lease.id));
  });
});
