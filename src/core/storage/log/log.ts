/**
 * The storage interface for the replicated log. An application can provide its own implementation.
 *
 * # Contract
 *
 * A log contains the entries `firstIndex … lastIndex` without gaps. It stores them as records
 * (record.ts), so no method encodes or decodes an entry.
 *
 * `append` never waits. `sync` reports when everything appended before the call is durable. Only
 * one fsync runs at a time, and the next one covers all entries appended in the meantime (group
 * commit). Synced entries are never lost or changed, except by `truncateSuffix` and
 * `truncatePrefix`.
 *
 * The only caller is one node's driver loop. Calls do not overlap, except as documented here.
 *
 * If the storage fails, methods throw or reject with a StorageError, and the log can only be
 * closed. A failed sync is never retried, because the page cache may have dropped the unwritten
 * pages. The node transfers leadership if it is the leader, and stops. It does not continue as a
 * follower, because that would hide the faulty disk of a node that the quorum may need.
 */
import type { EntryKind, Index, LogTimeMs, Term, TermRun } from "../../../base/types.ts";

/** The complete, consecutive records of the entries `firstIndex … lastIndex`. */
export interface RecordBatch {
  /** The index of the first record. */
  readonly firstIndex: Index;
  /** The index of the last record. */
  readonly lastIndex: Index;
  /** The encoded records, each at an offset that is a multiple of 8. They are never modified. */
  readonly bytes: Uint8Array;
}

/** The metadata of a log entry, without its payload. */
export interface EntryHeader {
  /** The position of the entry in the log. */
  readonly index: Index;
  /** The term of the leader that appended the entry. */
  readonly term: Term;
  /** The log time at which the entry was appended. */
  readonly timestampMs: LogTimeMs;
  /** The type of the payload. */
  readonly kind: EntryKind;
}

/** The state that a log found in its storage when it was opened. */
export interface LogRecovery {
  /** The first index of each term in the log, in ascending order. */
  readonly termRuns: readonly TermRun[];
  /** The log time of the last entry, or 0 if the log is empty. */
  readonly lastTimestampMs: LogTimeMs;
  /** The payloads of the configuration entries, in ascending order of index. */
  readonly configurations: readonly { readonly index: Index; readonly payload: Uint8Array }[];
  /** The number of bytes truncated from a torn tail (an incomplete last write). */
  readonly tornTailBytes: number;
  /**
   * The total size of all records, and the log time of the first. Omitted if the log is empty or
   * does not track these values.
   */
  readonly held?: { readonly bytes: number; readonly firstTimestampMs: LogTimeMs };
}

/** A lack of disk space or another resource that prevents a log from growing. */
export interface LogShortage {
  /** The failed operation, including the file and the cause. */
  readonly reason: string;
  /** True if the disk is full. False for other limits, such as the number of open files. */
  readonly isDisk: boolean;
  /** True if the disk has run out of inodes rather than bytes. Default: false. */
  readonly lacksInodes?: boolean;
  /** True if another program keeps a file of the log open. Default: false. */
  readonly isInUse?: boolean;
  /** The number of bytes that the log needs. */
  readonly neededBytes: number;
  /** The free bytes at the last check, or null if the file system does not report them. */
  readonly freeBytes: number | null;
}

/** Durable storage for the replicated log. */
export interface Log {
  /** The state that was found when the log was opened. */
  readonly recovery: LogRecovery;

  /**
   * The index of the first stored entry, or of the next entry if the log is empty. 1 for a new log.
   */
  readonly firstIndex: Index;

  /** The index of the last appended entry, durable or not. `firstIndex - 1` if the log is empty. */
  readonly lastIndex: Index;

  /**
   * Appends records without waiting. `batch.firstIndex` must be `lastIndex + 1`. The entries can be
   * read immediately, but are durable only after a later `sync` completes. The log keeps a
   * reference to `batch.bytes`.
   */
  append(batch: RecordBatch): void;

  /**
   * Calls `done(null)` after all entries appended before this call are durable. On failure, calls
   * `done` with a StorageError, and the log is unusable from then on.
   *
   * Callbacks run in the order of the calls. `done` is called even if there is nothing new to sync,
   * but never before `sync` returns.
   */
  sync(done: (error: Error | null) => void): void;

  /**
   * Removes any entries after `lastIndexKept`, which must be at least `firstIndex - 1`. The removal
   * is durable after the promise resolves.
   *
   * `lastIndex` changes before the method returns, and the caller may append entries before the
   * promise resolves. An earlier `sync` completes first.
   */
  truncateSuffix(lastIndexKept: Index): Promise<void>;

  /**
   * Removes the entries before `firstIndexKept`, after a snapshot has covered them. An
   * implementation may keep some of these entries, and `firstIndex` reports the actual start.
   *
   * If `firstIndexKept` is greater than `lastIndex + 1`, the log becomes empty and starts at
   * `firstIndexKept`. In that case, `firstIndex` and `lastIndex` change before the method returns,
   * and the caller may append entries before the promise resolves.
   */
  truncatePrefix(firstIndexKept: Index): Promise<void>;

  /**
   * Reads the records from `firstIndex` up to at most `lastIndex`. Returns as many as fit into
   * `bytesMax`, but at least one. Both indexes must be in the log. The caller owns the returned
   * bytes.
   */
  read(range: {
    readonly firstIndex: Index;
    readonly lastIndex: Index;
    readonly bytesMax: number;
  }): Promise<RecordBatch>;

  /** Waits for a sync in progress and releases all resources. Unsynced entries may be lost. */
  close(): Promise<void>;

  /** The number of segments and their size on disk, including preallocated bytes. */
  readonly usage?: { readonly segments: number; readonly bytes: number };

  /** The size up to which the log allocates space at once. */
  readonly segmentBytes?: number;

  /** Tells the log that other files may evict its preallocated blocks from the page cache. */
  expectColdBlocks?(): void;

  /** Returns the size of the files that have only entries after `index`. */
  bytesAfter?(index: Index): number;

  /**
   * Returns the lowest index to keep so that the files before the one that contains `lastIndex` use
   * at most `bytesMax`. Without this method, compaction limits only the number of entries.
   */
  firstIndexWithin?(lastIndex: Index, bytesMax: number): Index;

  /**
   * The reason why the log cannot allocate space for more entries, or null.
   *
   * During a shortage, the log still writes the entries that fit. Other entries wait, together with
   * the syncs and truncations that follow them, and continue automatically when space is available.
   * Stored data is not affected. A log that cannot run out of space omits this field and
   * `watchShortage`.
   */
  readonly shortage?: LogShortage | null;

  /**
   * Registers a callback for the start and the end of a `shortage`. Without a callback, an
   * operation that lacks space fails, because a wait would go unnoticed.
   */
  watchShortage?(changed: () => void): void;

  /** Leaves up to `bytes` of free disk space for other uses, even if that causes a `shortage`. */
  keepFree?(bytes: number): void;

  /**
   * Registers a callback that the log awaits before it allocates disk space. The callback may call
   * `keepFree`, but must not wait for the log.
   *
   * @ignore
   */
  watchAllocations?(prepare: () => Promise<void>): void;
}

/** Calls `log.sync`, and resolves when all appended entries are durable. */
export function syncLog(log: Log): Promise<void> {
  return new Promise((resolve, reject) => {
    log.sync((error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
}

export type ReadRange = Parameters<Log["read"]>[0];
