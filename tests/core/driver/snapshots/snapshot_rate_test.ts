/** The rate of a snapshot transfer over a distant link, in virtual time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { StateMachine } from "../../../../src/core/state_machine/state_machine.ts";
import { decodePeerFrame } from "../../../../src/core/transport/peer_codec.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

const MIB = 2 ** 20;
const ROUND_TRIP_MS = 20;

/** Has a large snapshot without needing a large log. */
function machineOf(snapshotMib: number): StateMachine {
  return {
    apply: () => new Uint8Array(0),
    query: () => new Uint8Array(0),
    *takeSnapshot() {
      for (let count = 0; count < snapshotMib; count += 1) yield new Uint8Array(MIB);
    },
    async restoreSnapshot(chunks) {
      for await (const _ of chunks);
    },
  };
}

/** Sends a snapshot to a follower that was down, while the leader commits small commands. */
async function transfer(snapshotMib: number, linkMibPerSecond: number) {
  const world = new ClusterWorld(1, {
    nodeCount: 3,
    electionTimeoutMs: 1_000,
    segmentBytes: 64 * 1024,
    trailingEntries: 0,
    createMachine: () => machineOf(snapshotMib),
  });
  const { cluster, world: { network } } = world;
  const oneWayMs = ROUND_TRIP_MS / 2;
  network.faults.latency = { minMs: oneWayMs, typicalMs: oneWayMs, tailChance: 0, tailMs: 0 };
  network.faults.socketBufferBytes = 4 * MIB;
  await world.propose(new Uint8Array(1));
  const leader = cluster.leader!;
  const lagging = world.others(leader)[0]!;
  cluster.crash(lagging, "kill");
  await world.pass(3_000);
  for (let count = 0; count < 4; count += 1) await world.propose(new Uint8Array(40_000));
  await world.settle(leader.running!.raft.triggerSnapshot());
  for (const { machine } of world.others(leader)) {
    network.link(leader.machine.name, machine.name).bytesPerMs = linkMibPerSecond * MIB / 1000;
  }

  const offsets: number[] = [];
  let startMs = Infinity;
  network.faults.frameFault = ({ bytes }) => {
    const message = bytes.length > 4096 ? decodePeerFrame(bytes) : null;
    if (message?.type === "installSnapshotRequest") {
      offsets.push(message.offset);
      startMs = Math.min(startMs, world.nowMs);
    }
    return { kind: "deliver" };
  };
  cluster.start(lagging);
  await world.until(() => offsets.length > 0);
  let longestPutMs = 0;
  let endMs = Infinity;
  while (endMs === Infinity) {
    const proposedMs = world.nowMs;
    let isCommitted = false;
    void leader.running!.raft.propose(new Uint8Array(1)).then(() => isCommitted = true);
    await world.until(() => {
      if (lagging.watch.installations > 0) endMs = Math.min(endMs, world.nowMs);
      return isCommitted;
    });
    longestPutMs = Math.max(longestPutMs, world.nowMs - proposedMs);
  }
  const repeatedChunks = offsets.length - new Set(offsets).size;
  return { mibPerSecond: snapshotMib * 1000 / (endMs - startMs), repeatedChunks, longestPutMs };
}

describe("a snapshot transfer at a round trip of 20 ms", () => {
  it("is 2.5 times as fast on a fast link as a fixed window of 512 KiB allows", async () => {
    const { mibPerSecond, repeatedChunks } = await transfer(12, 1_000);
    assert.ok(mibPerSecond > 2.5 * 25, `${mibPerSecond} MiB/s`);
    assert.equal(repeatedChunks, 0);
  });

  it("sends no chunk twice on a slow link, and delays no write", async () => {
    for (const [snapshotMib, linkMibPerSecond] of [[4, 2], [2, 0.25]] as const) {
      const { repeatedChunks, longestPutMs } = await transfer(snapshotMib, linkMibPerSecond);
      assert.equal(repeatedChunks, 0);
      assert.ok(longestPutMs < 2.5 * ROUND_TRIP_MS, `a write took ${longestPutMs} ms`);
    }
  });
});
