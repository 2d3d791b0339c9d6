import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ActivityRecorder } from "../../../src/core/driver/activity.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { Transport } from "../../../src/core/transport/transport.ts";
import type { NodeActivity } from "../../../src/wire/messages/node_activity.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import { DriverWorld } from "../../core/driver/driver_world.ts";
import { appendEntries } from "../../wire/wire_samples.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

const PUT = encodeKvCommand({ type: "increment", key: Uint8Array.of(1), amount: 1 });

const silentTransport = {} as Transport;

class ActivityWorld extends ClusterWorld {
  constructor() {
    super(5, { nodeCount: 3, heartbeatMs: 100, electionTimeoutMs: 1_000 });
  }

  activity(node: SimulatedNode): NodeActivity {
    const { activity } = node.running!.raft.status({ activity: true });
    assert.ok(activity !== null);
    return activity;
  }

  /** Waits for a leader, runs for one second, and then starts recording on every node. */
  async watched(): Promise<{ leader: SimulatedNode; followers: SimulatedNode[] }> {
    await this.until(() => this.cluster.leader !== null, { what: "a leader" });
    await this.pass(1_000);
    const leader = this.cluster.leader!;
    for (const node of this.cluster.nodes) this.activity(node);
    return { leader, followers: this.cluster.nodes.filter((node) => node !== leader) };
  }
}

describe("ActivityRecorder", () => {
  it("reports timers, messages, terms and commits", async () => {
    const world = new ActivityWorld();
    const { leader, followers } = await world.watched();
    await world.propose(PUT);
    // A quorum commits the entry before the slower follower has responded.
    await world.until(() => {
      const { members, lastIndex } = leader.running!.status();
      return members.every(({ matchIndex }) => matchIndex === lastIndex);
    }, { what: "every follower has the entry" });
    const leading = world.activity(leader);
    assert.equal(leading.electionTimer, null);
    assert.equal(leading.votedFor, leader.id);
    assert.equal(leading.commitMs.length, 1);
    const carried = leading.messages.filter(({ kind }) => kind === "entries");
    const { term, lastIndex } = leader.running!.status();
    assert.deepEqual(carried.map(({ to }) => to), followers.map(({ id }) => id));
    assert.deepEqual([carried[0]?.entries, carried[0]?.firstIndex], [1, lastIndex]);
    assert.equal(leading.termRuns.at(-1)?.term, term);
    for (const follower of followers) {
      const { electionTimer, messages } = world.activity(follower);
      assert.ok(electionTimer !== null && electionTimer.leftMs <= electionTimer.durationMs);
      assert.ok(electionTimer.durationMs >= 1_000 && electionTimer.durationMs < 2_000);
      assert.ok(
        messages.some(({ to, kind, agrees }) =>
          to === leader.id && kind === "answer" && agrees === true
        ),
      );
    }
  });

  it("records every vote message", async () => {
    const world = new ActivityWorld();
    const { leader, followers } = await world.watched();
    world.cluster.crash(leader, "kill");
    await world.until(() => ![null, leader].includes(world.cluster.leader), {
      what: "another leader",
    });
    const elected = world.cluster.leader!;
    const voter = followers.find((node) => node !== elected)!;
    const votes = (node: SimulatedNode) =>
      world.activity(node).messages.filter(({ kind }) => kind === "vote");
    // The first message is the pre-vote, and the second is the vote.
    assert.deepEqual(votes(elected).map(({ to, agrees }) => [to, agrees]), [
      [voter.id, null],
      [voter.id, null],
    ]);
    assert.deepEqual(votes(voter).map(({ to, agrees }) => [to, agrees]), [
      [elected.id, true],
      [elected.id, true],
    ]);
    assert.equal(world.activity(voter).votedFor, elected.id);
  });

  it("records only a sample of similar messages, but counts all of them", async () => {
    const { consensus, clock, driver: { timers } } = await new DriverWorld({ voters: 3 }).start();
    const recorder = new ActivityRecorder({ consensus, clock, timers, transport: silentTransport });
    recorder.read();
    for (let time = 0; time < 1_000; time += 1) {
      recorder.recordSent(2 + time % 2, appendEntries(3));
      clock.atMs += 1;
    }
    const { messages, messageCount } = recorder.read();
    assert.equal(messageCount, 1_000);
    assert.deepEqual(messages.map(({ number }) => number).slice(0, 4), [1, 2, 251, 252]);
    assert.equal(messages.length, 8);
    assert.deepEqual([messages[0]?.entries, messages[0]?.firstIndex], [3, 42]);
    // Messages older than one second are dropped.
    clock.atMs += 400;
    assert.equal(recorder.read().messages.length, 4);
  });

  it("does not change the cluster's behaviour", async () => {
    const traces = [false, true].map(async (isWatched) => {
      const world = new ActivityWorld();
      await world.pass(3_000, () => {
        for (const node of isWatched ? world.cluster.nodes : []) {
          node.running?.raft.status({ activity: true });
        }
      });
      return world.world.trace.digest();
    });
    const [alone, watched] = await Promise.all(traces);
    assert.equal(watched, alone);
  });

  it("stops recording after 5 seconds without a read", async () => {
    const world = new ActivityWorld();
    const { leader } = await world.watched();
    await world.pass(4_900);
    assert.ok(world.activity(leader).messageCount > 0);
    await world.pass(5_200);
    assert.equal(world.activity(leader).messageCount, 0);
  });
});
