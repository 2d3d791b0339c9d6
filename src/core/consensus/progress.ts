/**
 * The leader's replication state for one follower (`nextIndex` and `matchIndex` in Figure 2 of the
 * Raft paper), including flow control.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { INFLIGHT_BYTES_MAX, INFLIGHT_MESSAGES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import type { WitnessProgress } from "./witness_progress.ts";

/**
 * How the leader replicates to a follower:
 *
 * - `probe`: the last matching index is unknown. The leader sends one message at a time.
 * - `replicate`: the last matching index is known. The leader pipelines messages, up to the
 *   in-flight limit.
 * - `snapshot`: the follower needs compacted entries. The leader sends the newest snapshot and
 *   heartbeats.
 * - `paused`: the leader sends neither entries nor snapshots. Only a witness can be in this mode.
 */
type ProgressMode = "probe" | "replicate" | "snapshot" | "paused";

/** These keys are stored in checkpoints (checkpoint.ts). */
export interface SavedProgress {
  readonly sendingIsVoid: boolean;
  readonly isAsked: boolean;
  readonly asks: { readonly index: Index; readonly count: number };
  readonly activeBefore: boolean;
  readonly heard: boolean;
  readonly lost: boolean;
  readonly awaitedChecks: number;
  readonly inflights: readonly InflightMessage[];
}

export class Progress {
  /** The follower's log is durable and matches the leader's up to this index. Never decreases. */
  matchIndex: Index = 0;
  /** The leader's latest confirmation round at the time when `matchIndex` last grew. */
  matchRound = 0;
  /** True if the follower has lost entries that it had acknowledged, until it has them again. */
  isRolledBack = false;
  /** Invariant: nextIndex > matchIndex. */
  nextIndex: Index;
  mode: ProgressMode = "probe";
  /** True from a `SendEntries` effect until the driver reports `sent`. */
  sending = false;
  /** True if `nextIndex` was reset while a send was in progress, so that send must be ignored. */
  #isSendObsolete = false;
  /** If true, the next probe waits for a response or a heartbeat. */
  probeInFlight = false;
  /** If true, probes carry no entries until the follower has responded. */
  #probesWithoutEntries = false;
  /** The `prevLogIndex` of the empty probes, and the number of probes without a response. */
  #emptyProbes = { index: 0, count: 0 };
  /**
   * True if the follower has responded since the last quorum check. Initially true, so that a new
   * leader passes its first quorum check.
   */
  recentlyActive = true;
  /** True if the follower responded between the last two quorum checks. */
  #wasActiveLastInterval = false;
  /** True if the follower has responded to this leader, and the connection was not lost since. */
  #hasResponded = false;
  /** True from a connection loss until the follower's next response. */
  #isDisconnected = false;
  /** The number of quorum checks for which the leader still awaits a first response. */
  #firstResponseChecksLeft = 1;
  /** The index of the configuration that removed the follower, or null if it is a member. */
  removalIndex: Index | null = null;
  /** True if the leader has sent the removed follower a commit index that includes its removal. */
  removalNotified = false;
  /** The highest confirmation round that the follower has acknowledged (dissertation §6.4). */
  readSequence = 0;
  /** The duration of the follower's lease promise for that round. 0 means no promise. */
  promiseMs = 0;
  /**
   * The follower's age tokens (confirmation.ts): the latest one received, the one that the current
   * round will prove, and the latest proven one.
   */
  ageToken = 0;
  pendingToken = 0;
  provenToken = 0;
  storageFull = false;
  isApplyBehind = false;
  /** The number of consecutive quorum checks at which the reachable follower had apply lag. */
  applyBehindChecks = 0;
  /** The quorum checks since `matchIndex` last grew at which the server lacked committed entries. */
  stalledChecks = 0;
  commitIndexSent: Index = 0;
  readonly inflights = new Inflights();
  /** Distinguishes this follower from earlier members with the same id. */
  readonly session: number;
  /** True from a `SendSnapshot` effect until the driver reports `snapshotEnded`. */
  snapshotSending = false;
  /** In `snapshot` mode: true if the last transfer failed. The next heartbeat starts a retry. */
  snapshotPaused = false;
  /** Null unless the follower is a witness. */
  readonly witness: WitnessProgress | null;

  /** A new leader passes its last index + 1 as `nextIndex` (Figure 2). */
  constructor(nextIndex: Index, session: number, witness: WitnessProgress | null = null) {
    this.witness = witness;
    this.nextIndex = nextIndex;
    this.session = session;
  }

  get isServer(): boolean {
    return this.witness === null;
  }

  get isIdle(): boolean {
    return this.witness?.isActive === false;
  }

  get takesEntries(): boolean {
    return this.mode === "probe" || this.mode === "replicate";
  }

  get canSendEntries(): boolean {
    if (this.sending || !this.takesEntries) return false;
    if (this.mode === "probe") return !this.#probesWithoutEntries && !this.probeInFlight;
    return !this.inflights.full;
  }

  get isEmptyProbeDue(): boolean {
    return this.mode === "probe" && this.#probesWithoutEntries && !this.probeInFlight;
  }

  /**
   * True if the connected follower has responded within the last one or two election timeouts. A
   * follower that was rolled back is not up, because it cannot help to commit an entry.
   */
  get isUp(): boolean {
    if (this.isRolledBack) return false;
    return this.#hasResponded && (this.recentlyActive || this.#wasActiveLastInterval);
  }

  /**
   * True for one or two election timeouts after an election or a new connection, until the first
   * response.
   */
  get isAwaited(): boolean {
    return !this.#hasResponded && this.#firstResponseChecksLeft > 0;
  }

  /** While a new leader waits for the first response, `isUp` and `isDown` are both false. */
  get isDown(): boolean {
    if (this.isRolledBack) return true;
    return this.#isDisconnected || !(this.recentlyActive || this.#wasActiveLastInterval);
  }

  /** True if the follower is caught up or idle, so an acknowledgement would only prove liveness. */
  isFullyAcknowledged(lastIndex: Index): boolean {
    const lacksNothing = this.mode === "replicate" ? this.matchIndex === lastIndex : this.isIdle;
    return lacksNothing && this.isUp && this.removalIndex === null && !this.storageFull;
  }

  get isOutOfSpace(): boolean {
    return this.storageFull && this.isServer;
  }

  /** True if the server responds, but has stored no missing entry for a whole election timeout. */
  get isStalled(): boolean {
    return this.stalledChecks >= 2;
  }

  responded(): void {
    this.recentlyActive = true;
    this.#hasResponded = true;
    this.#isDisconnected = false;
  }

  /** The follower has two quorum checks to send its first response. */
  connected(): void {
    this.#firstResponseChecksLeft = 2;
  }

  disconnected(): void {
    this.#hasResponded = false;
    this.#isDisconnected = true;
    this.#firstResponseChecksLeft = 0;
    // The follower may have restarted, and tokens are only valid within one process.
    this.ageToken = 0;
    this.pendingToken = 0;
    this.provenToken = 0;
  }

  quorumChecked(commitIndex: Index): void {
    const isBehind = this.isServer && this.isUp && this.matchIndex < commitIndex;
    this.stalledChecks = isBehind ? this.stalledChecks + 1 : 0;
    this.applyBehindChecks = this.isApplyBehind && this.isUp ? this.applyBehindChecks + 1 : 0;
    this.#wasActiveLastInterval = this.recentlyActive;
    this.recentlyActive = false;
    this.#firstResponseChecksLeft = Math.max(0, this.#firstResponseChecksLeft - 1);
  }

  /** A snapshot would hide a rollback, although that follower has also forgotten its votes. */
  get canSendSnapshot(): boolean {
    if (this.isRolledBack) return false;
    return this.mode === "snapshot" && !this.snapshotSending && !this.snapshotPaused;
  }

  /** `baseIndex` is the last compacted index of the leader's log. */
  acknowledgeUpTo(matchIndex: Index, baseIndex: Index): void {
    if (matchIndex >= this.matchIndex) this.isRolledBack = false;
    if (matchIndex > this.matchIndex) this.stalledChecks = 0;
    this.matchIndex = Math.max(this.matchIndex, matchIndex);
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1);
    this.inflights.freeTo(this.matchIndex);
    this.probeInFlight = false;
    if (this.mode === "paused") return;
    if (this.nextIndex <= baseIndex) this.needSnapshot();
    else this.mode = "replicate";
  }

  probeFrom(nextIndex: Index): void {
    assert(
      nextIndex > this.matchIndex,
      () => `next index ${nextIndex} is not above match index ${this.matchIndex}`,
    );
    this.#resetMode("probe", nextIndex);
  }

  /**
   * Checks, without sending entries, whether the follower's log matches up to `index`. A rejection
   * contains a hint, so the leader then sends only the missing entries.
   */
  startEmptyProbe(index: Index): void {
    this.probeFrom(index + 1);
    this.#probesWithoutEntries = true;
  }

  /** After `startEmptyProbe`, a message without entries counts as a probe. */
  onEmptyAppendSent(): void {
    if (this.mode !== "probe" || !this.#probesWithoutEntries) return;
    this.probeInFlight = true;
    this.#emptyProbes = { index: this.nextIndex - 1, count: this.#emptyProbes.count + 1 };
  }

  /** The follower has all entries before `nextIndex`, but they may not be durable yet. */
  replicateFrom(nextIndex: Index): void {
    const { index, count } = this.#emptyProbes;
    this.#resetMode("replicate", nextIndex);
    this.#emptyProbes = { index, count: count - 1 };
  }

  /**
   * Each heartbeat repeats an empty probe, so several identical rejections can arrive. This method
   * counts them, so that the leader resends entries only for the first.
   */
  isRepeatedRejection(index: Index): boolean {
    if (this.#emptyProbes.index !== index || this.#emptyProbes.count <= 0) return false;
    this.#emptyProbes = { index, count: this.#emptyProbes.count - 1 };
    return true;
  }

  /** Stops sending entries until `replicateFrom` or a probe resumes replication. */
  pause(): void {
    assert(!this.isServer, "tried to pause replication to a server");
    if (this.mode !== "paused") this.#resetMode("paused", this.matchIndex + 1);
  }

  /** A witness cannot install a snapshot, so it is paused instead. */
  needSnapshot(): void {
    if (!this.isServer) return this.pause();
    if (this.mode === "snapshot") return;
    this.#resetMode("snapshot", this.matchIndex + 1);
    this.snapshotPaused = false;
  }

  snapshotEnded(): void {
    assert(this.snapshotSending, "no snapshot is being sent");
    this.snapshotSending = false;
    this.snapshotPaused = true;
  }

  /** If `bytes` is 0, nothing was sent. */
  sent(lastIndex: Index, bytes: number): void {
    assert(this.sending, "nothing is being sent");
    this.sending = false;
    if (this.#isSendObsolete) {
      // The message must not count as a probe, or advance `nextIndex` past unsent entries.
      this.#isSendObsolete = false;
    } else if (bytes === 0) {
      // Retry at the next heartbeat, because an immediate retry would loop forever.
      this.probeFrom(this.nextIndex);
      this.probeInFlight = true;
    } else if (this.mode === "probe") {
      this.probeInFlight = true;
    } else if (lastIndex >= this.nextIndex) {
      this.nextIndex = lastIndex + 1;
      this.inflights.add(lastIndex, bytes);
    }
  }

  save(): SavedProgress {
    return {
      sendingIsVoid: this.#isSendObsolete,
      isAsked: this.#probesWithoutEntries,
      asks: this.#emptyProbes,
      activeBefore: this.#wasActiveLastInterval,
      heard: this.#hasResponded,
      lost: this.#isDisconnected,
      awaitedChecks: this.#firstResponseChecksLeft,
      inflights: this.inflights.messages,
    };
  }

  load(saved: SavedProgress): void {
    this.#isSendObsolete = saved.sendingIsVoid;
    this.#probesWithoutEntries = saved.isAsked;
    this.#emptyProbes = saved.asks;
    this.#wasActiveLastInterval = saved.activeBefore;
    this.#hasResponded = saved.heard;
    this.#isDisconnected = saved.lost;
    this.#firstResponseChecksLeft = saved.awaitedChecks;
    for (const { lastIndex, bytes } of saved.inflights) this.inflights.add(lastIndex, bytes);
  }

  #resetMode(mode: ProgressMode, nextIndex: Index): void {
    this.mode = mode;
    this.nextIndex = nextIndex;
    this.probeInFlight = false;
    this.#probesWithoutEntries = false;
    this.#emptyProbes = { index: 0, count: 0 };
    this.#isSendObsolete = this.sending;
    this.inflights.reset();
  }
}

interface InflightMessage {
  readonly lastIndex: Index;
  readonly bytes: number;
}

/**
 * The unacknowledged messages with entries. Their number and size are limited, so that a slow
 * follower is not flooded.
 */
export class Inflights {
  /** Sorted by `lastIndex`. The messages before `#head` are already acknowledged. */
  #messages: InflightMessage[] = [];
  #head = 0;
  #bytes = 0;

  get count(): number {
    return this.#messages.length - this.#head;
  }

  get messages(): InflightMessage[] {
    return this.#messages.slice(this.#head);
  }

  get full(): boolean {
    return this.count >= INFLIGHT_MESSAGES_MAX || this.#bytes >= INFLIGHT_BYTES_MAX;
  }

  add(lastIndex: Index, bytes: number): void {
    assert(!this.full, "window is full: {} messages, {} bytes", this.count, this.#bytes);
    const last = this.#messages[this.#messages.length - 1];
    assert(
      last === undefined || lastIndex > last.lastIndex,
      "index {} is not after the last index in flight",
      lastIndex,
    );
    this.#messages.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  freeTo(matchIndex: Index): void {
    while (this.count > 0 && this.#messages[this.#head]!.lastIndex <= matchIndex) {
      this.#bytes -= this.#messages[this.#head]!.bytes;
      this.#head += 1;
    }
    if (this.count === 0) this.reset();
    else if (this.#head > INFLIGHT_MESSAGES_MAX) {
      this.#messages = this.#messages.slice(this.#head);
      this.#head = 0;
    }
    assert(this.#bytes >= 0, "the number of bytes in flight is negative: {}", this.#bytes);
  }

  reset(): void {
    this.#messages = [];
    this.#head = 0;
    this.#bytes = 0;
  }
}
