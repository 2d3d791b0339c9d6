import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AppendEntriesRequest, Message } from "../../../../src/core/consensus/messages.ts";
import type {
  ObservedEntry,
  ObservedLog,
} from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import {
  AcknowledgementRule,
  checkConfigurationChange,
  CommitRule,
  type ConfigurationAt,
  DurableCopy,
  type LeaderCommit,
  PersistenceChecker,
  PromiseRule,
  QuorumRule,
  VoteRule,
} from "../../../../src/tools/simulator/checkers/raft_rules.ts";
import type { Member } from "../../../../src/base/types.ts";
import { accepted, appendEntries } from "../../../kit/core_messages.ts";

function logOf(...terms: number[]): ObservedLog {
  const entries = terms.map((term, i) => ({ index: i + 1, term, payloadHash: "" }));
  return { lastIncludedIndex: 0, lastIncludedTerm: 0, entries };
}

function vote(term: number): Message {
  return { type: "requestVoteResponse", term, voteGranted: true, preVote: false };
}

function acknowledgement(term: number, matchIndex: number): Message {
  return accepted({ term, matchIndex });
}

function heartbeat(term: number, leaderCommit: number): AppendEntriesRequest {
  return appendEntries({ term, leaderCommit });
}

describe("Persistence", () => {
  it("accepts a restart with the same vote or with a later term", () => {
    const check = new PersistenceChecker(1);
    check.onSent(vote(3), logOf(1), 2);
    check.onRestored({ currentTerm: 3, votedFor: 2 }, logOf(1));
    check.onRestored({ currentTerm: 4, votedFor: 0 }, logOf(1));
  });

  it("detects a forgotten vote or term", () => {
    const check = new PersistenceChecker(1);
    check.onSent(vote(3), logOf(1), 2);
    assert.throws(() => check.onRestored({ currentTerm: 3, votedFor: 0 }, logOf(1)), /vote for 2/);
    assert.throws(() => check.onRestored({ currentTerm: 2, votedFor: 2 }, logOf(1)), /term 2/);
    assert.throws(() => check.onSent(vote(3), logOf(1), 3), /votes for 3 in term 3/);
  });

  it("detects a lost acknowledged entry, unless a leader truncated it", () => {
    const check = new PersistenceChecker(1);
    const hardState = { currentTerm: 2, votedFor: 0 };
    check.onSent(acknowledgement(2, 2), logOf(1, 2, 2), 2);
    check.onRestored(hardState, logOf(1, 2));
    assert.throws(() => check.onRestored(hardState, logOf(1)), /acknowledged entry 2 of term 2/);
    assert.throws(() => check.onRestored(hardState, logOf(1, 1)), /starts with term 1 there/);
    check.onTruncated(1);
    check.onRestored(hardState, logOf(1));
  });
});

describe("CommitRule", () => {
  it("accepts a commit index that the leader inherited, or one that points to an entry of the leader's own term", () => {
    const check = new CommitRule(1);
    check.onSent(heartbeat(3, 1), logOf(1, 2, 3));
    check.onSent(heartbeat(3, 3), logOf(1, 2, 3));
  });

  it("detects an entry of an older term committed by counting replicas", () => {
    const check = new CommitRule(1);
    check.onSent(heartbeat(3, 1), logOf(1, 2, 3));
    assert.throws(() => check.onSent(heartbeat(3, 2), logOf(1, 2, 3)), /which is of term 2/);
  });
});

describe("VoteRule", () => {
  it("detects a vote for an outdated log, comparing the last terms before the indexes", () => {
    const rule = new VoteRule();
    rule.onCandidate(1, 4, logOf(1, 2));
    rule.onVote(2, 1, 4, logOf(1, 1, 1));
    rule.onVote(2, 1, 4, logOf(1, 2));
    assert.throws(() => rule.onVote(2, 1, 4, logOf(1, 2, 2)), /ends with entry 3 of term 2/);
    assert.throws(() => rule.onVote(2, 1, 4, logOf(3)), /votes in term 4 for 1/);
  });

  it("uses the snapshot's index and term if no entry follows it", () => {
    const rule = new VoteRule();
    rule.onCandidate(1, 4, { lastIncludedIndex: 7, lastIncludedTerm: 3, entries: [] });
    rule.onVote(2, 1, 4, logOf(1, 3));
    assert.throws(() => rule.onVote(2, 1, 4, logOf(1, 1, 1, 1, 1, 1, 1, 3)), /entry 8 of term 3/);
  });
});

describe("PromiseRule", () => {
  const round = 5;
  const request: Message = appendEntries({ term: 2, readSequence: round });
  const promise = accepted({ term: 2, readSequence: round, promiseMs: 200 });
  const vote: Message = {
    type: "requestVoteResponse",
    term: 3,
    voteGranted: true,
    preVote: false,
  };
  const candidacy = {
    type: "requestVoteRequest",
    term: 3,
    lastLogIndex: 0,
    lastLogTerm: 0,
    preVote: false,
    leadershipTransfer: false,
  } as const;

  /** At 1000 ms, node 2 has promised leader 1 not to vote for 200 ms. */
  function promised(): PromiseRule {
    const rule = new PromiseRule();
    rule.onMessageSent({ nodeId: 1, instanceId: "a", message: request, to: 2, nowMs: 1_000 });
    rule.onMessageSent({ nodeId: 2, instanceId: "b", message: promise, to: 1, nowMs: 1_120 });
    return rule;
  }

  it("detects a vote cast while a node's promise not to vote is in force, timed from when the leader sent its message", () => {
    const sent = { nodeId: 2, instanceId: "b", message: vote, to: 3 };
    assert.throws(() => promised().onMessageSent({ ...sent, nowMs: 1_140 }), /for another 10 ms/);
    promised().onMessageSent({ ...sent, nowMs: 1_200 });
    promised().onMessageSent({ ...sent, nowMs: 1_140, instanceId: "its successor" });
  });

  it("detects a node that campaigns while it has promised not to vote (leader lease), unless leadership is being transferred to it", () => {
    const sent = { nodeId: 2, instanceId: "b", to: 3, nowMs: 1_140 };
    assert.throws(
      () => promised().onMessageSent({ ...sent, message: candidacy }),
      /votes for 2 in term 3/,
    );
    promised().onMessageSent({ ...sent, message: { ...candidacy, leadershipTransfer: true } });
  });

  it("accepts a vote for the target of a leadership transfer", () => {
    const rule = promised();
    const message = { ...candidacy, leadershipTransfer: true };
    rule.onMessageSent({ nodeId: 3, instanceId: "c", message, to: 2, nowMs: 1_130 });
    rule.onMessageSent({ nodeId: 2, instanceId: "b", message: vote, to: 3, nowMs: 1_140 });
  });
});

describe("AcknowledgementRule", () => {
  it("detects an acknowledged entry that the leader's log lacks", () => {
    const terms = [0, 1, 2, 4];
    const rule = new AcknowledgementRule();
    rule.onRole(1, 4, { lastIndex: 3, termAt: (index) => terms[index] ?? null });
    const sent = { nodeId: 2, leaderId: 1, term: 4, index: 2, entryTerm: 2 };
    rule.onAcknowledged(sent);
    assert.throws(() => rule.onAcknowledged({ ...sent, entryTerm: 3 }), /which has term 2 there/);
    assert.throws(() => rule.onAcknowledged({ ...sent, index: 4 }), /which has nothing there/);
    rule.onAcknowledged({ ...sent, term: 3, index: 4 });
    rule.onRole(1, 0, { lastIndex: 0, termAt: () => null });
    rule.onAcknowledged({ ...sent, index: 4 });
  });
});

function entriesOf(firstIndex: number, ...terms: number[]): ObservedEntry[] {
  return terms.map((term, i) => ({ index: firstIndex + i, term, payloadHash: "" }));
}

function members(...ids: number[]): Member[] {
  return ids.map((id) => ({ id, address: `node-${id}:1`, instanceId: `instance ${id}` }));
}

function configurationAt(
  index: number,
  voters: readonly Member[],
  votersOld: readonly Member[] = [],
): ConfigurationAt {
  return {
    index,
    configuration: { voters, votersOld, learners: [], promotions: [], drained: [], format: 1 },
  };
}

/** A rule in which each node's durable log has entries of these terms. */
function ruleOf(logs: Readonly<Record<number, readonly number[]>>): QuorumRule {
  const rule = new QuorumRule();
  for (const [id, terms] of Object.entries(logs)) {
    rule.copyOf(Number(id), `instance ${id}`).found(0, 0, entriesOf(1, ...terms));
  }
  return rule;
}

function commitOf(index: number, term: number, ...all: ConfigurationAt[]): LeaderCommit {
  return { nodeId: 1, index, term, configurations: { all, before: all.at(-1) ?? null } };
}

describe("DurableCopy", () => {
  it("counts an entry as durable only after a sync that started with that entry has completed", () => {
    const copy = new DurableCopy();
    copy.syncBegins(0, entriesOf(1, 1, 1, 2));
    copy.syncBegins(0, entriesOf(1, 1, 1, 2, 2));
    assert.equal(copy.holds(1, 1), false);
    copy.syncCompletes();
    assert.deepEqual([copy.holds(2, 1), copy.holds(3, 2), copy.holds(4, 2)], [true, true, false]);
    copy.syncCompletes();
    assert.equal(copy.holds(4, 2), true);
  });

  it("does not count entries as durable if they replaced other entries during a sync", () => {
    const copy = new DurableCopy();
    copy.syncBegins(0, entriesOf(1, 1, 2, 2));
    copy.truncated(1);
    copy.syncCompletes();
    assert.deepEqual([copy.holds(1, 1), copy.holds(3, 2), copy.holds(3, 3)], [true, false, false]);
    copy.syncBegins(0, entriesOf(1, 1, 3, 3));
    copy.syncCompletes();
    assert.equal(copy.holds(3, 3), true);
  });

  it("counts entries that a snapshot covers as durable, and after a restart only the entries found on disk", () => {
    const copy = new DurableCopy();
    copy.syncBegins(0, entriesOf(1, 1, 1));
    copy.installed(7);
    copy.syncCompletes();
    assert.deepEqual([copy.holds(7, 4), copy.holds(8, 4)], [true, false]);
    copy.syncBegins(7, entriesOf(8, 4));
    copy.found(5, 7, entriesOf(6, 4, 4));
    copy.syncCompletes();
    assert.deepEqual([copy.holds(7, 4), copy.holds(8, 4)], [true, false]);
  });
});

describe("QuorumRule", () => {
  const three = configurationAt(1, members(1, 2, 3));

  it("requires a majority of votes, from both halves of a joint configuration", () => {
    const rule = new QuorumRule();
    for (const id of [1, 2]) rule.onVote(`instance ${id}`, { term: 2, candidateId: 1 });
    rule.onLeader(1, 2, three);
    const joint = configurationAt(5, members(1, 2), members(1, 3, 4));
    assert.throws(() => rule.onLeader(1, 2, joint), /without votes of a majority of nodes 1, 3, 4/);
    assert.throws(() => rule.onLeader(1, 3, three), /term 3 without votes/);
  });

  it("does not count a vote cast from a data directory (instance id) other than the one registered for that voter", () => {
    const rule = new QuorumRule();
    rule.onVote("instance 1", { term: 2, candidateId: 1 });
    rule.onVote("another 2", { term: 2, candidateId: 1 });
    assert.throws(() => rule.onLeader(1, 2, three), /without votes/);
  });

  it("detects a commit that is not durable on a majority", () => {
    const rule = ruleOf({ 1: [1, 2], 2: [1, 2], 3: [1] });
    rule.onCommit(commitOf(2, 2, three));
    assert.equal(rule.committedIndex, 2);
    rule.copyOf(2, "instance 2").syncBegins(0, entriesOf(1, 1, 2, 2));
    assert.throws(() => rule.onCommit(commitOf(3, 2, three)), /entry 3, which is not durable/);
  });

  it("detects a quorum of a server and a witness with a gap between the server's log and the witness's first entry", () => {
    const pair = { ...three, configuration: { ...three.configuration, witness: 3 } };
    const rule = ruleOf({ 1: [1, 2, 2, 2], 2: [1, 2] });
    const witness = rule.copyOf(3, "instance 3");
    const beginAt = (index: number): void => {
      witness.found(
        index,
        index,
        [3, 4].slice(index - 2).map((at) => ({ index: at, term: 2, payloadHash: "" })),
      );
      witness.base = { index, term: 2 };
    };
    beginAt(2);
    rule.onCommit(commitOf(4, 2, pair));
    beginAt(3);
    assert.throws(() => rule.checkNothingLost(), /Nothing lost: nodes 2, 3 .* entry 3 of term 2/);
    // The witness does not hold the entries that its base covers.
    beginAt(4);
    assert.throws(() => rule.checkNothingLost(), /Nothing lost: nodes 2, 3 .* entry 4 of term 2/);
  });

  it("requires both majorities to commit a joint configuration", () => {
    const rule = ruleOf({ 1: [1, 2, 2], 2: [1, 2, 2], 3: [1], 4: [1] });
    const joint = configurationAt(2, members(1, 2), members(1, 2, 3, 4));
    assert.throws(
      () => rule.onCommit(commitOf(2, 2, three, joint)),
      /majority of nodes 1, 2, 3, 4/,
    );
    // The check must fail even if the leader appends the next configuration immediately.
    const commit = commitOf(2, 2, three, joint, configurationAt(3, members(1, 2)));
    const configurations = { ...commit.configurations, before: joint };
    assert.throws(() => rule.onCommit({ ...commit, configurations }), /not durable/);
  });

  it("accepts a commit by the previous configuration's quorum during a configuration change", () => {
    const rule = ruleOf({ 1: [1, 2], 2: [1, 2], 3: [1] });
    const next = configurationAt(3, members(1, 2, 3, 4), members(1, 2, 3));
    const commit = commitOf(2, 2, three, next);
    rule.onCommit({ ...commit, configurations: { ...commit.configurations, before: three } });
    assert.equal(rule.committedIndex, 2);
  });

  it("detects a follower that commits beyond every leader", () => {
    const rule = ruleOf({ 1: [1, 2], 2: [1, 2], 3: [1] });
    rule.onCommit(commitOf(2, 2, three));
    rule.onFollowerCommit(3, 2);
    assert.throws(() => rule.onFollowerCommit(3, 3), /leaders have committed only up to 2/);
  });
});

describe("Configuration rule", () => {
  const before = configurationAt(1, members(1, 2, 3, 4, 5));

  it("accepts a change with overlapping quorums or a joint configuration", () => {
    const joint = configurationAt(2, members(1, 2), members(1, 2, 3, 4, 5));
    checkConfigurationChange(before, joint);
    checkConfigurationChange(joint, configurationAt(3, members(1, 2)));
    checkConfigurationChange(before, configurationAt(2, members(1, 2, 3, 4)));
  });

  it("detects a voter change that could elect two leaders", () => {
    const after = configurationAt(2, members(1, 2, 3));
    assert.throws(
      () => checkConfigurationChange(before, after),
      /nodes 1, 2, 3 \(index 2\) may not overlap/,
    );
  });

  it("detects a voter whose data directory is different or unknown", () => {
    const [one, two, three] = members(1, 2, 3) as [Member, Member, Member];
    const of123 = configurationAt(1, [one, two, three]);
    const to = (instanceId: string) => configurationAt(2, [one, two, { ...three, instanceId }]);
    assert.throws(() => checkConfigurationChange(of123, to("other")), /may not overlap/);
    assert.throws(
      () => checkConfigurationChange(of123, to("")),
      /voter 3 of index 2 is not bound to a data directory/,
    );
  });
});
