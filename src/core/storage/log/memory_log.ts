/** An in-memory log with simulated durability, for tests and for nodes that need no persistence. */
import { assert } from "../../../base/assert.ts";
import { joinBytes } from "../../../base/bytes.ts";
import type { StorageError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import type { Log, LogRecovery, RecordBatch } from "./log.ts";
import { recordEnd } from "./record.ts";
import { RecoveredEntries } from "./unit_cursor.ts";

/** The options of {@linkcode MemoryLog}. */
interface MemoryLogOptions {
  /** Schedules the completion of a sync. Default: a sync completes in a microtask. */
  readonly clock?: Pick<Clock, "defer">;
  /** If true, a sync completes only when `completeSyncs` is called. */
  readonly holdsSyncs?: boolean;
}

interface DurableEntries {
  firstIndex: Index;
  readonly records: Uint8Array[];
}

/** A log that keeps its entries only in memory. It follows the contract in log.ts. */
export class MemoryLog implements Log {
  /** The state of the log when it was created. */
  readonly recovery: LogRecovery;
  readonly #options: MemoryLogOptions & { readonly clock: Pick<Clock, "defer"> };
  /** The callbacks of pending syncs and truncations, in call order. */
  readonly #syncCallbacks: ((error: Error | null) => void)[] = [];
  #firstIndex: Index;
  readonly #records: Uint8Array[];
  /** The entries that survive a crash. Before `#unsyncedFrom`, they equal `#records`. */
  readonly #durableEntries: DurableEntries;
  #unsyncedFrom: Index;
  #isSyncing = false;
  #failure: StorageError | null = null;
  #nextFailure: StorageError | null = null;
  #isClosed = false;

  /** Creates an empty log. */
  constructor(options?: MemoryLogOptions, durable?: DurableEntries) {
    this.#options = { clock: { defer: (callback) => queueMicrotask(callback) }, ...options };
    this.#durableEntries = durable ?? { firstIndex: 1, records: [] };
    this.#firstIndex = this.#durableEntries.firstIndex;
    this.#records = [...this.#durableEntries.records];
    this.#unsyncedFrom = this.lastIndex + 1;
    this.recovery = recoverEntries(this.#durableEntries);
    assert(this.#firstIndex >= 1, () => `first index ${this.#firstIndex} is below 1`);
  }

  /** The index of the first stored entry. */
  get firstIndex(): Index {
    return this.#firstIndex;
  }

  /** The index of the last appended entry. */
  get lastIndex(): Index {
    return this.#firstIndex + this.#records.length - 1;
  }

  /** Appends records without waiting. */
  append(batch: RecordBatch): void {
    this.#checkUsable();
    const wanted = this.lastIndex + 1;
    assert(
      batch.firstIndex === wanted,
      () => `the batch starts at index ${batch.firstIndex}, expected ${wanted}`,
    );
    for (let offset = 0; offset < batch.bytes.length;) {
      const end = recordEnd(batch.bytes, offset);
      this.#records.push(batch.bytes.subarray(offset, end));
      offset = end;
    }
    assert(
      batch.lastIndex === this.lastIndex,
      () => `the batch ends at index ${batch.lastIndex}, but the log ends at ${this.lastIndex}`,
    );
  }

  /** Calls `done` after all entries appended so far are durable. */
  sync(done: (error: Error | null) => void): void {
    assert(!this.#isClosed, "the log is closed");
    const failure = this.#failure;
    if (failure !== null) {
      this.#options.clock.defer(() => done(failure));
      return;
    }
    this.#queueSyncCallback(done);
  }

  /** Removes the entries after `lastIndexKept`. */
  truncateSuffix(lastIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(
      lastIndexKept >= this.#firstIndex - 1,
      () => `cannot truncate to index ${lastIndexKept}: the log starts at ${this.#firstIndex}`,
    );
    if (lastIndexKept >= this.lastIndex) return Promise.resolve();
    this.#records.length = lastIndexKept - this.#firstIndex + 1;
    this.#unsyncedFrom = Math.min(this.#unsyncedFrom, lastIndexKept + 1);
    return this.#waitForTruncation();
  }

  /** Removes the entries before `firstIndexKept`. */
  truncatePrefix(firstIndexKept: Index): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    assert(!this.#isClosed, "the log is closed");
    if (firstIndexKept <= this.#firstIndex) return Promise.resolve();
    this.#records.splice(0, firstIndexKept - this.#firstIndex);
    this.#firstIndex = firstIndexKept;
    assert(
      this.lastIndex >= firstIndexKept - 1,
      () => `last index ${this.lastIndex} is before the start of the log`,
    );
    return this.#waitForTruncation();
  }

  /** Reads the records in a range of indexes, limited by `bytesMax`. */
  async read(
    range: { readonly firstIndex: Index; readonly lastIndex: Index; readonly bytesMax: number },
  ): Promise<RecordBatch> {
    this.#checkUsable();
    const { firstIndex, bytesMax } = range;
    assert(
      firstIndex >= this.#firstIndex,
      () => `index ${firstIndex} is before the first index ${this.#firstIndex}`,
    );
    assert(
      range.lastIndex <= this.lastIndex,
      () => `index ${range.lastIndex} is after the end of the log`,
    );
    assert(
      firstIndex <= range.lastIndex,
      () => `the range ${firstIndex} to ${range.lastIndex} is empty`,
    );
    const taken: Uint8Array[] = [];
    let bytes = 0;
    for (let index = firstIndex; index <= range.lastIndex; index += 1) {
      const record = this.#records[index - this.#firstIndex]!;
      if (taken.length > 0 && bytes + record.length > bytesMax) break;
      taken.push(record);
      bytes += record.length;
    }
    return { firstIndex, lastIndex: firstIndex + taken.length - 1, bytes: joinBytes(taken) };
  }

  /** Completes all pending syncs and closes the log. */
  async close(): Promise<void> {
    assert(!this.#isClosed, "the log is already closed");
    this.#isClosed = true;
    if (this.#isSyncing && this.#failure === null) this.completeSyncs();
    assert(this.#syncCallbacks.length === 0, "callers are still waiting for a sync");
  }

  /** Completes the pending sync. Use it with the `holdsSyncs` option. */
  completeSyncs(): void {
    if (!this.#isSyncing || this.#failure !== null) return;
    this.#isSyncing = false;
    if (this.#nextFailure !== null) return this.#fail(this.#nextFailure);
    this.#makeDurable();
    // Syncs that these callbacks request belong to the next round.
    for (const done of this.#syncCallbacks.splice(0)) done(null);
  }

  /** Makes the pending or next sync fail. The log is unusable after that. */
  failNextSync(error: StorageError): void {
    assert(this.#failure === null, "the log has already failed");
    assert(this.#nextFailure === null, "the next sync is already set to fail");
    this.#nextFailure = error;
  }

  /** Simulates a crash: closes this log and returns a new log with only the durable entries. */
  crash(): MemoryLog {
    this.#isClosed = true;
    const { firstIndex, records } = this.#durableEntries;
    return new MemoryLog(this.#options, { firstIndex, records: [...records] });
  }

  #checkUsable(): void {
    if (this.#failure !== null) throw this.#failure;
    assert(!this.#isClosed, "the log is closed");
  }

  /** Takes time proportional to the changes since the last sync. */
  #makeDurable(): void {
    const { records } = this.#durableEntries;
    const from = Math.max(this.#unsyncedFrom, this.#firstIndex);
    records.splice(0, this.#firstIndex - this.#durableEntries.firstIndex);
    records.length = Math.min(records.length, from - this.#firstIndex);
    for (const record of this.#records.slice(from - this.#firstIndex)) records.push(record);
    this.#durableEntries.firstIndex = this.#firstIndex;
    this.#unsyncedFrom = this.lastIndex + 1;
    assert(
      records.length === this.#records.length,
      () => `only ${records.length} records are durable`,
    );
  }

  #fail(error: StorageError): void {
    assert(this.#failure === null, "the log has already failed");
    this.#failure = error;
    for (const done of this.#syncCallbacks.splice(0)) done(error);
  }

  #waitForTruncation(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queueSyncCallback((error) => error === null ? resolve() : reject(error));
    });
  }

  #queueSyncCallback(done: (error: Error | null) => void): void {
    this.#syncCallbacks.push(done);
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    if (this.#options.holdsSyncs !== true) this.#options.clock.defer(() => this.completeSyncs());
  }
}

function recoverEntries({ firstIndex, records }: DurableEntries): LogRecovery {
  const entries = new RecoveredEntries(firstIndex);
  for (const record of records) {
    const fault = entries.addRecord(record, 0);
    assert(fault === null, () => fault!);
  }
  return entries.recovery(0);
}
