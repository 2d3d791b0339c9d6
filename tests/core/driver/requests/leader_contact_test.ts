import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Consensus } from "../../../../src/core/consensus/consensus.ts";
import {
  AgeTokens,
  FreshnessTracker,
  LeaderContact,
} from "../../../../src/core/driver/requests/leader_contact.ts";
import { staleReadError } from "../../../../src/core/driver/requests/reads.ts";
import { AGE_TOKEN_MS, AGE_TOKENS_KEPT } from "../../../../src/base/limits.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { DriverClock, FakeDriver } from "../driver_world.ts";

class FreshnessWorld {
  readonly clock = new DriverClock();
  readonly freshness: FreshnessTracker;

  constructor() {
    this.freshness = new FreshnessTracker(this.clock);
  }

  get ageMs(): number {
    return this.freshness.ageMs;
  }

  /** Records a proof that `commitIndex` was the leader's commit index `agoMs` ago. */
  proven(term: number, commitIndex: number, agoMs = 0): void {
    const moment = { atMs: this.clock.nowMs() - agoMs, wallMs: this.clock.wallMs() - agoMs };
    this.freshness.addProof(moment, term, commitIndex);
  }
}

describe("Freshness (the age of a node's state, for stale reads)", () => {
  it("is unknown after startup until the node has applied a commit index that the leader confirmed as current", () => {
    const world = new FreshnessWorld();
    assert.equal(world.ageMs, Infinity);
    world.proven(2, 100);
    world.freshness.onApplied(99, 2);
    assert.equal(world.ageMs, Infinity, "the log is being replayed");
    world.clock.atMs += 40;
    world.freshness.onApplied(100, 2);
    assert.equal(world.ageMs, 40, "measured from the proof, not the apply");
  });

  it("is measured from the time at which the commit index was current, not from when the confirmation arrived", () => {
    const world = new FreshnessWorld();
    world.proven(1, 7, 250);
    world.freshness.onApplied(7, 1);
    assert.equal(world.ageMs, 250);
    world.proven(1, 7, 900);
    world.freshness.onApplied(7, 1);
    assert.equal(world.ageMs, 250, "an older proof is ignored");
  });

  it("is unknown until an entry of the leader's own term is applied", () => {
    const world = new FreshnessWorld();
    // A new leader may not know yet that entry 100 is committed.
    world.proven(3, 90);
    world.freshness.onApplied(95, 2);
    assert.equal(world.ageMs, Infinity);
    world.freshness.onApplied(101, 3);
    assert.equal(world.ageMs, 0);
  });

  it("is measured from the latest confirmed commit index that the node has applied", () => {
    const world = new FreshnessWorld();
    world.proven(1, 10);
    world.freshness.onApplied(10, 1);
    for (const commitIndex of [20, 30, 40]) {
      world.clock.atMs += 100;
      world.proven(1, commitIndex);
    }
    assert.equal(world.ageMs, 300);
    world.freshness.onApplied(25, 1);
    assert.equal(world.ageMs, 200);
    world.freshness.onApplied(40, 1);
    assert.equal(world.ageMs, 0);
  });

  it("uses the wall clock if it gives a greater age", () => {
    const world = new FreshnessWorld();
    world.proven(1, 7, 50);
    world.freshness.onApplied(7, 1);
    const { clock } = world;
    const wallMs = clock.wallMs();
    clock.wallMs = () => wallMs + 60_000;
    assert.equal(world.ageMs, 60_050);
    clock.wallMs = () => wallMs - 60_000;
    assert.equal(world.ageMs, 50);
  });

  it("explains in the error why the state is too old", () => {
    assert.match(
      staleReadError(Infinity, 0).message,
      /has not caught up with a leader since it started/,
    );
    assert.match(staleReadError(70, 50).message, /is 70 ms old, expected at most 50 ms/);
  });
});

describe("AgeTokens", () => {
  it("issues one token per time interval, maps a token back to the time it was issued, and returns null for unknown tokens", () => {
    const clock = new DriverClock();
    const tokens = new AgeTokens(clock, 41);
    const startMs = clock.nowMs();
    assert.equal(tokens.issuedAt(41), null, "the initial value is never issued");
    assert.equal(tokens.tokenAt(startMs), 42);
    assert.equal(tokens.tokenAt(startMs + AGE_TOKEN_MS - 1), 42);
    assert.equal(tokens.tokenAt(startMs + AGE_TOKEN_MS), 43);
    assert.equal(tokens.issuedAt(42)?.atMs, startMs);
    assert.equal(tokens.issuedAt(43)?.atMs, startMs + AGE_TOKEN_MS);
    for (const unknown of [0, 41, 44, 42 + 2 ** 31]) assert.equal(tokens.issuedAt(unknown), null);
  });

  it("wraps around to 1, because 0 means no token", () => {
    const tokens = new AgeTokens(new DriverClock(), 0xfffffffe);
    const given = [0, 1, 2].map((count) => tokens.tokenAt(count * AGE_TOKEN_MS));
    assert.deepEqual(given, [0xffffffff, 1, 2]);
    assert.deepEqual(given.map((token) => tokens.issuedAt(token)?.atMs), [0, 10, 20]);
    assert.equal(tokens.issuedAt(0), null);
    assert.equal(tokens.issuedAt(0xfffffffe), null);
  });

  it("forgets the issue time of the oldest token once more than AGE_TOKENS_KEPT tokens have been issued", () => {
    const tokens = new AgeTokens(new DriverClock(), 0);
    for (let count = 0; count <= AGE_TOKENS_KEPT; count += 1) tokens.tokenAt(count * AGE_TOKEN_MS);
    assert.equal(tokens.issuedAt(1), null, "its slot is reused");
    assert.equal(tokens.issuedAt(2)?.atMs, AGE_TOKEN_MS);
  });
});

describe("LeaderContact", () => {
  it("counts one leader change per new leader or term, and none if contact with the same leader is lost and regained", () => {
    const consensus = {} as Consensus;
    const random = { uint32: () => 0, fill: (target: Uint8Array) => target };
    const options = { clock: new DriverClock(), random, consensus, logger: silentLogger };
    const contact = new LeaderContact(options, new FakeDriver());
    const counts = [];
    for (const [term, leaderId] of [[1, null], [2, 3], [2, null], [2, 3], [4, null], [5, 3]]) {
      contact.roleChanged({ role: "follower", term: term!, leaderId: leaderId! });
      counts.push(contact.leaderChangeCount);
    }
    contact.roleChanged({ role: "leader", term: 6, leaderId: 1 });
    assert.deepEqual([...counts, contact.leaderChangeCount], [0, 1, 1, 1, 1, 2, 3]);
  });
});
