import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import type { ConsensusOptions } from "../../../src/core/consensus/state.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import {
  acknowledgeAll,
  loneLeader,
  loneNode,
  nodesOfEveryRole,
  roleOf,
} from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, rejected, requestVote, vote } from "../../kit/core_messages.ts";

const fresh: ConsensusOptions = {
  nodeId: 1,
  currentTerm: 0,
  votedFor: 0,
  baseIndex: 0,
  baseTerm: 0,
  lastIndex: 0,
  termRuns: [],
  configurations: [{ index: 0, configuration: configurationOf([1, 2, 3]) }],
  commitIndex: 0,
};

describe("consensus", () => {
  it("starts as a follower with no leader and with its election timer armed", () => {
    const core = new Consensus(fresh);
    const effects = core.takeEffects();
    assert.deepEqual(effects.softState, { role: "follower", term: 0, leaderId: null });
    assert.deepEqual(effects.timers, [{ timer: "election", armed: true }]);
    assert.deepEqual([effects.hardState, effects.logChanges, effects.messagesNow], [null, [], []]);
  });

  it("takeEffects returns each effect once and increments the sequence number", () => {
    const core = new Consensus(fresh);
    const first = core.takeEffects();
    const second = core.takeEffects();
    assert.equal(second.sequence, first.sequence + 1);
    assert.deepEqual(second.timers, []);
    assert.equal(second.softState, null);
  });

  it("refuses to start with a commit index beyond its log (bug: inconsistent startup state)", () => {
    assert.throws(
      () => new Consensus({ ...fresh, commitIndex: 1 }),
      /commit index 1 is after the last index 0/,
    );
  });

  it("refuses to start if the log has a later term than the hard state (bug: inconsistent startup state)", () => {
    const termRuns = [{ term: 4, firstIndex: 1 }];
    assert.throws(
      () => new Consensus({ ...fresh, currentTerm: 3, lastIndex: 1, termRuns }),
      /term 4 is above the current term 3/,
    );
  });

  it("persists only the last term and vote of a batch (bug: log written before the term)", () => {
    const core = new Consensus({ ...fresh, currentTerm: 1 });
    core.takeEffects();
    core.step({ type: "message", from: 2, message: requestVote({ term: 2 }) });
    core.step({ type: "message", from: 3, message: requestVote({ term: 5 }) });
    core.step({ type: "message", from: 2, message: appendEntries({ term: 5, terms: [5] }) });
    const effects = core.takeEffects();
    assert.deepEqual(effects.hardState, { currentTerm: 5, votedFor: 3 });
    assert.equal(effects.logChanges.length, 1);
  });

  it("a step has no visible result until its effects are taken", () => {
    const node = loneNode();
    node.step({ type: "message", from: 2, message: appendEntries({ terms: [1] }) });
    assert.deepEqual([node.outgoing, node.log, node.storage.currentTerm], [[], [], 0]);
    node.flushEffects();
    assert.deepEqual([node.log.length, node.storage.currentTerm], [1, 1]);
  });

  it("becomes a follower on a message with a newer term, in every role", () => {
    const messages = [
      appendEntries({ term: 9 }),
      accepted({ term: 9 }),
      rejected({ term: 9 }),
      vote({ term: 9, voteGranted: false }),
      vote({ term: 9, voteGranted: false, preVote: true }),
    ];
    for (const message of messages) {
      for (const node of nodesOfEveryRole()) {
        node.receive(3, message);
        assert.deepEqual([roleOf(node), node.core.term], ["follower", 9], message.type);
        assert.deepEqual([node.storage.currentTerm, node.storage.votedFor], [9, 0]);
        assert.equal(node.core.leaderId, message.type === "appendEntriesRequest" ? 3 : null);
        assert.deepEqual([node.timers.has("heartbeat"), node.timers.has("election")], [
          false,
          true,
        ]);
      }
    }
  });

  it("status reports the leader's state and each follower's progress", () => {
    const node = loneLeader();
    acknowledgeAll(node, [3]);
    const status = node.core.status();
    assert.deepEqual(
      status.followers.map(({ id, matchIndex }) => ({ id, matchIndex })),
      [{ id: 2, matchIndex: 0 }, { id: 3, matchIndex: 1 }],
    );
    const { role, term, commitIndex, lastIndex, durableIndex, votedFor, leaderId } = status;
    assert.deepEqual(
      { role, term, commitIndex, lastIndex, durableIndex, votedFor, leaderId },
      {
        role: "leader",
        term: 1,
        commitIndex: 1,
        lastIndex: 1,
        durableIndex: 1,
        votedFor: 1,
        leaderId: 1,
      },
    );
    assert.deepEqual(loneNode().core.status().followers, []);
  });

  it("throws on a message from itself", () => {
    assert.throws(() => loneNode().receive(1, requestVote()), /from itself/);
  });

  it("the same inputs give the same effects", () => {
    const run = (): unknown[] => {
      const core = new Consensus(fresh);
      const inputs = [
        { type: "message", from: 2, message: appendEntries({ terms: [1, 1] }) },
        { type: "timer", timer: "election" },
        { type: "message", from: 3, message: requestVote({ term: 3 }) },
      ] as const;
      return inputs.map((input) => {
        core.step(input);
        return core.takeEffects();
      });
    };
    assert.deepEqual(run(), run());
  });
});
