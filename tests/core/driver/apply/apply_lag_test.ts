import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Consensus } from "../../../../src/core/consensus/consensus.ts";
import type { Input } from "../../../../src/core/consensus/input.ts";
import { ApplyLag } from "../../../../src/core/driver/apply/apply_lag.ts";
import { APPLY_LAG_ELECTION_TIMEOUTS } from "../../../../src/base/limits.ts";
import type { Clock } from "../../../../src/base/runtime/runtime.ts";
import type { Index } from "../../../../src/base/types.ts";
import { appendEntries } from "../../../kit/core_messages.ts";

const ELECTION_TIMEOUT_MS = 1_000;
const HEARTBEAT_MS = 100;
const LAG_MS_MAX = APPLY_LAG_ELECTION_TIMEOUTS * ELECTION_TIMEOUT_MS;

/** A follower whose indexes and clock the test sets. */
class Follower {
  nowMs = 0;
  appliedIndex: Index = 0;
  isRestoring = false;
  commitIndex: Index = 0;
  lastIndex: Index;
  /** The values that the core has received. */
  readonly reports: boolean[] = [];
  readonly lag: ApplyLag;

  constructor(lastIndex: Index) {
    this.lastIndex = lastIndex;
    const clock = { nowMs: () => this.nowMs } as Clock;
    const consensus = this as unknown as Consensus;
    const gate = { store: { database: null } } as never;
    const options = { clock, consensus, gate, electionTimeoutMs: ELECTION_TIMEOUT_MS };
    this.lag = new ApplyLag(options, this);
    this.wake();
  }

  get durableIndex(): Index {
    return this.lastIndex;
  }

  step(input: Input): void {
    if (input.type === "applyLag") this.reports.push(input.isBehind);
  }

  wake(): void {
    this.lag.reportLag();
  }

  /** Receives the next heartbeat, and stores the entries up to `storedIndex`. */
  receive(leaderCommit: Index, storedIndex: Index = leaderCommit): void {
    this.nowMs += HEARTBEAT_MS;
    this.lag.beforeStep({ type: "message", from: 2, message: appendEntries({ leaderCommit }) });
    this.lastIndex = storedIndex;
    this.commitIndex = Math.min(leaderCommit, storedIndex);
  }

  apply(index: Index): void {
    this.appliedIndex = index;
    this.lag.applied();
  }
}

describe("ApplyLag", () => {
  it("is behind from startup until the log is replayed", () => {
    const node = new Follower(50);
    node.receive(0, 50);
    node.receive(50);
    node.apply(49);
    assert.deepEqual(node.reports, [true]);
    node.apply(50);
    assert.deepEqual(node.reports, [true, false]);
  });

  it("stops reporting that the state machine is behind if a new leader truncates the log entries that it still had to apply", () => {
    const node = new Follower(50);
    node.receive(30);
    node.apply(30);
    node.receive(31);
    node.receive(31);
    assert.deepEqual(node.reports, [true, false]);
  });

  it("keeps reporting a lag between batches while the follower catches up after losing contact with the leader", () => {
    const node = new Follower(0);
    node.receive(0);
    node.nowMs += ELECTION_TIMEOUT_MS;
    node.receive(100, 40);
    node.apply(40);
    node.receive(100);
    assert.deepEqual(node.reports, [true]);
    node.apply(100);
    assert.deepEqual(node.reports, [true, false]);
  });

  it("is not behind under steady load with a small backlog", () => {
    const node = new Follower(0);
    for (let index = 0; node.nowMs < 3 * LAG_MS_MAX; index += 1_000) {
      node.receive(index);
      node.apply(Math.max(0, index - 2_000));
    }
    assert.deepEqual(node.reports, []);
  });

  it("is behind after a committed entry has waited too long", () => {
    const node = new Follower(0);
    node.receive(0);
    while (node.nowMs <= LAG_MS_MAX) node.receive(1);
    assert.deepEqual(node.reports, []);
    for (let count = 0; count < 3; count += 1) node.receive(1);
    assert.deepEqual(node.reports, [true]);
    node.apply(1);
    assert.deepEqual(node.reports, [true, false]);
  });

  it("is behind while a snapshot is restored", () => {
    const node = new Follower(0);
    node.isRestoring = true;
    assert.equal(node.lag.isBehind, true);
  });
});
