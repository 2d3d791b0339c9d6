/** Tests leadership transfer, lease reads and stepping down in the driver. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AppendEntriesRequest } from "../../../src/core/consensus/messages.ts";
import { RaftError, StaleReadError } from "../../../src/base/errors.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { accepted, appendEntries, vote } from "../../kit/core_messages.ts";
import { CounterMachine } from "../state_machine/counter_machine.ts";
import { metaOf } from "../storage/snapshots/snapshot_world.ts";
import { DriverWorld, ELECTION_TIMEOUT_MS } from "./driver_world.ts";
import { allChunks } from "../state_machine/async_chunks.ts";

/** The replication session of members that were added by the first configuration (entry 1). */
const SESSION = 1;

/** Makes node 1 the leader of three voters in term 2, with its no-op not yet committed. */
async function electLeader(promiseMs = 0): Promise<DriverWorld> {
  const world = await new DriverWorld({ voters: 3, promiseMs }).start();
  await world.expire("election");
  await world.receive(2, vote({ term: 2, preVote: true }));
  await world.saved();
  await world.receive(2, vote({ term: 2 }));
  await world.synced();
  return world;
}

/** Makes node 1 the leader of three voters in term 2, with its no-op applied. */
async function startLeader(promiseMs = 0): Promise<DriverWorld> {
  const world = await electLeader(promiseMs);
  await acknowledge(world);
  assert.equal(world.driver.appliedIndex, 2);
  world.takeEvents();
  return world;
}

/** A leader whose followers have granted it a lease for one election timeout. */
async function startLeaderWithLease(): Promise<DriverWorld> {
  const world = await startLeader(ELECTION_TIMEOUT_MS);
  await world.expire("heartbeat");
  await acknowledge(world, 1, ELECTION_TIMEOUT_MS);
  return world;
}

/** Makes both followers acknowledge the entire log. */
async function acknowledge(world: DriverWorld, readSequence = 0, promiseMs = 0): Promise<void> {
  const { term, lastIndex: matchIndex } = world.consensus;
  const answer = { term, matchIndex, session: SESSION };
  for (const id of [2, 3]) {
    await world.receive(id, accepted({ ...answer, readSequence, promiseMs }));
  }
}

function heartbeatOf2(term: number): AppendEntriesRequest {
  return appendEntries({ term, prevLogIndex: 2, prevLogTerm: 2 });
}

function codeOf(error: unknown): string {
  assert.ok(error instanceof RaftError);
  return `${error.code} ${error.applied}`;
}

describe("leadership transfer by a driver", () => {
  it("sends TimeoutNow, rejects proposals, and resolves with the new leader", async () => {
    const world = await startLeader();
    const transfer = world.driver.transferLeadership(null);
    const other = world.driver.transferLeadership(null);
    await world.clock.runUntilIdle();
    assert.deepEqual(world.takeEvents(), ["send timeoutNow of term 2 to 2"]);
    const proposal = world.propose();
    await world.clock.runUntilIdle();
    assert.equal(codeOf(world.errorOf(proposal)), "transfer_under_way no");
    await world.receive(2, heartbeatOf2(3));
    await world.saved();
    assert.deepEqual(await transfer, { leaderId: 2, term: 3 });
    assert.deepEqual(await other, { leaderId: 2, term: 3 }, "it joins the first transfer");
  });

  it("reports why a transfer failed and that it had no effect", async () => {
    const world = await startLeader();
    const silent = world.driver.transferLeadership(3);
    await world.clock.runUntilIdle();
    await world.expire("transfer");
    assert.equal(codeOf(await silent.catch((error) => error)), "refused no");
    const unknown = world.driver.transferLeadership(9);
    await world.clock.runUntilIdle();
    assert.match((await unknown.catch((error) => error)).message, /to node 9: it is not a voter/);
    const waiting = world.driver.transferLeadership(2);
    await world.clock.runUntilIdle();
    world.driver.stop();
    assert.equal(codeOf(await waiting.catch((error) => error)), "shutdown no");
    const late = world.driver.transferLeadership(2);
    assert.equal(codeOf(await late.catch((error) => error)), "shutdown no");
  });

  it("drain rejects new requests and resolves after accepted ones complete", async () => {
    const world = await startLeader();
    const taken = world.propose();
    await world.clock.runUntilIdle();
    let isDrained = false;
    void world.driver.drain().then(() => isDrained = true);
    const late = world.propose();
    await world.clock.runUntilIdle();
    assert.deepEqual([isDrained, codeOf(world.errorOf(late))], [false, "shutdown no"]);
    await world.synced();
    await acknowledge(world);
    assert.deepEqual([isDrained, "outcome" in world.results.get(taken)!], [true, true]);
  });

  it("drain() waits for a query that is blocked by a snapshot restore, and resolves once that query is answered", async () => {
    const world = await new DriverWorld({ voters: 3 }).start();
    let restore = () => {};
    const allowed = new Promise<void>((resolve) => restore = resolve);
    world.snapshotState = async function* () {
      await allowed;
      yield* allChunks(new CommandGate(new CounterMachine()).takeSnapshot());
    };
    const meta = {
      ...metaOf(9),
      lastIncludedTerm: 1,
      configurationIndex: 1,
      configuration: world.consensus.configuration,
    };
    const source = { stored: { meta, totalBytes: 100 }, from: 2, startMs: 0 };
    world.driver.push({ type: "snapshotReceived", snapshot: meta, source });
    await world.clock.runUntilIdle();
    const query = world.query("stale");
    let isDrained = false;
    void world.driver.drain().then(() => isDrained = true);
    await world.clock.runUntilIdle();
    assert.deepEqual([isDrained, world.queryResults.has(query)], [false, false]);
    restore();
    await world.clock.runUntilIdle();
    assert.equal(isDrained, true);
    assert.ok(world.queryResults.get(query) instanceof StaleReadError, "the state age is unknown");
    assert.equal(world.driver.appliedIndex, 9);
  });
});

describe("stale reads by a new leader", () => {
  it("are served even if the leader loses its quorum before the first heartbeat", async () => {
    const world = await startLeader();
    while (world.consensus.isLeader) await world.expire("quorum");
    assert.equal(world.queryResults.get(world.query("stale")), "answered");
  });

  it("report the time since the election as the data's age, because acknowledgements can be late", async () => {
    const world = await electLeader();
    world.clock.atMs += 40;
    assert.equal(world.driver.stateAgeMs, Infinity);
    await acknowledge(world);
    assert.equal(world.driver.stateAgeMs, 40);
  });

  it("do not count as fresh if another leader commits this leader's no-op", async () => {
    const world = await electLeader();
    await world.receive(2, { ...heartbeatOf2(3), leaderCommit: 2 });
    await world.saved();
    assert.deepEqual([world.driver.appliedIndex, world.driver.stateAgeMs], [2, Infinity]);
  });
});

describe("lease reads by a driver", () => {
  it("serves reads locally while the lease is valid, then contacts a quorum", async () => {
    const world = await startLeaderWithLease();
    world.takeEvents();
    const first = world.query("lease");
    assert.equal(world.queryResults.get(first), "answered", "synchronously");
    await world.clock.runUntilIdle();
    assert.deepEqual(world.takeEvents(), []);
    // Advance time without firing timers, as in a paused process.
    world.clock.atMs += ELECTION_TIMEOUT_MS;
    const late = world.query("lease");
    assert.equal(world.queryResults.has(late), false);
    await world.clock.runUntilIdle();
    const confirmation = [2, 3].map((to) => `send appendEntriesRequest of term 2 to ${to}`);
    assert.deepEqual(world.takeEvents(), confirmation);
  });

  it("a lease read waits until all committed entries are applied (bug: wrong read index)", async () => {
    const world = await startLeaderWithLease();
    world.propose();
    await world.clock.runUntilIdle();
    await acknowledge(world, 1, ELECTION_TIMEOUT_MS);
    assert.deepEqual([world.consensus.commitIndex, world.driver.appliedIndex], [3, 2]);
    const query = world.query("lease");
    assert.equal(world.queryResults.has(query), false, "entry 3 is not durable here");
    await world.synced();
    assert.equal(world.queryResults.get(query), "answered");
  });

  it("is current by its lease only with all committed entries applied, until the lease ends", async () => {
    const world = await startLeaderWithLease();
    world.propose();
    await world.clock.runUntilIdle();
    await acknowledge(world, 1, ELECTION_TIMEOUT_MS);
    assert.equal(world.driver.isCurrentByLease, false, "entry 3 is not applied");
    await world.synced();
    assert.equal(world.driver.isCurrentByLease, true);
    world.clock.atMs += ELECTION_TIMEOUT_MS;
    assert.equal(world.driver.isCurrentByLease, false);
  });

  it("uses no lease during a transfer (bug: stale lease read)", async () => {
    const world = await startLeaderWithLease();
    void world.driver.transferLeadership(2);
    await world.clock.runUntilIdle();
    const query = world.query("lease");
    assert.equal(world.queryResults.has(query), false);
  });
});

describe("a driver whose storage stalls", () => {
  it("steps down, fails proposals as unknown, and does not campaign (bug: leader with a stalled disk)", async () => {
    const world = await startLeader();
    const proposal = world.propose();
    await world.clock.runUntilIdle();
    // The followers keep responding, so the quorum check never makes the leader step down.
    for (let round = 0; round < 19; round += 1) {
      await world.clock.pass(ELECTION_TIMEOUT_MS / 10);
      for (const id of [2, 3]) {
        await world.receive(id, accepted({ term: 2, matchIndex: 2, session: SESSION }));
      }
    }
    assert.equal(world.consensus.isLeader, true);
    world.takeEvents();
    await world.clock.pass(ELECTION_TIMEOUT_MS / 10);
    assert.equal(world.consensus.isLeader, false);
    assert.equal(codeOf(world.errorOf(proposal)), "leadership_lost unknown");
    assert.ok(world.takeEvents().includes("send timeoutNow of term 2 to 2"));
    await world.clock.pass(10 * ELECTION_TIMEOUT_MS);
    const events = world.takeEvents().filter((event) => !event.startsWith("send stateHash"));
    assert.deepEqual(events, [], "no heartbeat, no election");
    await world.synced();
    await world.clock.pass(3 * ELECTION_TIMEOUT_MS);
    assert.match(world.takeEvents().join(), /preVote requestVoteRequest/);
  });
});
