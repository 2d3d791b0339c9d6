import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { PeerReadings } from "../../../src/core/driver/node_readings.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

function counted(at: SimulatedNode, of: SimulatedNode): PeerReadings {
  return at.running!.readings().peers.find(({ id }) => id === of.id)!;
}

describe("Raft.readings", () => {
  it("counts bytes, round trips and dropped messages per peer", async () => {
    const world = new ClusterWorld(1, { nodeCount: 3 });
    await world.propose(new Uint8Array(20_000));
    await world.pass(2_000);
    const leader = world.cluster.leader!;
    const [follower, other] = world.cluster.nodes.filter((node) => node !== leader);
    const { sentBytes, roundTrips, droppedCount } = counted(leader, follower!);
    assert.ok(sentBytes > 20_000 && sentBytes < 40_000, `${sentBytes} bytes`);
    const { receivedBytes } = counted(follower!, leader);
    assert.ok(receivedBytes > 20_000 && receivedBytes <= sentBytes, `${receivedBytes} bytes`);
    assert.ok(roundTrips.count > 1, `${roundTrips.count} round trips`);
    // A round trip must not include the wait for the next heartbeat response.
    assert.equal(roundTrips.buckets.find(({ seconds }) => seconds > 0.03)!.count, roundTrips.count);
    const otherCount = counted(leader, other!).droppedCount;
    world.cluster.crash(follower!, "kill");
    await world.pass(1_000);
    assert.ok(counted(leader, follower!).droppedCount > droppedCount);
    assert.equal(counted(leader, other!).droppedCount, otherCount);
  });
});
