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

/** The private fields of a {@linkcode Progress} in a checkpoint (checkpoint.ts). */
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

/** The leader's view of one follower. */
export class Progress {
  /** The follower's log is durable and matches the leader's up to this index. Never decreases. */
  matchIndex: Index = 0;
  /** The index of the next entry to send. Invariant: nextIndex > matchIndex. */
  nextIndex: Index;
  mode: ProgressMode = "probe";
  /** True from a `SendEntries` effect until the driver reports `sent`. */
  sending = false;
  /** True if `nextIndex` was reset while a send was in progress, so that send must be ignored. */
  #isSendObsolete = false;
  /**
   * In `probe` mode: true if a probe was sent. The next probe waits for a response or a heartbeat.
   */
  probeInFlight = false;
  /** In `probe` mode: true if probes must carry no entries until the follower has responded. */
  #probesWithoutEntries = false;
  /** The `prevLogIndex` of the empty probes, and the number of probes without a response. */
  #emptyProbes = { index: 0, count: 0 };
  /**
   * True if the follower has responded since the last quorum check. Initially true, so that a new
   * leader passes its first quorum check.
   */
  recentlyActive = true;
  /** True if the follower responded between the last two quorum checks. */
  #activeBefore = false;
  /** True if the follower has responded to this leader, and the connection was not lost since. */
  #hasResponded = false;
  /** True from a connection loss until the follower's next response. */
  #isDisconnected = false;
  /**
   * The number of quorum checks for which the leader still waits for the follower's first response.
   */
  #awaitedChecks = 1;
  /**
   * The index of the configuration that removed the follower, or null if it is still a member. The
   * leader keeps replicating until the follower learns of its removal.
   */
  removalIndex: Index | null = null;
  /** True if the leader has sent the removed follower a commit index that includes its removal. */
  removalNotified = false;
  /** The highest confirmation round that the follower has acknowledged (dissertation §6.4). */
  readSequence = 0;
  /**
   * The duration of the follower's lease promise for that round, in milliseconds. 0 means no
   * promise.
   */
  promiseMs = 0;
  /**
   * The follower's age tokens (confirmation.ts): the latest one received, the one that the current
   * round will prove, and the latest proven one.
   */
  ageToken = 0;
  pendingToken = 0;
  provenToken = 0;
  /** True if the follower's latest response reported a full disk. */
  storageFull = false;
  /** True if the follower's latest acknowledgement reported that its state machine lags. */
  isApplyBehind = false;
  /**
   * The number of consecutive quorum checks at which the follower was reachable and had apply lag.
   */
  applyBehindChecks = 0;
  /** The highest commit index that was sent to the follower. */
  commitIndexSent: Index = 0;
  readonly inflights = new Inflights();
  /**
   * The replication session, which distinguishes this follower from earlier members with the same
   * id. Responses must echo it.
   */
  readonly session: number;
  /** True from a `SendSnapshot` effect until the driver reports `snapshotEnded`. */
  snapshotSending = false;
  /** In `snapshot` mode: true if the last transfer failed. The next heartbeat starts a retry. */
  snapshotPaused = false;
  /** Additional state if the follower is a witness, otherwise null. */
  readonly witness: WitnessProgress | null;

  /** A new leader passes its last index + 1 as `nextIndex` (Figure 2). */
  constructor(nextIndex: Index, session: number, witness: WitnessProgress | null = null) {
    this.witness = witness;
    this.nextIndex = nextIndex;
    this.session = session;
  }

  /** True if the follower has a state machine, which means that it is not a witness. */
  get isServer(): boolean {
    return this.witness === null;
  }

  /** True if the follower is an idle witness, which needs no entries. */
  get isIdle(): boolean {
    return this.witness?.isActive === false;
  }

  /** True if the leader replicates log entries to the follower in the current mode. */
  get takesEntries(): boolean {
    return this.mode === "probe" || this.mode === "replicate";
  }

  /** True if the leader may send entries to the follower now. */
  get ready(): boolean {
    if (this.sending || !this.takesEntries) return false;
    if (this.mode === "probe") return !this.#probesWithoutEntries && !this.probeInFlight;
    return !this.inflights.full;
  }

  /** True if the leader should now send a probe without entries. */
  get isEmptyProbeDue(): boolean {
    return this.mode === "probe" && this.#probesWithoutEntries && !this.probeInFlight;
  }

  /**
   * True if the follower has responded within the last one or two election timeouts, and the
   * connection was not lost since.
   */
  get isUp(): boolean {
    return this.#hasResponded && (this.recentlyActive || this.#activeBefore);
  }

  /**
   * True if the leader is still waiting for the first response after an election or a new
   * connection. After one or two election timeouts, the follower counts as unreachable instead.
   */
  get isAwaited(): boolean {
    return !this.#hasResponded && this.#awaitedChecks > 0;
  }

  /**
   * True if the follower is known to be unreachable. While a new leader waits for the first
   * response, `isUp` and `isDown` are both false.
   */
  get isDown(): boolean {
    return this.#isDisconnected || !(this.recentlyActive || this.#activeBefore);
  }

  /**
   * True if the follower is caught up to `lastIndex` or idle, so an acknowledgement would only
   * prove liveness. False if the follower is being removed or its disk is full.
   */
  isFullyAcknowledged(lastIndex: Index): boolean {
    const lacksNothing = this.mode === "replicate" ? this.matchIndex === lastIndex : this.isIdle;
    return lacksNothing && this.isUp && this.removalIndex === null && !this.storageFull;
  }

  /** True if the follower is a server that cannot store more entries. */
  get isOutOfSpace(): boolean {
    return this.storageFull && this.isServer;
  }

  /** Records that a response arrived from the follower. */
  responded(): void {
    this.recentlyActive = true;
    this.#hasResponded = true;
    this.#isDisconnected = false;
  }

  /** Records a new connection. The follower has two quorum checks to send its first response. */
  connected(): void {
    this.#awaitedChecks = 2;
  }

  /** Records a lost connection. The follower counts as unreachable until its next response. */
  disconnected(): void {
    this.#hasResponded = false;
    this.#isDisconnected = true;
    this.#awaitedChecks = 0;
    // The follower may have restarted, and tokens are only valid within one process.
    this.ageToken = 0;
    this.pendingToken = 0;
    this.provenToken = 0;
  }

  /** Starts a new activity period. Called at each quorum check. */
  quorumChecked(): void {
    this.applyBehindChecks = this.isApplyBehind && this.isUp ? this.applyBehindChecks + 1 : 0;
    this.#activeBefore = this.recentlyActive;
    this.recentlyActive = false;
    this.#awaitedChecks = Math.max(0, this.#awaitedChecks - 1);
  }

  /** True if the leader should start a snapshot transfer now. */
  get snapshotReady(): boolean {
    return this.mode === "snapshot" && !this.snapshotSending && !this.snapshotPaused;
  }

  /**
   * Records that the follower acknowledged all entries up to `matchIndex`. `baseIndex` is the last
   * compacted index of the leader's log.
   */
  accept(matchIndex: Index, baseIndex: Index): void {
    this.matchIndex = Math.max(this.matchIndex, matchIndex);
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1);
    this.inflights.freeTo(this.matchIndex);
    this.probeInFlight = false;
    if (this.mode === "paused") return;
    if (this.nextIndex <= baseIndex) this.needSnapshot();
    else this.mode = "replicate";
  }

  /** Switches to `probe` mode to search for the last matching entry, starting at `nextIndex`. */
  probeFrom(nextIndex: Index): void {
    assert(
      nextIndex > this.matchIndex,
      () => `next ${nextIndex} is not above match ${this.matchIndex}`,
    );
    this.#resetMode("probe", nextIndex);
  }

  /**
   * Switches to `probe` mode and checks, without sending entries, whether the follower's log
   * matches up to `index`. A rejection contains a hint, so the leader then sends only the missing
   * entries.
   */
  probeEmpty(index: Index): void {
    this.probeFrom(index + 1);
    this.#probesWithoutEntries = true;
  }

  /** Records that a message without entries was sent. After `probeEmpty`, it counts as a probe. */
  sentEmpty(): void {
    if (this.mode !== "probe" || !this.#probesWithoutEntries) return;
    this.probeInFlight = true;
    this.#emptyProbes = { index: this.nextIndex - 1, count: this.#emptyProbes.count + 1 };
  }

  /**
   * Switches to `replicate` mode. The follower has all entries before `nextIndex`, but they may not
   * be durable yet.
   */
  replicateFrom(nextIndex: Index): void {
    const { index, count } = this.#emptyProbes;
    this.#resetMode("replicate", nextIndex);
    this.#emptyProbes = { index, count: count - 1 };
  }

  /**
   * Returns true if a rejection at `index` is a duplicate, and counts it as received.
   *
   * Each heartbeat repeats an empty probe, so several identical rejections can arrive. The leader
   * resends entries only for the first rejection.
   */
  isRepeatedRejection(index: Index): boolean {
    if (this.#emptyProbes.index !== index || this.#emptyProbes.count <= 0) return false;
    this.#emptyProbes = { index, count: this.#emptyProbes.count - 1 };
    return true;
  }

  /** Stops sending entries until `replicateFrom` or a probe resumes replication. */
  pause(): void {
    assert(!this.isServer, "a server is never paused");
    if (this.mode !== "paused") this.#resetMode("paused", this.matchIndex + 1);
  }

  /**
   * Switches to `snapshot` mode because the follower needs compacted entries. A witness cannot
   * install a snapshot, so it is paused instead.
   */
  needSnapshot(): void {
    if (!this.isServer) return this.pause();
    if (this.mode === "snapshot") return;
    this.#resetMode("snapshot", this.matchIndex + 1);
    this.snapshotPaused = false;
  }

  /** Records that a snapshot transfer ended, successfully or not. */
  snapshotEnded(): void {
    assert(this.snapshotSending, "no snapshot is being sent");
    this.snapshotSending = false;
    this.snapshotPaused = true;
  }

  /**
   * Records that the driver sent the entries up to `lastIndex`. If `bytes` is 0, nothing was sent.
   */
  sent(lastIndex: Index, bytes: number): void {
    assert(this.sending, "nothing is being sent");
    this.sending = false;
    if (this.#isSendObsolete) {
      // `nextIndex` was reset during this send. Do not count the message as a probe, and do not
      // advance `nextIndex` past entries that were never sent.
      this.#isSendObsolete = false;
    } else if (bytes === 0) {
      // Nothing could be sent. Retry at the next heartbeat, because an immediate retry would loop
      // forever.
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
      activeBefore: this.#activeBefore,
      heard: this.#hasResponded,
      lost: this.#isDisconnected,
      awaitedChecks: this.#awaitedChecks,
      inflights: this.inflights.messages,
    };
  }

  load(saved: SavedProgress): void {
    this.#isSendObsolete = saved.sendingIsVoid;
    this.#probesWithoutEntries = saved.isAsked;
    this.#emptyProbes = saved.asks;
    this.#activeBefore = saved.activeBefore;
    this.#hasResponded = saved.heard;
    this.#isDisconnected = saved.lost;
    this.#awaitedChecks = saved.awaitedChecks;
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
 * The AppendEntries messages with entries that a follower has not acknowledged yet. The window
 * limits both the number of messages and their bytes, so that a slow follower is not flooded.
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

  /** True if the window has reached its message limit or byte limit. */
  get full(): boolean {
    return this.count >= INFLIGHT_MESSAGES_MAX || this.#bytes >= INFLIGHT_BYTES_MAX;
  }

  add(lastIndex: Index, bytes: number): void {
    assert(!this.full, "window is full: {} messages, {} bytes", this.count, this.#bytes);
    const last = this.#messages[this.#messages.length - 1];
    assert(last === undefined || lastIndex > last.lastIndex, "{} does not ascend", lastIndex);
    this.#messages.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Frees every message whose entries are all at or below `matchIndex`. */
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
    assert(this.#bytes >= 0, "bytes in flight are {}", this.#bytes);
  }

  /** Empties the window. Also used if the messages in flight may have been lost. */
  reset(): void {
    this.#messages = [];
    this.#head = 0;
    this.#bytes = 0;
  }
}
