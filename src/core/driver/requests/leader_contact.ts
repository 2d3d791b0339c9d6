/**
 * Tracks a node's contact with its leader: the leader's identity, the time of its last message, and
 * the age of the local state.
 *
 * # The age of the state
 *
 * The age is the time since the state last included every committed entry. A node cannot know this
 * for the present, only for a past timestamp of its own clock. The leader proves a commit index for
 * that timestamp (consensus/confirmation.ts). The proof takes effect after the node has applied
 * that index and an entry of the leader's own term, because then no entry of an earlier term can be
 * missing.
 *
 * A new leader does not wait for its first heartbeat. It sends the first entry of its term after
 * the election. If it commits that entry, then no later leader had committed anything at the time
 * of the election. A leader that has acknowledged a write therefore always has a valid age.
 *
 * A restarted node that is replaying its log has no valid age until it has caught up. Neither a
 * delayed message nor a partitioned leader can make the state appear fresher than it is.
 *
 * Only a token for the timestamp travels to the leader and back. The timestamp itself never leaves
 * the node, so other clocks and network delays cannot distort it. Each process starts its tokens at
 * a random number, so that it does not recognize tokens from before a restart.
 *
 * A monotonic clock can stop while the wall clock advances, for example in a suspended virtual
 * machine. The age is therefore the larger of the durations that the two clocks measure.
 *
 * @module
 */
import type { SoftState } from "../../consensus/effects.ts";
import type { Input } from "../../consensus/input.ts";
import { hasQuorum, memberOf } from "../../consensus/quorum.ts";
import { NotLeaderError } from "../../../base/errors.ts";
import { AGE_TOKEN_MS, AGE_TOKENS_KEPT } from "../../../base/limits.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index, Term } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView } from "../inbox.ts";
import type { LeaderHint } from "./requests.ts";

type LeaderContactOptions = Pick<DriverOptions, "clock" | "consensus" | "random" | "logger">;

/** Tracks a follower's contact with its leader, or a leader's contact with a quorum. */
export class LeaderContact {
  readonly #options: LeaderContactOptions;
  readonly #driver: DriverView;
  readonly #ageTokens: AgeTokens;
  readonly #freshness: FreshnessTracker;
  #contactAtMs = -Infinity;
  /** The age token in the core's responses, and the latest token that the leader has confirmed. */
  #currentAgeToken = 0;
  #confirmedAgeToken = 0;
  /** The time at which this node won its latest election. Null after the term's first commit. */
  #electedAt: MonotonicAndWallTime | null = null;
  #knewLeader = false;
  #lastTerm: Term = 0;
  #leaderChangeCount = 0;

  constructor(options: LeaderContactOptions, driver: DriverView) {
    this.#options = options;
    this.#driver = driver;
    this.#ageTokens = new AgeTokens(options.clock, options.random.uint32());
    this.#freshness = new FreshnessTracker(options.clock);
  }

  /** Time since the last message from a leader. Always 0 on the leader. */
  get ageMs(): number {
    if (this.#options.consensus.isLeader) return 0;
    return this.#options.clock.nowMs() - this.#contactAtMs;
  }

  /** Time since the state was last known to include all committed entries, or `Infinity`. */
  get stateAgeMs(): number {
    const { consensus } = this.#options;
    if (consensus.isLeader && this.#isQuorumAlone) {
      this.#freshness.addProof(this.#now, consensus.term, consensus.commitIndex);
    }
    this.#trackApplied();
    return this.#freshness.ageMs;
  }

  /** The address is empty if only the id is known. */
  get leader(): LeaderHint | null {
    const { leaderId, configuration } = this.#options.consensus;
    if (leaderId === null) return null;
    return { id: leaderId, address: memberOf(configuration, leaderId)?.address ?? "" };
  }

  notLeader(): NotLeaderError {
    const { witness } = this.#options.consensus.configuration;
    // Never redirect clients to a witness. It is the leader only briefly, and serves no clients.
    const leader = this.leader?.id === witness ? null : this.leader;
    return new NotLeaderError(leader?.id ?? null, leader?.address || null);
  }

  /** The number of leader changes, including re-elections of the same leader. */
  get leaderChangeCount(): number {
    return this.#leaderChangeCount;
  }

  roleChanged({ role, term, leaderId: leader }: SoftState): void {
    const { logger } = this.#options;
    // Each term has at most one leader (§5.2).
    if (leader !== null && term !== this.#lastTerm) {
      this.#lastTerm = term;
      this.#leaderChangeCount += 1;
    }
    // Log failed elections at debug level, because they repeat while there is no quorum.
    if (role === "leader") logger.info("Became leader", { event: "leader", term });
    else if (leader !== null) logger.info("Following a leader", { event: "leader", term, leader });
    else if (this.#knewLeader) logger.warn("No leader is known", { event: "no_leader", term });
    else logger.debug("No leader is known", { event: "no_leader", role, term });
    this.#knewLeader = leader !== null;
  }

  /** Passes an input to the core, and updates the contact time and the age of the state. */
  step(input: Input): void {
    const { consensus, clock } = this.#options;
    const ledTerm = consensus.isLeader ? consensus.term : null;
    const isRequest = input.type === "message" && input.message.type === "appendEntriesRequest";
    // Take the timestamp first, so that it precedes everything that the core learns in this step.
    if (isRequest || (input.type === "timer" && input.timer === "heartbeat")) {
      this.#updateAgeToken(clock.nowMs());
    }
    consensus.step(input);
    if (consensus.isLeader) {
      if (consensus.term !== ledTerm) this.#electedAt = this.#now;
      this.#proveFreshnessAtElection();
      this.#onAgeTokenConfirmed(consensus.provenToken, consensus.term, consensus.commitIndex);
    }
    if (ledTerm !== null && (!consensus.isLeader || consensus.term !== ledTerm)) {
      this.#contactAtMs = clock.nowMs();
    }
    if (input.type !== "message" || input.message.term !== consensus.term) return;
    const { message } = input;
    if (message.type === "appendEntriesRequest") {
      this.#contactAtMs = clock.nowMs();
      this.#onAgeTokenConfirmed(message.provenToken, message.term, message.leaderCommit);
    } else if (message.type === "installSnapshotRequest") this.#contactAtMs = clock.nowMs();
  }

  /** If this node alone is a quorum, no entry can be committed without it. */
  get #isQuorumAlone(): boolean {
    const { configuration, nodeId } = this.#options.consensus;
    return hasQuorum(configuration, (id) => id === nodeId);
  }

  get #now(): MonotonicAndWallTime {
    const { clock } = this.#options;
    return { atMs: clock.nowMs(), wallMs: clock.wallMs() };
  }

  #proveFreshnessAtElection(): void {
    const { consensus } = this.#options;
    if (this.#electedAt === null || !consensus.committedInTerm) return;
    this.#freshness.addProof(this.#electedAt, consensus.term, consensus.commitIndex);
    this.#electedAt = null;
  }

  #updateAgeToken(nowMs: number): void {
    const token = this.#ageTokens.tokenAt(nowMs);
    if (token === this.#currentAgeToken) return;
    this.#currentAgeToken = token;
    this.#options.consensus.step({ type: "ageToken", token });
  }

  /** Uses only the first message with a token, because later ones need a higher commit index. */
  #onAgeTokenConfirmed(token: number, term: Term, commitIndex: Index): void {
    if (token === this.#confirmedAgeToken) return;
    this.#confirmedAgeToken = token;
    const moment = this.#ageTokens.issuedAt(token);
    if (moment === null) return;
    this.#trackApplied();
    this.#freshness.addProof(moment, term, commitIndex);
  }

  #trackApplied(): void {
    if (this.#driver.isRestoring) return;
    this.#freshness.onApplied(this.#driver.appliedIndex, this.#driver.appliedTerm);
  }
}

interface MonotonicAndWallTime {
  readonly atMs: number;
  readonly wallMs: number;
}

/** Maps timestamps of this process to 32-bit tokens, which can be sent to the leader and back. */
export class AgeTokens {
  readonly #clock: Clock;
  /** Ring buffers of timestamps, indexed by the token modulo their length. */
  readonly #monotonicTimesMs = new Float64Array(AGE_TOKENS_KEPT);
  readonly #wallTimesMs = new Float64Array(AGE_TOKENS_KEPT);
  #latest: number;
  #latestAtMs = -Infinity;
  #tokenCount = 0;

  constructor(clock: Clock, start: number) {
    this.#clock = clock;
    this.#latest = start >>> 0;
  }

  /** Returns a token for `nowMs`, or for a slightly earlier time. The token is never 0. */
  tokenAt(nowMs: number): number {
    if (nowMs - this.#latestAtMs < AGE_TOKEN_MS) return this.#latest;
    // Skip 0 on wraparound, because it means "no token".
    const step = this.#latest === 0xffffffff ? 2 : 1;
    this.#latest = (this.#latest + step) >>> 0;
    this.#tokenCount += step;
    const slot = this.#latest % AGE_TOKENS_KEPT;
    this.#latestAtMs = nowMs;
    this.#monotonicTimesMs[slot] = nowMs;
    this.#wallTimesMs[slot] = this.#clock.wallMs();
    return this.#latest;
  }

  /** Returns null if the token is too old or was never issued. */
  issuedAt(token: number): MonotonicAndWallTime | null {
    const distance = (this.#latest - token) >>> 0;
    if (token === 0 || distance >= Math.min(this.#tokenCount, AGE_TOKENS_KEPT)) return null;
    const slot = token % AGE_TOKENS_KEPT;
    return { atMs: this.#monotonicTimesMs[slot]!, wallMs: this.#wallTimesMs[slot]! };
  }
}

/**
 * A leader's guarantee about `moment`: every entry committed before then is at or below
 * `commitIndex`, or precedes the first entry of `term`.
 */
interface FreshnessProof {
  readonly moment: MonotonicAndWallTime;
  readonly term: Term;
  readonly commitIndex: Index;
}

export class FreshnessTracker {
  readonly #clock: Clock;
  /** The latest time for which the state is known to include all committed entries. */
  #upToDateAt: MonotonicAndWallTime | null = null;
  /** The proof that is waiting for its entries to be applied, and the most recent proof. */
  #proofAwaitingApply: FreshnessProof | null = null;
  #latest: FreshnessProof | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get ageMs(): number {
    const completeAt = this.#upToDateAt;
    if (completeAt === null) return Infinity;
    const { atMs, wallMs } = completeAt;
    return Math.max(this.#clock.nowMs() - atMs, this.#clock.wallMs() - wallMs);
  }

  addProof(moment: MonotonicAndWallTime, term: Term, commitIndex: Index): void {
    this.#latest = { moment, term, commitIndex };
    this.#proofAwaitingApply ??= this.#latest;
  }

  onApplied(index: Index, term: Term): void {
    for (;;) {
      const waiting = this.#proofAwaitingApply;
      if (waiting === null || waiting.commitIndex > index || waiting.term > term) return;
      if (waiting.moment.atMs > (this.#upToDateAt?.atMs ?? -Infinity)) {
        this.#upToDateAt = waiting.moment;
      }
      this.#proofAwaitingApply = waiting === this.#latest ? null : this.#latest;
    }
  }
}
