/** The leader detects a follower that has lost entries which it had acknowledged. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Progress } from "../../../src/core/consensus/progress.ts";
import { acknowledgeAll, readyLeader } from "../../kit/core_lone_node.ts";
import { accepted, rejected } from "../../kit/core_messages.ts";

/** Node 2 has acknowledged the whole log between the heartbeat rounds `before` and `after`. */
function leaderAfterAcknowledgement() {
  const node = readyLeader();
  const heartbeat = (): number => {
    node.fire("heartbeat");
    const { message } = node.takeOutgoing().at(-1)!;
    assert.ok(message.type === "appendEntriesRequest");
    return message.readSequence;
  };
  node.run({ type: "propose", kind: 4, count: 1, bytes: 40, source: null });
  const before = heartbeat();
  acknowledgeAll(node, [2, 3]);
  const after = heartbeat();
  const { term, lastIndex } = node.core;
  const reject = (readSequence: number, prevLogIndex = lastIndex): void => {
    node.receive(2, rejected({ term, prevLogIndex, readSequence }));
  };
  return { node, before, after, reject };
}

describe("a rejection of an acknowledged entry", () => {
  it("proves nothing if the follower may have sent it before the acknowledgement", () => {
    const { node, before, reject } = leaderAfterAcknowledgement();
    for (let count = 0; count < 20; count += 1) reject(before);
    assert.deepEqual(node.core.rolledBack, []);
    assert.equal(node.core.isUp(2), true);
  });

  it("marks the follower in a later round, and the leader sends no entries", () => {
    const { node, after, reject } = leaderAfterAcknowledgement();
    reject(after);
    assert.deepEqual(node.core.rolledBack, [2]);
    assert.equal(node.core.isUp(2), false);
    assert.deepEqual(node.takeOutgoing(), []);
  });

  it("makes the leader refuse a transfer to the follower", () => {
    const { node, after, reject } = leaderAfterAcknowledgement();
    reject(after);
    node.run({ type: "transferLeadership", target: 2, source: null });
    assert.deepEqual(node.takeOutgoing(), []);
  });

  it("keeps the leader from repairing the follower with a snapshot", () => {
    const progress = new Progress(1, 0);
    progress.needSnapshot();
    assert.equal(progress.canSendSnapshot, true);
    progress.isRolledBack = true;
    assert.equal(progress.canSendSnapshot, false);
  });

  it("marks the follower until it acknowledges the lost entries again", () => {
    const { node, after, reject } = leaderAfterAcknowledgement();
    const { term, lastIndex } = node.core;
    reject(after);
    node.receive(2, accepted({ term, matchIndex: lastIndex - 1 }));
    assert.deepEqual(node.core.rolledBack, [2]);
    node.receive(2, accepted({ term, matchIndex: lastIndex }));
    assert.deepEqual(node.core.rolledBack, []);
  });
});

it("a rejection of an entry that was never acknowledged does not mark the follower", () => {
  const { node, after, reject } = leaderAfterAcknowledgement();
  node.run({ type: "propose", kind: 4, count: 1, bytes: 40, source: null });
  reject(after, node.core.lastIndex);
  assert.deepEqual(node.core.rolledBack, []);
});
