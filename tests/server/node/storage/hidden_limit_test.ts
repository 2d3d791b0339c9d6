/** Tests nodes under a quota or in a thin pool, where writes fail although the disk looks free. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { notesOf } from "../../../../src/wire/messages/status_notes.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { DiskCall } from "../../../../src/tools/simulator/world/simulated_disk.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { LedgerWorld } from "./ledger_world.ts";

const MIB = 2 ** 20;

const isProbe = ({ path }: DiskCall): boolean => path.endsWith("write_probe");

/** Makes the writes to all files except the log fail. The log has preallocated its space. */
function exceedQuota({ machine }: SimulatedNode, code = "EDQUOT"): void {
  machine.disk.faults.onCall = ({ kind, path }) =>
    kind === "write" && !path.includes("/log/") ? new FileError(code, path, code) : "ok";
}

function messagesOf(node: SimulatedNode, code: string): string[] {
  const notes = notesOf(node.running!.status());
  return notes.filter((note) => note.code === code).map(({ message }) => message);
}

/** Counts the test files that the node creates from now on. */
function countProbes({ machine: { disk: { faults } } }: SimulatedNode): () => number {
  const { onCall } = faults;
  let count = 0;
  faults.onCall = (call) => {
    if (call.kind === "open" && isProbe(call)) count += 1;
    return onCall?.(call) ?? "ok";
  };
  return () => count;
}

describe("A node whose disk has a hidden limit", () => {
  it("reports a shortage after a failed save, until a new file can be written", async () => {
    const world = new LedgerWorld();
    const node = world.node(1);
    await world.write(1);
    exceedQuota(node);
    await world.until(() => messagesOf(node, "disk_full").length > 0, { what: "a shortage" });
    assert.match(messagesOf(node, "disk_full")[0]!, /EDQUOT.*quota.*thin pool/);

    // The node's own small files fit again, but the sync of a large one fails.
    node.machine.disk.faults.onCall = (call) =>
      call.kind === "sync" && isProbe(call) ? new FileError("ENOSPC", call.path, "ENOSPC") : "ok";
    await world.pass(4_000, () => assert.equal(messagesOf(node, "disk_full").length, 1));

    node.machine.disk.faults.onCall = null;
    await world.until(() => messagesOf(node, "disk_full").length === 0, { what: "free space" });
    assert.ok(node.machine.disk.usedBytes < 16 * MIB, "the test file was removed");
    const probes = countProbes(node);
    await world.write(1);
    await world.pass(10_000);
    assert.equal(probes(), 0);
    await world.check();
  });

  it("writes no test file on a disk that is visibly almost full", async () => {
    const world = new LedgerWorld();
    const node = world.node(1);
    await world.write(1);
    const { disk } = node.machine;
    disk.faults.capacityBytes = disk.usedBytes + 20 * MIB;
    exceedQuota(node, "ENOSPC");
    const probes = countProbes(node);
    assert.ok(await world.outcomeOf(world.ledger().context.save()) instanceof Error);
    await world.pass(5_000);
    assert.equal(probes(), 0);
  });

  it("reports the space that a waiting rebuild needs", async () => {
    const world = new LedgerWorld();
    const node = world.node(1);
    await world.write(4, MIB / 16);
    await world.snapshot();
    exceedQuota(node, "ENOSPC");
    world.ledger().context.reportDamage(new FileError("ENOSPC", "entries", "the sync has failed"));
    await world.pass(5_000);
    // Twice the snapshot, plus the margin.
    const messages = messagesOf(node, "disk_full");
    assert.deepEqual(messages.map((message) => message.includes("64.5MiB")), [true, true]);
    node.machine.disk.faults.onCall = null;
    await world.until(() => messagesOf(node, "disk_full").length === 0, { what: "a rebuild" });
    await world.check();
  });

  it("waits for space although the state machine reports the error of another library", async () => {
    const world = new LedgerWorld();
    await world.write(1);
    const running = world.node(1).running;
    for (let count = 0; count < 5; count += 1) {
      world.ledger().context.reportDamage(Object.assign(new Error("fsync"), { code: "ENOSPC" }));
      await world.pass(3_000);
    }
    assert.ok(world.node(1).running === running, "the node has not stopped");
    await world.check();
  });

  it("warns after a failed snapshot of keys, and still accepts writes", async () => {
    const world = new ClusterWorld(1, { nodeCount: 1 });
    const node = world.node(1);
    const store = world.storeAt(node);
    await world.settle(store.put("colour", "green"));
    exceedQuota(node);
    assert.ok(await world.outcomeOf(node.running!.raft.triggerSnapshot()) instanceof Error);
    await world.pass(10_000, () => assert.equal(messagesOf(node, "snapshot_failed").length, 1));
    assert.match(messagesOf(node, "snapshot_failed")[0]!, /EDQUOT.*quota.*thin pool/);
    await world.settle(store.put("colour", "blue"));
    node.machine.disk.faults.onCall = null;
    await world.until(() => messagesOf(node, "snapshot_failed").length === 0, { withinMs: 4_000 });
  });
});
