/**
 * The progress of one follower as its leader knows it (Figure 2 of the paper: nextIndex and
 * matchIndex), and the flow control of what is sent to it.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { INFLIGHT_BYTES_MAX, INFLIGHT_MESSAGES_MAX } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import type { WitnessProgress } from "./witness_progress.ts";

/**
 * `probe`: where the logs agree is not known; one message at a time. `replicate`: known; messages
 * are sent without waiting for answers, as far as the window allows. `snapshot`: the follower needs
 * entries that were compacted; it gets the newest snapshot, and heartbeats. `paused`: the follower gets
 * neither entries nor snapshots; never the mode of a server.
 */
type ProgressMode = "probe" | "replicate" | "snapshot" | "paused";

/** What a {@linkcode Progress} keeps to itself: see checkpoint.ts. */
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
  /** The follower's log is durable and equal to the leader's up to here. Only grows. */
  matchIndex: Index = 0;
  /** The next entry to send. Invariant: nextIndex > matchIndex. */
  nextIndex: Index;
  mode: ProgressMode = "probe";
  /** A send effect was given and its `sent` has not come back. */
  sending = false;
  /** The send under way starts where the follower no longer is thought to be. */
  #isSendObsolete = false;
  /** In `probe`: a message is unanswered, so wait for the answer or the next heartbeat. */
  probeInFlight = false;
  /** In `probe`: it is asked where it stands, and sent no entries before it has answered. */
  #probesWithoutEntries = false;
  /** How many messages have asked that, without an answer, and up to which index. */
  #emptyProbes = { index: 0, count: 0 };
  /** Whether it answered since the last quorum check; a new leader has patience until the first. */
  recentlyActive = true;
  /** Whether it answered between the last two quorum checks. */
  #activeBefore = false;
  /** It answered this leader since its connection was last lost. */
  #hasResponded = false;
  /** Its connection was lost, and it has not answered since. */
  #isDisconnected = false;
  /** Quorum checks until which it may still answer a leader that has not heard it yet. */
  #awaitedChecks = 1;
  /** The configuration that removed it; null for a member. It is kept until it knows. */
  removalIndex: Index | null = null;
  /** A leaver was told that its removal is committed. */
  removalNotified = false;
  /** The largest confirmation round that it answered (dissertation §6.4). */
  readSequence = 0;
  /** What it promised with that round, in milliseconds; 0 for nothing. */
  promiseMs = 0;
  /** The latest token that it sent, the one to be proven by the round under way, the proven one. */
  ageToken = 0;
  pendingToken = 0;
  provenToken = 0;
  /** Its latest answer said that its disk is full. */
  storageFull = false;
  /** Its latest acknowledgement reported that its state machine is behind. */
  isApplyBehind = false;
  /** For how many consecutive quorum checks that has been so while it was up. */
  applyBehindChecks = 0;
  /** The largest commit index that it was told. */
  commitIndexSent: Index = 0;
  readonly inflights = new Inflights();
  /** Tells this membership of the follower from earlier ones; its answers repeat it. */
  readonly session: number;
  /** A snapshot effect was given and its `snapshotEnded` has not come back. */
  snapshotSending = false;
  /** In `snapshot`: the last attempt came to nothing; the next heartbeat starts another. */
  snapshotPaused = false;
  /** Null for a server. */
  readonly witness: WitnessProgress | null;

  /** Creates the view of a new leader, which starts at its own end (Figure 2). */
  constructor(nextIndex: Index, session: number, witness: WitnessProgress | null = null) {
    this.witness = witness;
    this.nextIndex = nextIndex;
    this.session = session;
  }

  /** True if the follower has a state machine. */
  get isServer(): boolean {
    return this.witness === null;
  }

  /** True if the follower currently needs no entries. A server is never idle. */
  get isIdle(): boolean {
    return this.witness?.isActive === false;
  }

  /** True if the follower is brought up to date by log entries. */
  get takesEntries(): boolean {
    return this.mode === "probe" || this.mode === "replicate";
  }

  /** Whether entries may be sent now. */
  get ready(): boolean {
    if (this.sending || !this.takesEntries) return false;
    if (this.mode === "probe") return !this.#probesWithoutEntries && !this.probeInFlight;
    return !this.inflights.full;
  }

  /** Whether it is to be asked now where it stands, by a message without entries. */
  get isEmptyProbeDue(): boolean {
    return this.mode === "probe" && this.#probesWithoutEntries && !this.probeInFlight;
  }

  /** Whether it is taken to be there: it has answered within the last election timeout or two. */
  get isUp(): boolean {
    return this.#hasResponded && (this.recentlyActive || this.#activeBefore);
  }

  /**
   * Whether it was asked and nothing is known of it yet: by a leader that was elected just now, or
   * over a connection that is new. For an election timeout or two at most; then it is not there.
   */
  get isAwaited(): boolean {
    return !this.#hasResponded && this.#awaitedChecks > 0;
  }

  /** Whether it is known to be gone; of one that a new leader has not heard nothing is known. */
  get isDown(): boolean {
    return this.#isDisconnected || !(this.recentlyActive || this.#activeBefore);
  }

  /**
   * Whether all that an acceptance would tell is that it is there: it acknowledged everything up to
   * `lastIndex` or is idle, and neither leaves nor lacks room.
   */
  isFullyAcknowledged(lastIndex: Index): boolean {
    const lacksNothing = this.mode === "replicate" ? this.matchIndex === lastIndex : this.isIdle;
    return lacksNothing && this.isUp && this.removalIndex === null && !this.storageFull;
  }

  /** True if the follower is a server that cannot store more entries. */
  get isOutOfSpace(): boolean {
    return this.storageFull && this.isServer;
  }

  /** Notes that it answered. */
  responded(): void {
    this.recentlyActive = true;
    this.#hasResponded = true;
    this.#isDisconnected = false;
  }

  /** Notes that a connection stands, on which it is asked where it stands. */
  connected(): void {
    this.#awaitedChecks = 2;
  }

  /** Notes that its connection was lost: whether it is there shows with its next answer. */
  disconnected(): void {
    this.#hasResponded = false;
    this.#isDisconnected = true;
    this.#awaitedChecks = 0;
    // Who connects again may be another process, whose tokens mean something else.
    this.ageToken = 0;
    this.pendingToken = 0;
    this.provenToken = 0;
  }

  /** A quorum check was made. */
  quorumChecked(): void {
    this.applyBehindChecks = this.isApplyBehind && this.isUp ? this.applyBehindChecks + 1 : 0;
    this.#activeBefore = this.recentlyActive;
    this.recentlyActive = false;
    this.#awaitedChecks = Math.max(0, this.#awaitedChecks - 1);
  }

  /** Whether a snapshot is to be sent now. */
  get snapshotReady(): boolean {
    return this.mode === "snapshot" && !this.snapshotSending && !this.snapshotPaused;
  }

  /**
   * Notes that the follower acknowledged everything up to `matchIndex`; `baseIndex` is the last
   * entry that is compacted.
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

  /** Goes back to find where the logs agree, from `nextIndex` on. */
  probeFrom(nextIndex: Index): void {
    assert(
      nextIndex > this.matchIndex,
      () => `next ${nextIndex} is not above match ${this.matchIndex}`,
    );
    this.#resetMode("probe", nextIndex);
  }

  /**
   * Asks, without entries, whether the follower's log agrees up to `index`. Where it does not, the
   * answer says where it may: so it is sent what it lacks, however little is known of it.
   */
  probeEmpty(index: Index): void {
    this.probeFrom(index + 1);
    this.#probesWithoutEntries = true;
  }

  /** Notes that a message without entries was sent; while it is asked, that is a question. */
  sentEmpty(): void {
    if (this.mode !== "probe" || !this.#probesWithoutEntries) return;
    this.probeInFlight = true;
    this.#emptyProbes = { index: this.nextIndex - 1, count: this.#emptyProbes.count + 1 };
  }

  /** The follower has what comes before `nextIndex`, durable or not, and lacks the rest. */
  replicateFrom(nextIndex: Index): void {
    const { index, count } = this.#emptyProbes;
    this.#resetMode("replicate", nextIndex);
    this.#emptyProbes = { index, count: count - 1 };
  }

  /**
   * Takes a refusal of what comes behind `index`. Heartbeats repeat a question; what was sent since
   * the first answer is under way, and need not be sent again for the others.
   *
   * @returns Whether it is such an answer.
   */
  isRepeatedRejection(index: Index): boolean {
    if (this.#emptyProbes.index !== index || this.#emptyProbes.count <= 0) return false;
    this.#emptyProbes = { index, count: this.#emptyProbes.count - 1 };
    return true;
  }

  /** Stops sending entries until `replicateFrom` or a probe resumes it. */
  pause(): void {
    assert(!this.isServer, "a server is never paused");
    if (this.mode !== "paused") this.#resetMode("paused", this.matchIndex + 1);
  }

  /** The follower needs entries that were compacted. Only a server can install a snapshot. */
  needSnapshot(): void {
    if (!this.isServer) return this.pause();
    if (this.mode === "snapshot") return;
    this.#resetMode("snapshot", this.matchIndex + 1);
    this.snapshotPaused = false;
  }

  /** Notes that an attempt to send a snapshot ended, whether or not it was installed. */
  snapshotEnded(): void {
    assert(this.snapshotSending, "no snapshot is being sent");
    this.snapshotSending = false;
    this.snapshotPaused = true;
  }

  /**
   * Notes that a message with entries up to `lastIndex` was sent, or with 0 bytes that none was.
   */
  sent(lastIndex: Index, bytes: number): void {
    assert(this.sending, "nothing is being sent");
    this.sending = false;
    if (this.#isSendObsolete) {
      // Its answer says nothing about the probe that is due now, and what it skipped was not sent.
      this.#isSendObsolete = false;
    } else if (bytes === 0) {
      // Nothing could be sent. Asking again at once would never end; a heartbeat asks again.
      this.probeFrom(this.nextIndex);
      this.probeInFlight = true;
    } else if (this.mode === "probe") {
      this.probeInFlight = true;
    } else if (lastIndex >= this.nextIndex) {
      this.nextIndex = lastIndex + 1;
      this.inflights.add(lastIndex, bytes);
    }
  }

  /** For a checkpoint. */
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

  /** Goes on from a checkpoint. */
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
 * The AppendEntries messages with entries that a follower has not acknowledged: a window, bounded
 * in messages and in bytes, so that a slow follower is not flooded.
 */
export class Inflights {
  /** Ascending by lastIndex; those before #head are acknowledged. */
  #messages: InflightMessage[] = [];
  #head = 0;
  #bytes = 0;

  /** How many messages are unacknowledged. */
  get count(): number {
    return this.#messages.length - this.#head;
  }

  /** Those messages. */
  get messages(): InflightMessage[] {
    return this.#messages.slice(this.#head);
  }

  /** Whether nothing more may be sent. */
  get full(): boolean {
    return this.count >= INFLIGHT_MESSAGES_MAX || this.#bytes >= INFLIGHT_BYTES_MAX;
  }

  /** Notes a message that was sent. */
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

  /** Forgets everything: what was sent may be lost. */
  reset(): void {
    this.#messages = [];
    this.#head = 0;
    this.#bytes = 0;
  }
}
