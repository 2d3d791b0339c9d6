/**
 * Detects whether this node's state machine lags behind its log. A lagging node can vote and store
 * entries, but as leader it could not respond to any request until it has caught up.
 *
 * The number of unapplied entries is not a good measure, because the cost of an entry depends on
 * the state machine. Instead, the state machine lags while any of these conditions holds:
 *
 * - It has not applied the log that the node had at startup.
 * - It has not applied the entries that were committed when the node regained contact with a
 *   leader.
 * - It is restoring a snapshot.
 * - It is still writing applied changes into its database file (`Store.database`).
 * - A durable, committed entry has waited for more than APPLY_LAG_ELECTION_TIMEOUTS election
 *   timeouts.
 *
 * @module
 */
import type { Input } from "../../consensus/input.ts";
import { APPLY_LAG_ELECTION_TIMEOUTS } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";

type ApplyLagOptions = Pick<DriverOptions, "clock" | "consensus" | "electionTimeoutMs" | "gate">;
type ApplyLagDriver = Pick<DriverView, "appliedIndex" | "isRestoring"> & Pick<Inbox, "wake">;

/** Not used on a witness, which applies nothing. */
export class ApplyLag {
  readonly #options: ApplyLagOptions;
  readonly #driver: ApplyLagDriver;
  /** The last index of the log at startup. Reset to 0 after the replay. */
  #replayEndIndex: Index;
  /** The leader's commit index when this node last regained contact with a leader. */
  #catchUpIndex: Index = 0;
  #leaderContactAtMs = -Infinity;
  #leaderCommit: Index = 0;
  /** The one entry whose apply delay is being measured. */
  #timedIndex: Index = 0;
  #timedSinceMs = 0;
  #isSlow = false;
  /** The value of `isBehind` that was last reported to the core. */
  #reportedIsBehind = false;

  constructor(options: ApplyLagOptions, driver: ApplyLagDriver) {
    this.#options = options;
    this.#driver = driver;
    const { lastIndex } = options.consensus;
    // The first entry is the initial configuration, so a new cluster has nothing to replay.
    this.#replayEndIndex = lastIndex > 1 ? lastIndex : 0;
  }

  get isBehind(): boolean {
    const { appliedIndex, isRestoring } = this.#driver;
    if (this.#isSlow || isRestoring || appliedIndex < this.#catchUpIndex) return true;
    if (this.isFileBehind) return true;
    // A leader may truncate the end of the log that the node started with.
    return appliedIndex < this.#replayEndIndex && appliedIndex < this.#options.consensus.lastIndex;
  }

  get isFileBehind(): boolean {
    return this.#options.gate.store.database?.isFileBehind ?? false;
  }

  /**
   * The last stored entry that the state machine should have applied. This can exceed the commit
   * index of a restarted node, which advances only after the node's log has matched the leader's.
   */
  get targetIndex(): Index {
    const { commitIndex, lastIndex } = this.#options.consensus;
    return Math.max(commitIndex, Math.min(lastIndex, this.#leaderCommit));
  }

  /** True if the other nodes have committed entries that this node has not stored. */
  get lacksCommittedEntries(): boolean {
    return this.#leaderCommit > this.#options.consensus.durableIndex;
  }

  /** Call before the core processes `input`, so that its response reports the current lag. */
  beforeStep(input: Input): void {
    if (input.type === "message") {
      if (input.message.type === "appendEntriesRequest") {
        this.#measureLag(input.message.leaderCommit);
      }
    } else if (input.type === "timer" && input.timer === "heartbeat") {
      this.#measureLag(this.#options.consensus.commitIndex);
    }
  }

  /** Call after entries were applied or a snapshot was restored. */
  applied(): void {
    if (!this.#reportedIsBehind) return;
    if (this.#driver.appliedIndex >= this.#appliableIndex) this.#isSlow = false;
    if (!this.isBehind) this.#driver.wake();
  }

  /** Call only while the core can accept inputs. */
  reportLag(): void {
    const { isBehind } = this;
    if (isBehind === this.#reportedIsBehind) return;
    this.#reportedIsBehind = isBehind;
    if (!isBehind) this.#replayEndIndex = 0;
    this.#options.consensus.step({ type: "applyLag", isBehind });
  }

  get #appliableIndex(): Index {
    const { commitIndex, durableIndex } = this.#options.consensus;
    return Math.min(commitIndex, durableIndex);
  }

  #measureLag(leaderCommit: Index): void {
    const { clock, electionTimeoutMs } = this.#options;
    const nowMs = clock.nowMs();
    if (nowMs - this.#leaderContactAtMs > electionTimeoutMs) this.#catchUpIndex = leaderCommit;
    this.#leaderContactAtMs = nowMs;
    this.#leaderCommit = leaderCommit;
    const { appliedIndex } = this.#driver;
    const isLate = nowMs - this.#timedSinceMs > APPLY_LAG_ELECTION_TIMEOUTS * electionTimeoutMs;
    if (appliedIndex >= this.#timedIndex) {
      this.#timedIndex = this.#appliableIndex;
      this.#timedSinceMs = nowMs;
      // Clear `#isSlow` if the measured entry was applied in time, or if there is no backlog.
      this.#isSlow &&= isLate && appliedIndex < this.#timedIndex;
    } else if (isLate) this.#isSlow = true;
    this.reportLag();
  }
}
