import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { SnapshotTransferWorld } from "./snapshot_transfer_world.ts";

describe("snapshot transfer between nodes", () => {
  it("catches up a follower that was down for long, while writes continue", async () => {
    const world = await new SnapshotTransferWorld("catch up").formed();
    const lagging = await world.leaveBehind();
    world.cluster.start(lagging);
    await world.put(60);
    await world.caughtUp();
    assert.equal(lagging.watch.installations, 1);
    // After the one snapshot, the follower caught up from the log.
    assert.ok(lagging.watch.lastIndex > lagging.watch.log.lastIncludedIndex + 30);
    await world.checkStates();
  });

  it("resumes after a broken connection", async () => {
    const world = await new SnapshotTransferWorld("broken connections").formed();
    const lagging = await world.leaveBehind();
    for (const share of [0.8, 1]) world.atShare(share, () => world.disconnect(lagging));
    world.cluster.start(lagging);
    await world.put(20);
    await world.caughtUp();
    assert.equal(world.disconnects, 2, "the transfer ended earlier");
    assert.equal(lagging.watch.installations, 1);
    // A disconnect loses only the chunks in flight. Restarting would send over twice the snapshot.
    assert.ok(world.bytesSent < 1.9 * world.snapshotBytes, `${world.bytesSent} bytes`);
    await world.checkStates();
  });

  it("restarts after a leader change", async () => {
    const world = await new SnapshotTransferWorld("leader change").formed();
    const lagging = await world.leaveBehind();
    let deposed: SimulatedNode | null = null;
    world.atShare(0.25, () => {
      deposed = world.cluster.leader;
      world.cluster.crash(deposed!, "power_loss");
    });
    world.cluster.start(lagging);
    await world.until(() => deposed !== null && world.cluster.leader !== null);
    await world.put(20);
    world.cluster.startAll();
    await world.caughtUp();
    assert.ok(lagging.watch.installations >= 1);
    await world.checkStates();
  });

  it("recovers from a follower crash at any point of the transfer (bug: half-installed snapshot)", async () => {
    for (const run of sliceOf([0, 1, 2, 3, 4], { oneIn: 3 })) {
      const world = await new SnapshotTransferWorld(`crash ${run}`).formed();
      const lagging = await world.leaveBehind();
      // Crash early, midway, and in the milliseconds after the last chunk.
      const share = [0.25, 0.7][run] ?? 1;
      const delayMs = run < 2 ? 0 : (run - 2) * 2;
      let crashed = false;
      world.atShare(share, () => {
        world.after(delayMs, () => {
          crashed = true;
          world.cluster.crash(lagging, run % 2 === 0 ? "power_loss" : "kill");
        });
      });
      world.cluster.start(lagging);
      await world.until(() => crashed);
      await world.put(5);
      world.cluster.start(lagging);
      await world.caughtUp();
      await world.checkStates();
    }
  });
});
