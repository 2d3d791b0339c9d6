/**
 * Detects that a typed state machine replays entries of formats 11 to 13 with another result than
 * in its first run. Later formats have the hashes in the log (hash_entries.ts).
 *
 * In those formats, a node records its applied index and its write hash each second and at a clean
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
import { AGENDA_FORMAT, HASH_ENTRY_FORMAT, type Index } from "../../../base/types.ts";
import type { Logger } from "../../../base/logger.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import { WriteHashFile, type WriteHashRecord } from "../../storage/directory/write_hash_file.ts";
import type { RaftStorage } from "../../storage/stores.ts";
import { HashMismatchError, type StateCheck } from "../apply/apply_loop.ts";

type Position = Pick<WriteHashRecord, "index" | "term" | "logTimeMs">;

/** Returns the applied position, or null if the state must not be recorded now. */
type PositionSource = () => Position | null;

interface ReplayCheckOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly gate: Pick<CommandGate, "format" | "writeHash" | "store" | "coverage">;
  readonly storage: Pick<RaftStorage, "directory" | "log" | "snapshots">;
}

export class ReplayCheck implements StateCheck {
  readonly #options: ReplayCheckOptions;
  readonly #file: WriteHashFile;
  /** The record that the node found at startup. */
  #record: WriteHashRecord | null = null;
  #startIndex: Index = 0;
  #dueIndex: Index = 0;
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

  get isEnabled(): boolean {
    const { format } = this.#options.gate;
    return format >= AGENDA_FORMAT && format < HASH_ENTRY_FORMAT;
  }

  /** Reads the record. `startIndex` is the index of the snapshot that the node has restored. */
  async open(startIndex: Index): Promise<void> {
    const { directory, log } = this.#options.storage;
    this.#startIndex = startIndex;
    await this.#enqueue(async () => void (this.#record = await this.#file.read()));
    if (this.#record === null) return;
    const { index } = this.#record;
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
    if (!this.isEnabled || this.#dueIndex > 0) return;
    const hash = this.#options.gate.store.writeHistory!.hashBefore(index + 1);
    const record = this.#record = { index, term, logTimeMs, hash };
    this.#startIndex = this.#options.storage.snapshots.latest?.meta.lastIncludedIndex ?? 0;
    this.#dueIndex = index;
    void this.#enqueue(() => this.#file.write(record));
  }

  /**
   * Call this directly after the entry at `dueIndex` was applied.
   *
   * @throws {HashMismatchError} If the state differs from the record.
   */
  verify({ index, term, logTimeMs }: Position): void {
    const { gate, logger } = this.#options;
    const record = this.#record!;
    const { leaderId } = record;
    const isSameEntry = leaderId !== undefined ||
      (term === record.term && logTimeMs === record.logTimeMs);
    if (isSameEntry && gate.writeHash !== record.hash) {
      if (index > gate.coverage!.acceptedIndex) throw this.#errorFor(record);
      logger.warn("Accepted a replay that differs from the first run", {
        event: "replay_accepted",
        index,
      });
    }
    this.skip();
  }

  /** Ends a pending check, for example because a snapshot from the leader replaces the replay. */
  skip(): void {
    if (this.#dueIndex === 0) return;
    this.#dueIndex = 0;
    this.#onFinished();
  }

  /** Schedules a record. Call it after entries were applied. */
  applied(): void {
    if (!this.isEnabled) return;
    this.#timer ??= this.#options.clock.setTimer(() => {
      this.#timer = null;
      // A slow disk must not build up a queue of writes.
      if (this.#isWriting) this.applied();
      else this.#recordState();
    }, WRITE_HASH_RECORD_MS);
  }

  /** Call this if the state may be wrong. Corrected code must not be compared with that state. */
  erase(): Promise<void> {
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

  #errorFor({ index, hash, leaderId }: WriteHashRecord): HashMismatchError {
    const { gate, storage } = this.#options;
    return new HashMismatchError(hash, {
      firstIndex: this.#startIndex + 1,
      lastIndex: index,
      commandNames: gate.store.writeHistory?.commandsAfter(this.#startIndex) ?? [],
      leaderId,
      // Hash entries may follow the record.
      acceptIndex: storage.log.lastIndex,
    });
  }

  #recordState(): void {
    const position = this.#dueIndex === 0 && this.isEnabled ? this.#source() : null;
    if (position === null) return;
    const { index, term, logTimeMs } = position;
    const record = { index, term, logTimeMs, hash: this.#options.gate.writeHash };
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
