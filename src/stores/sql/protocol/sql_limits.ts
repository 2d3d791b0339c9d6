/**
 * The limits of the SQL store.
 *
 * @module
 */
const MIB = 1024 * 1024;

export const PAGE_BYTES = 4096;
/** A change that is void in every release. It clears the alarm of the node in its `changeId`. */
export const CLEAR_ALARM = { version: 2 ** 52, part: 0, pageCount: 0 };
/** The JSON of a request or a response must fit into one frame between nodes. */
export const SQL_REQUEST_BYTES_MAX: number = 15 * MIB;
export const SQL_RESULT_BYTES_MAX: number = 15 * MIB;
/**
 * This size can never change. A leader derives the number of a chunk's part from it, also for an
 * import that a leader of another release has begun.
 */
export const IMPORT_CHUNK_BYTES: number = MIB;
/** Only streams with a transaction, temporary objects or stored SQL count. */
export const STREAMS_MAX = 256;
export const STREAM_IDLE_MS = 300_000;
export const CALLS_PENDING_MAX = 10_000;
export const CALLS_PENDING_BYTES_MAX: number = 64 * MIB;

/** The adjustable limits of the SQL store. Those of the node that runs a request apply. */
export interface SqlLimits {
  /**
   * How long one request may run. A request may wait for its turn for twice as long, and a
   * transaction may stay open for ten times as long. Default: 30,000, or 8 minutes for a
   * migration.
   */
  readonly statementTimeoutMs: number;
  /** A transaction that receives no request for this long is rolled back. Default: 10,000. */
  readonly idleTimeoutMs: number;
  /** The size of the pages that one transaction may change. Default: 1 GiB, or more for a migration. */
  readonly transactionBytes: number;
  /** Writes that would grow the database beyond this size fail. Default: no limit. */
  readonly maxBytes?: number;
  /**
   * How many processes run reads outside transactions. A read waits only while all of them are
   * busy. Read-only transactions have as many processes of their own. Default: 4.
   */
  readonly readers?: number;
  /** If false, this node forwards all reads to the leader, including stale ones. Default: true. */
  readonly followerReads?: boolean;
}

/** A migration's limit is higher only if the operator has not set that limit. */
export interface StoreLimits extends SqlLimits {
  readonly hasDefaultTimeout?: boolean;
  readonly hasDefaultSize?: boolean;
}

export const DEFAULT_SQL_LIMITS: Required<SqlLimits> = {
  statementTimeoutMs: 30_000,
  idleTimeoutMs: 10_000,
  transactionBytes: 1024 * MIB,
  maxBytes: Infinity,
  readers: 4,
  followerReads: true,
};

/** A database counts as full from this share of its size limit. */
export const FULL_SHARE = 0.99;
