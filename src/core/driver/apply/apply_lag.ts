/**
 * Decides whether the state machine of this node is behind. Such a node can vote and store entries,
 * but as a leader it would answer no request until it has caught up.
 *
 * A count of entries cannot decide this, because the cost of an entry depends on the state machine.
 * The state machine is behind while any of these conditions holds:
 *
 * - It has not applied the log that the node had at startup.
 * - It has not applied what was committed when the node regained contact with a leader.
 * - It is restoring a snapshot.
 * - A stored and committed entry has waited longer than APPLY_LAG_ELECTION_TIMEOUTS.
 *
 * @module
 */
import type { Input } from "../../consensus/input.ts";
import { APPLY_LAG_ELECTION_TIMEOUTS } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts, Inbox } from "../inbox.ts";

type ApplyLagOptions = Pick<DriverOptions, "clock" | "consensus" | "electionTimeoutMs">;
type ApplyLagDriver = Pick<Facts, "appliedIndex" | "isRestoring"> & Pick<Inbox, "wake">;

/** For a server only: a witness applies nothing. */
export class ApplyLag {
  readonly #options: ApplyLagOptions;
  readonly #driver: ApplyLagDriver;
  /** The last entry of the log at startup; 0 after the replay. */
  #replayIndex: Index;
  /** The leader's commit index at the last contact that followed a gap. */
  #catchUpIndex: Index = 0;
  #contactAtMs = -Infinity;
  #leaderCommit: Index = 0;
  /** One entry at a time is timed, from the moment when it can be applied. */
  #timedIndex: Index = 0;
  #timedSinceMs = 0;
  #isSlow = false;
  /** The value that the core has. */
  #reported = false;

  constructor(options: ApplyLagOptions, driver: ApplyLagDriver) {
    this.#options = options;
    this.#driver = driver;
    const { lastIndex } = options.consensus;
    // The first entry is the initial configuration, so a new cluster has nothing to replay.
    this.#replayIndex = lastIndex > 1 ? lastIndex : 0;
  }

  get isBehind(): boolean {
    const { appliedIndex, isRestoring } = this.#driver;
    if (this.#isSlow || isRestoring || appliedIndex < this.#catchUpIndex) return true;
    // A leader may truncate the end of the log that the node started with.
    return appliedIndex < this.#replayIndex && appliedIndex < this.#options.consensus.lastIndex;
  }

  /**
   * The last stored entry that the state machine should have applied. This can exceed the commit
   * index of a restarted node, which advances only after the node's log has matched the leader's.
   */
  get dueIndex(): Index {
    const { commitIndex, lastIndex } = this.#options.consensus;
    return Math.max(commitIndex, Math.min(lastIndex, this.#leaderCommit));
  }

  /** Call before the core takes `input`, so that the response to it carries the current value. */
  beforeStep(input: Input): void {
    if (input.type === "message") {
      if (input.message.type === "appendEntriesRequest") this.#measure(input.message.leaderCommit);
    } else if (input.type === "timer" && input.timer === "heartbeat") {
      this.#measure(this.#options.consensus.commitIndex);
    }
  }

  /** Call after entries were applied or a snapshot was restored. */
  applied(): void {
    if (!this.#reported) return;
    if (this.#driver.appliedIndex >= this.#appliableIndex) this.#isSlow = false;
    if (!this.isBehind) this.#driver.wake();
  }

  /** Passes a change to the core. Call only while the core may take inputs. */
  report(): void {
    const { isBehind } = this;
    if (isBehind === this.#reported) return;
    this.#reported = isBehind;
    if (!isBehind) this.#replayIndex = 0;
    this.#options.consensus.step({ type: "applyLag", isBehind });
  }

  get #appliableIndex(): Index {
    const { commitIndex, durableIndex } = this.#options.consensus;
    return Math.min(commitIndex, durableIndex);
  }

  #measure(leaderCommit: Index): void {
    const { clock, electionTimeoutMs } = this.#options;
    const nowMs = clock.nowMs();
    if (nowMs - this.#contactAtMs > electionTimeoutMs) this.#catchUpIndex = leaderCommit;
    this.#contactAtMs = nowMs;
    this.#leaderCommit = leaderCommit;
    const { appliedIndex } = this.#driver;
    const isLate = nowMs - this.#timedSinceMs > APPLY_LAG_ELECTION_TIMEOUTS * electionTimeoutMs;
    if (appliedIndex >= this.#timedIndex) {
      this.#timedIndex = this.#appliableIndex;
      this.#timedSinceMs = nowMs;
      // A slow state machine recovers when it applies one timed entry in time, or has no backlog.
      this.#isSlow &&= isLate && appliedIndex < this.#timedIndex;
    } else if (isLate) this.#isSlow = true;
    this.report();
  }
}
