/** A notice is a heartbeat that needs no response. Caught-up followers respond in rotation. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { acknowledgeAll, loneLeader, loneNode, sentTo } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** Creates the leader of five nodes, with all followers caught up. */
function leader(): CoreNode {
  const node = loneLeader({ voters: [1, 2, 3, 4, 5], heartbeatsPerAnswer: 2 });
  acknowledgeAll(node, [2, 3, 4, 5]);
  node.takeOutgoing();
  return node;
}

/** Asserts that every follower was sent a request, and returns those that must respond. */
function responders(node: CoreNode, followers = [2, 3, 4, 5]): number[] {
  const sent = node.takeOutgoing();
  assert.deepEqual(sent.map(({ to }) => to), followers);
  return sent.flatMap(({ to, message }) => {
    assert.ok(message.type === "appendEntriesRequest");
    return message.isNotice ? [] : [to];
  });
}

/** Returns the responders for each of the next two heartbeats, the group with node 2 first. */
function rotation(node: CoreNode, followers?: number[]): number[][] {
  const [one, other] = [1, 2].map(() => {
    node.fire("heartbeat");
    return responders(node, followers);
  }) as [number[], number[]];
  return one.includes(2) ? [one, other] : [other, one];
}

describe("notices (heartbeats that need no response)", () => {
  it("the leader asks half of the followers in rotation to respond to each heartbeat, which is enough for a quorum", () => {
    assert.deepEqual(rotation(leader()), [[2, 4], [3, 5]]);
  });

  it("a quorum responds to each heartbeat at any cluster size, even if a voter is down", () => {
    for (const count of [2, 3, 4, 5, 6, 7]) {
      const voters = Array.from({ length: count }, (_, position) => position + 1);
      const others = voters.slice(1);
      const node = loneLeader({ voters, heartbeatsPerAnswer: 2 });
      acknowledgeAll(node, others);
      node.takeOutgoing();
      for (const asked of rotation(node, others)) {
        assert.ok(1 + asked.length > count / 2, `${asked} of ${voters}`);
      }
    }
    const node = leader();
    // Node 3 does not respond for two quorum checks.
    for (let count = 0; count < 2; count += 1) {
      node.fire("quorum");
      acknowledgeAll(node, [2, 4, 5]);
    }
    node.takeOutgoing();
    for (const asked of rotation(node)) {
      assert.ok(asked.filter((id) => id !== 3).length >= 2, String(asked));
    }
  });

  it("all followers respond to each heartbeat by default", () => {
    const node = loneLeader({ voters: [1, 2, 3, 4, 5] });
    acknowledgeAll(node, [2, 3, 4, 5]);
    node.takeOutgoing();
    assert.deepEqual(rotation(node), [[2, 3, 4, 5], [2, 3, 4, 5]]);
  });

  it("a lagging or disconnected follower must respond to every heartbeat", () => {
    const node = leader();
    node.run(proposalInput(["a"]));
    acknowledgeAll(node, [2, 3, 4]);
    node.takeOutgoing();
    for (const asked of rotation(node)) assert.ok(asked.includes(5), String(asked));
    acknowledgeAll(node, [5]);
    node.run({ type: "connectionLost", peer: 3 });
    node.takeOutgoing();
    for (const asked of rotation(node)) assert.ok(asked.includes(3), String(asked));
    acknowledgeAll(node, [3]);
    assert.deepEqual(rotation(node), [[2, 4], [3, 5]]);
  });

  it("a follower with a full disk must respond to every heartbeat", () => {
    const node = leader();
    node.receive(4, accepted({ matchIndex: 1, storageFull: true }));
    for (const asked of rotation(node)) assert.ok(asked.includes(4), String(asked));
  });

  it("all followers must respond to every heartbeat while a read is pending", () => {
    const node = leader();
    node.run({ type: "readIndex", readId: 1 });
    assert.deepEqual(responders(node), [2, 3, 4, 5]);
    assert.deepEqual(rotation(node), [[2, 3, 4, 5], [2, 3, 4, 5]]);
  });

  it("a message that only updates the commit index needs no response", () => {
    const node = leader();
    node.run(proposalInput(["a"]));
    acknowledgeAll(node, [2, 3, 4, 5]);
    node.takeOutgoing();
    node.fire("commitNotice");
    assert.deepEqual(responders(node), []);
  });

  it("a follower responds to a notice only to reject a log mismatch", () => {
    const node = loneNode({ terms: [1, 1], currentTerm: 1 });
    node.receive(2, appendEntries({ prevLogIndex: 2, prevLogTerm: 1, isNotice: true }));
    assert.deepEqual(sentTo(node, 2), []);
    assert.equal(node.core.leaderId, 2);
    node.receive(2, appendEntries({ prevLogIndex: 3, prevLogTerm: 1, isNotice: true }));
    const [refusal] = sentTo(node, 2);
    assert.ok(refusal?.type === "appendEntriesResponse" && !refusal.accepted);
  });

  it("the leader passes check-quorum if followers take turns responding to heartbeats, and steps down if none responds", () => {
    const cluster = electedCluster({ nodes: 3, heartbeatsPerAnswer: 2 });
    cluster.stabilize();
    const checkAfterHeartbeats = (): boolean => {
      for (let count = 0; count < 6; count += 1) {
        cluster.node(1).fire("heartbeat");
        cluster.stabilize();
      }
      cluster.node(1).fire("quorum");
      return cluster.node(1).core.isLeader;
    };
    for (let count = 0; count < 3; count += 1) assert.ok(checkAfterHeartbeats());
    cluster.isolate(1);
    checkAfterHeartbeats();
    assert.ok(!checkAfterHeartbeats());
  });
});
