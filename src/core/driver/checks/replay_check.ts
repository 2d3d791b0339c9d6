/**
 * Detects that a typed state machine replays its log with another result than in its first run.
 * The comparison between nodes cannot detect this if all nodes restart with the same changed code.
 *
 * From format 11 on, a node records its applied index and its write hash each second and at a clean
 * stop. After a restart, the apply loop calls `verify` at the recorded index. If the hash differs,
 * the node is stuck, and keeps the record for its next start.
 *
 * Until that check, the node takes no snapshot, and sends and records no hash. Reads, timers and
 * effects need no guard. They wait for an entry of the current leader's term and for that leader's
 * commit index, and the recorded entry was committed before the restart.
 *
 * @module
 */
import { WRITE_HASH_RECORD_MS } from "../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import { AGENDA_FORMAT, type Index, type NodeId } from "../../../base/types.ts";
import type { Logger } from "../../observability/logger.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import {
  leaderDiffersReason,
  replayDiffersReason,
} from "../../state_machine/state_machine_advice.ts";
import { WriteHashFile, type WriteHashRecord } from "../../storage/directory/write_hash_file.ts";
import type { RaftStorage } from "../../storage/stores.ts";
import type { LedRange } from "../../wire/messages/peer_codec.ts";
import { type StateCheck, StateCheckError } from "../apply/apply_loop.ts";

type Position = Pick<WriteHashRecord, "index" | "term" | "logTimeMs">;

/** Returns the applied position, or null if the state must not be recorded now. */
type PositionSource = () => Position | null;

interface ReplayCheckOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly gate: Pick<CommandGate, "format" | "stateHash" | "store">;
  readonly storage: Pick<RaftStorage, "directory" | "log" | "snapshots">;
  /** The recorded index at which the operator accepts a different result. */
  readonly acceptedIndex: Index | undefined;
}

/** The replay up to the entry at `index` has another result than the first run. */
export class ReplayError extends StateCheckError {
  recordedHash = 0;
  /** The leader that had `recordedHash`. Undefined if the hash is from this node's first run. */
  leaderId: NodeId | undefined;
}

export class ReplayCheck implements StateCheck {
  readonly #options: ReplayCheckOptions;
  readonly #file: WriteHashFile;
  /** The record that the node found at startup. */
  #record: WriteHashRecord | null = null;
  #startIndex: Index = 0;
  #dueIndex: Index = 0;
  #hasFailed = false;
  #ledRanges: readonly LedRange[] = [];
  #source: PositionSource = () => null;
  #onFinished: () => void = () => {};
  #timer: TimerHandle | null = null;
  #fileWork: Promise<void> = Promise.resolve();
  #isWriting = false;
  #hasWarned = false;

  constructor(options: ReplayCheckOptions) {
    this.#options = options;
    this.#file = new WriteHashFile(options.storage.directory);
  }

  /** The index at which the apply loop must call `verify`, or 0 if no check is pending. */
  get dueIndex(): Index {
    return this.#dueIndex;
  }

  /** True while the apply loop is stopped at `dueIndex`, because `verify` has thrown. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Stored with each record (leader_records.ts). Emptied if the node abandons that history. */
  get ledRanges(): readonly LedRange[] {
    return this.#ledRanges;
  }

  setLedRanges(ranges: readonly LedRange[]): void {
    this.#ledRanges = ranges;
  }

  get isEnabled(): boolean {
    return this.#options.gate.format >= AGENDA_FORMAT;
  }

  get isAccepting(): boolean {
    return this.#options.acceptedIndex !== undefined;
  }

  /** Reads the record. `startIndex` is the index of the snapshot that the node has restored. */
  async open(startIndex: Index): Promise<void> {
    const { directory, log } = this.#options.storage;
    this.#startIndex = startIndex;
    await this.#enqueue(async () => void (this.#record = await this.#file.read()));
    if (this.#record === null) return;
    const { index, led = [] } = this.#record;
    this.#ledRanges = led;
    // The node may have crashed before it erased the record, or a repair may have cut the log.
    if (directory.identity.deviatesSince > 0 || index > log.lastIndex) await this.erase();
    else if (index > startIndex) this.#dueIndex = index;
  }

  /** The node records nothing before this call. */
  start(source: PositionSource): void {
    this.#source = source;
  }

  /** Resolves when the pending check ends, unless it has failed. Supports only one caller. */
  whenFinished(): Promise<void> {
    return new Promise((resolve) => this.#onFinished = resolve);
  }

  /** Call this before a running node replays its log up to this position. */
  beforeRebuild({ index, term, logTimeMs }: Position): void {
    const hash = this.#options.gate.store.writeHistory?.hashAt(index);
    if (hash === undefined || this.#dueIndex > 0) return;
    const record = this.#record = { index, term, logTimeMs, hash, ...this.#ledField };
    this.#startIndex = this.#options.storage.snapshots.latest?.meta.lastIncludedIndex ?? 0;
    this.#dueIndex = index;
    void this.#enqueue(() => this.#file.write(record));
  }

  /**
   * Call this directly after the entry at `dueIndex` was applied.
   *
   * @throws {ReplayError} If the state differs from the record.
   */
  verify({ index, term, logTimeMs }: Position): void {
    const { acceptedIndex, gate, logger } = this.#options;
    const record = this.#record!;
    const { leaderId } = record;
    const isSameEntry = leaderId !== undefined ||
      (term === record.term && logTimeMs === record.logTimeMs);
    if (!isSameEntry) this.#ledRanges = [];
    if (isSameEntry && gate.stateHash().machine?.value !== record.hash) {
      if (index !== acceptedIndex) {
        this.#hasFailed = true;
        throw this.#errorFor(record);
      }
      this.#ledRanges = [];
      logger.warn("Accepted a replay that differs from the first run", {
        event: "replay_accepted",
        index,
      });
    }
    this.skip();
  }

  /** Replaces the record with a leader's. Returns the error with which this node is now stuck. */
  adopt(leaderId: NodeId, { lastIndex: index, lastHash: hash }: LedRange): ReplayError {
    const record = { index, term: 0, logTimeMs: 0, hash, leaderId };
    this.#dueIndex = index;
    this.#ledRanges = [];
    void this.#enqueue(() => this.#file.write(record));
    return this.#errorFor(record);
  }

  /** Ends a pending check, for example because a snapshot from the leader replaces the replay. */
  skip(): void {
    if (this.#dueIndex === 0) return;
    this.#dueIndex = 0;
    this.#hasFailed = false;
    this.#onFinished();
  }

  /** Schedules a record. Call it after entries were applied. */
  applied(): void {
    this.#timer ??= this.#options.clock.setTimer(() => {
      this.#timer = null;
      // A slow disk must not build up a queue of writes.
      if (this.#isWriting) this.applied();
      else this.#recordState();
    }, WRITE_HASH_RECORD_MS);
  }

  /** Call this if the state may be wrong. Corrected code must not be compared with that state. */
  erase(): Promise<void> {
    this.#ledRanges = [];
    return this.#enqueue(() => this.#file.erase());
  }

  /** Records the state for the last time, unless the node has failed. */
  stop(failure: Error | null): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    if (failure === null) this.#recordState();
    this.#source = () => null;
  }

  /** Resolves after all writes have ended. Never rejects. */
  get settled(): Promise<void> {
    return this.#fileWork;
  }

  #errorFor({ index, hash, leaderId }: WriteHashRecord): ReplayError {
    const names = this.#options.gate.store.writeHistory?.commandsAfter(this.#startIndex) ?? [];
    const reason = leaderId === undefined
      ? replayDiffersReason(this.#startIndex + 1, index, names)
      : leaderDiffersReason(index, leaderId);
    return Object.assign(new ReplayError(index, reason), { recordedHash: hash, leaderId });
  }

  get #ledField(): Pick<WriteHashRecord, "led"> {
    return this.#ledRanges.length === 0 ? {} : { led: this.#ledRanges };
  }

  #recordState(): void {
    const position = this.#dueIndex === 0 && this.isEnabled ? this.#source() : null;
    if (position === null) return;
    const { index, term, logTimeMs } = position;
    const hash = this.#options.gate.stateHash().machine!.value;
    const record = { index, term, logTimeMs, hash, ...this.#ledField };
    this.#isWriting = true;
    void this.#enqueue(() => this.#file.write(record).finally(() => this.#isWriting = false));
  }

  /** A failure does not stop the node. An older record is still true, and only covers less. */
  #enqueue(work: () => Promise<void>): Promise<void> {
    return this.#fileWork = this.#fileWork.then(work).catch((error) => {
      if (this.#hasWarned) return;
      this.#hasWarned = true;
      this.#options.logger.warn(
        "Cannot use the file write_hash, so the node may not detect changed code after a restart",
        { event: "write_hash_failed", reason: String(error) },
      );
    });
  }
}
