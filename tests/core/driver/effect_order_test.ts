import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type {
  AppendEntriesRequest,
  RequestVoteRequest,
} from "../../../src/core/consensus/messages.ts";
import type { ReceivedRecords } from "../../../src/core/driver/message_intake.ts";
import { NoQuorumError, StorageError } from "../../../src/base/errors.ts";
import { createBatch, readBatch } from "../../../src/tools/testing/log_batches.ts";
import { EntryKind } from "../../../src/base/types.ts";
import { DriverWorld, ELECTION_TIMEOUT_MS } from "./driver_world.ts";
import {
  accepted,
  appendEntries as heartbeat,
  requestVote,
  vote,
} from "../../kit/core_messages.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";

function voteRequest(term: number): RequestVoteRequest {
  return requestVote({ term, lastLogIndex: 100, lastLogTerm: term - 1 });
}

/** Builds an AppendEntries request with `count` no-ops. A count of 0 gives a heartbeat. */
function appendEntries(
  term: number,
  options: { readonly prevLogIndex: number; readonly prevLogTerm: number; readonly count: number },
): AppendEntriesRequest {
  const { prevLogIndex, prevLogTerm, count } = options;
  const firstIndex = prevLogIndex + 1;
  const batch = createBatch({ firstIndex, count, term, kind: EntryKind.noop, payloadBytes: 0 });
  const source: ReceivedRecords = {
    firstIndex,
    bytes: batch.bytes,
    offsets: Array.from({ length: count }, (_, i) => 40 * i),
  };
  const entries = {
    firstIndex,
    lastIndex: batch.lastIndex,
    termRuns: [{ term, firstIndex }],
    configurations: [],
    source,
  };
  const message = heartbeat({ term, prevLogIndex, prevLogTerm, session: 1 });
  return count === 0 ? message : { ...message, entries };
}

function start(oldTerm?: number, voters = 3): Promise<DriverWorld> {
  return new DriverWorld({ voters, ...(oldTerm === undefined ? {} : { oldTerm }) }).start();
}

/** Makes node 1 the leader of three voters in term 2, with a durable no-op entry. */
async function startLeader(): Promise<DriverWorld> {
  const world = await start();
  await world.expire("election");
  await world.receive(2, vote({ term: 2, preVote: true }));
  await world.saved();
  await world.receive(2, vote({ term: 2 }));
  await world.synced();
  assert.equal(world.consensus.isLeader, true);
  world.takeEvents();
  return world;
}

describe("effect order", () => {
  it("sends a vote only after it is durable (bug: forgotten term or vote)", async () => {
    const world = await start();
    await world.receive(2, voteRequest(5));
    assert.deepEqual(world.takeEvents(), ["save term 5 vote 2"]);
    await world.saved();
    assert.deepEqual(world.takeEvents(), ["send requestVoteResponse of term 5 to 2"]);
  });

  it("sends a vote rejection only after the new term is durable (bug: forgotten term or vote)", async () => {
    const world = await start(3);
    await world.receive(2, { ...voteRequest(9), lastLogTerm: 1 });
    assert.deepEqual(world.takeEvents(), ["save term 9 vote 0"]);
    await world.saved();
    assert.deepEqual(world.takeEvents(), ["send requestVoteResponse of term 9 to 2"]);
  });

  it("sends pre-votes at once, vote requests after its own vote is durable (bug: forgotten term or vote)", async () => {
    const world = await start();
    await world.expire("election");
    assert.deepEqual(world.takeEvents(), [
      "send preVote requestVoteRequest of term 2 to 2",
      "send preVote requestVoteRequest of term 2 to 3",
    ]);
    await world.receive(3, vote({ term: 2, preVote: true }));
    assert.deepEqual(world.takeEvents(), ["save term 2 vote 1"]);
    await world.saved();
    assert.deepEqual(world.takeEvents(), [
      "send requestVoteRequest of term 2 to 2",
      "send requestVoteRequest of term 2 to 3",
    ]);
  });

  it("saves a new term before appending, and syncs before responding (bug: log written before the term)", async () => {
    const world = await start();
    await world.receive(2, appendEntries(4, { prevLogIndex: 1, prevLogTerm: 1, count: 2 }));
    assert.deepEqual(world.takeEvents(), ["save term 4 vote 0"]);
    assert.equal(world.log.lastIndex, 1);
    await world.saved();
    assert.deepEqual(world.takeEvents(), ["append 2 to 3", "sync"]);
    await world.synced();
    assert.deepEqual(world.takeEvents(), ["send appendEntriesResponse of term 4 to 2"]);
  });

  it("processes no input while the hard state is being saved (bug: forgotten term or vote)", async () => {
    const world = await start();
    await world.receive(2, voteRequest(5));
    world.takeEvents();
    await world.receive(3, voteRequest(6));
    await world.receive(3, appendEntries(6, { prevLogIndex: 1, prevLogTerm: 1, count: 1 }));
    const proposal = world.propose();
    await world.clock.runUntilIdle();
    assert.deepEqual(world.takeEvents(), []);
    assert.equal(world.results.size, 0);
    await world.saved();
    const [first, second, ...others] = world.takeEvents();
    assert.equal(first, "send requestVoteResponse of term 5 to 2");
    assert.match(second!, /^save term 6 vote [03]$/);
    assert.deepEqual(others, []);
    await world.saved();
    assert.equal(world.errorOf(proposal).code, "not_leader");
  });

  it("a follower acknowledges entries only after they are durable (bug: acknowledgement before sync)", async () => {
    const world = await start(2);
    await world.receive(2, appendEntries(2, { prevLogIndex: 4, prevLogTerm: 2, count: 1 }));
    assert.deepEqual(world.takeEvents(), ["append 5 to 5", "sync"]);
    await world.receive(2, appendEntries(2, { prevLogIndex: 5, prevLogTerm: 2, count: 1 }));
    assert.deepEqual(world.takeEvents(), ["append 6 to 6", "sync"]);
    await world.synced();
    const answers = world.takeEvents();
    assert.ok(answers.length > 0, "nothing was acknowledged");
    assert.deepEqual([...new Set(answers)], ["send appendEntriesResponse of term 2 to 2"]);
  });

  it("truncates conflicting entries before appending their replacements", async () => {
    const world = await start(2);
    await world.receive(2, appendEntries(3, { prevLogIndex: 2, prevLogTerm: 2, count: 3 }));
    await world.saved();
    assert.deepEqual(world.takeEvents(), [
      "save term 3 vote 0",
      "truncate after 2",
      "append 3 to 5",
      "sync",
    ]);
    const batch = await world.log.read({ firstIndex: 1, lastIndex: 5, bytesMax: 1e6 });
    assert.deepEqual(readBatch(batch).map(({ term }) => term), [1, 2, 3, 3, 3]);
  });

  it("a leader sends entries before its sync, and counts its own copy after it", async () => {
    const world = await startLeader();
    await world.receive(2, accepted({ term: 2, matchIndex: 2, session: 1 }));
    world.takeEvents();
    const proposal = world.propose();
    await world.clock.runUntilIdle();
    const events = world.takeEvents();
    assert.deepEqual(events.slice(0, 1), ["append 3 to 3"]);
    const sentAt = events.indexOf("send appendEntriesRequest of term 2 to 2");
    assert.ok(sentAt > 0 && sentAt < events.indexOf("sync"), events.join(", "));
    assert.equal(world.unflushedAtSync, 0, "entries are sent before the log is synced");
    await world.receive(2, accepted({ term: 2, matchIndex: 3, session: 1 }));
    assert.equal(
      world.results.size,
      0,
      "the leader's own copy is not durable (bug: unsynced leader copy counted)",
    );
    await world.synced();
    const ending = world.results.get(proposal)!;
    assert.ok("outcome" in ending);
    assert.deepEqual([ending.outcome.index, ending.outcome.term], [3, 2]);
  });

  it("starts the next read confirmation as soon as the previous one completes", async () => {
    const world = await startLeader();
    const acknowledge = (readSequence: number) =>
      world.receive(2, accepted({ term: 2, matchIndex: 2, readSequence, session: 1 }));
    await acknowledge(0);
    const first = world.query();
    await world.clock.runUntilIdle();
    const second = world.query();
    await world.clock.runUntilIdle();
    world.takeEvents();
    await acknowledge(1);
    assert.deepEqual([...world.queryResults], [[first, "answered"]]);
    assert.deepEqual(world.takeEvents(), [
      "send appendEntriesRequest of term 2 to 2",
      "send appendEntriesRequest of term 2 to 3",
    ]);
    await acknowledge(2);
    assert.equal(world.queryResults.get(second), "answered");
  });

  it("does not leave a queued query pending forever if a hard state save starts and then hangs", async () => {
    const world = await startLeader();
    const query = world.query();
    const request = { term: 3, lastLogIndex: 100, lastLogTerm: 2, preVote: false };
    const message = { type: "requestVoteRequest", leadershipTransfer: true, ...request } as const;
    world.driver.push({ type: "message", from: 3, message });
    // The message triggers an early turn, before the turn that would request a read index.
    await drainMicrotasks();
    await world.clock.runUntilIdle();
    assert.equal(world.hardState.isSaving, true);
    await world.clock.pass(10 * ELECTION_TIMEOUT_MS);
    assert.ok(world.queryResults.has(query), "it never ended");
  });

  it("a single-node cluster applies entries only after its sync (bug: unsynced leader copy counted)", async () => {
    const world = await start(undefined, 1);
    await world.expire("election");
    assert.deepEqual(world.takeEvents(), ["save term 2 vote 1"]);
    const early = world.propose();
    await world.saved();
    assert.deepEqual(world.takeEvents(), ["append 2 to 2", "sync"]);
    assert.equal(world.machine.contexts.length, 0);
    await world.synced();
    await world.synced();
    assert.ok("outcome" in world.results.get(early)!);
    assert.deepEqual(world.machine.contexts.map(({ index }) => index), [3]);
  });
});

describe("a driver loop that fails or stops", () => {
  it("fails queries while a save hangs, so that clients try another node", async () => {
    const world = await start();
    await world.receive(2, voteRequest(5));
    assert.ok(world.hardState.isSaving);
    const query = world.query();
    await world.clock.pass(2 * ELECTION_TIMEOUT_MS);
    const ending = world.queryResults.get(query);
    assert.ok(ending instanceof NoQuorumError, `the query ended with ${ending}`);
    await world.saved();
  });

  it("sends nothing and fails all requests if a hard state save fails", async () => {
    const world = await start();
    const refused = world.propose();
    world.driver.push({ type: "message", from: 2, message: voteRequest(5) });
    await world.clock.runUntilIdle();
    const waiting = world.propose();
    const query = world.query();
    assert.deepEqual(world.takeEvents(), ["save term 5 vote 2"]);
    await world.saved(new StorageError("Cannot write the hard state"));
    assert.deepEqual(world.takeEvents(), []);
    assert.deepEqual(world.failures.map(({ message }) => message), ["Cannot write the hard state"]);
    assert.equal(world.errorOf(refused).applied, "no");
    assert.equal(world.errorOf(waiting).code, "shutdown");
    assert.ok(world.queryResults.has(query));
    await world.receive(2, voteRequest(6));
    assert.deepEqual(world.takeEvents(), []);
  });

  it("sends nothing and fails proposals if stopped during a hard state save", async () => {
    const world = await start();
    const refused = world.propose();
    world.driver.push({ type: "message", from: 2, message: voteRequest(5) });
    await world.clock.runUntilIdle();
    world.takeEvents();
    world.driver.stop();
    await world.saved();
    assert.deepEqual(world.takeEvents(), []);
    assert.equal(world.errorOf(refused).applied, "no");
    assert.deepEqual(world.failures, []);
  });

  it("fails queued proposals if stopped while saving its first election", async () => {
    const world = await start(undefined, 1);
    const proposal = world.propose();
    await world.expire("election");
    assert.deepEqual(world.takeEvents(), ["save term 2 vote 1"]);
    world.driver.stop();
    await world.saved();
    assert.deepEqual(world.takeEvents(), []);
    assert.equal(world.log.lastIndex, 1);
    assert.equal(world.errorOf(proposal).applied, "no");
  });

  it("stops if a sync fails; logged proposals end as unknown (bug: failed sync ignored)", async () => {
    const world = await startLeader();
    const logged = world.propose();
    await world.clock.runUntilIdle();
    const waiting = world.propose();
    await world.clock.runUntilIdle();
    world.takeEvents();
    world.log.failNextSync(new StorageError("Cannot sync"));
    await world.synced();
    assert.deepEqual(world.failures.map(({ message }) => message), ["Cannot sync"]);
    assert.equal(world.errorOf(logged).applied, "unknown");
    assert.equal(world.errorOf(waiting).applied, "no");
    await world.clock.pass(10 * ELECTION_TIMEOUT_MS);
    assert.deepEqual(world.takeEvents(), ["send timeoutNow of term 2 to 2"], "no retry");
    assert.equal(world.failures.length, 1);
  });

  it("stops if a log append fails", async () => {
    const world = await startLeader();
    const proposal = world.propose();
    world.appendFault = new StorageError("No space is left");
    await world.clock.runUntilIdle();
    assert.deepEqual(world.failures.map(({ message }) => message), ["No space is left"]);
    assert.equal(world.errorOf(proposal).applied, "unknown");
    const events = ["append 3 to 3", "send timeoutNow of term 2 to 2"];
    assert.deepEqual(world.takeEvents(), events, "the entry was not sent");
  });

  it("rejects requests after it has stopped", async () => {
    const world = await startLeader();
    world.driver.stop();
    const proposal = world.propose();
    const query = world.query();
    assert.equal(world.errorOf(proposal).code, "shutdown");
    assert.ok(world.queryResults.has(query));
    assert.equal(world.clock.waiting, 0, "a timer is left");
  });

  it("applies no entries if it is stopped while reading them", async () => {
    const world = await start(2);
    world.onRead = () => world.driver.stop();
    const message = appendEntries(2, { prevLogIndex: 4, prevLogTerm: 2, count: 0 });
    await world.receive(2, { ...message, leaderCommit: 4 });
    assert.equal(world.driver.appliedIndex, 0);
    assert.deepEqual(world.failures, []);
  });
});

describe("a driver loop that loses leadership", () => {
  it("fails pending proposals at once with an unknown outcome (bug: proposals left pending)", async () => {
    const world = await startLeader();
    const proposal = world.propose();
    await world.clock.runUntilIdle();
    await world.receive(3, appendEntries(3, { prevLogIndex: 2, prevLogTerm: 2, count: 1 }));
    assert.equal(world.results.size, 0);
    await world.saved();
    assert.equal(world.errorOf(proposal).code, "leadership_lost");
    assert.equal(world.errorOf(proposal).applied, "unknown");
  });
});
