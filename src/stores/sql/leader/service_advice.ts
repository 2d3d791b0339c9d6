/**
 * The failures that the leader's SQL service reports to clients.
 *
 * @module
 */
import type { RefusedError } from "../../../base/errors.ts";
import { NoQuorumError, NotFoundError } from "../../../base/errors.ts";
import { type MemoryShortage, parseShortage } from "../../../adapters/process/memory_shortage.ts";
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { ENDED_PHRASE } from "../protocol/ended_transaction.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import { SQL_REQUEST_BYTES_MAX, type SqlLimits, STREAMS_MAX } from "../protocol/sql_limits.ts";
import { BUS_ERROR } from "../protocol/sql_process.ts";
import { diskBytesFor, type PageCounts } from "./database_capacity.ts";
import type { Migration } from "./service_parts.ts";

const ROLLED_BACK = "The request committed nothing, and its open transaction was rolled back.";
const IMPORT_INTO_EMPTY =
  "drop every table and view, run VACUUM, and import the file with --force.";
const SHRINK_BY_IMPORT = "To shrink the database without more space, stop all writers, run raft " +
  `sql export FILE, and VACUUM that file with sqlite3. Then, in the cluster, ${IMPORT_INTO_EMPTY}`;
const INDEX_IN_BATCHES = "To build a large full-text index, stop writes to its table, and fill " +
  "the empty index in batches. Run each batch in its own transaction: INSERT INTO search " +
  "(rowid, body) SELECT rowid, body FROM source WHERE rowid BETWEEN 1 AND 1000.";

export const NOT_A_PIPELINE: SqlFailure = {
  code: "BAD_REQUEST",
  message: 'The body is not a Hrana pipeline. Send a JSON object with a list named "requests".',
};

export const REQUEST_TOO_LARGE: SqlFailure = {
  code: "REQUEST_TOO_LARGE",
  message: `The request is larger than ${formatSize(SQL_REQUEST_BYTES_MAX)}. Send the statements ` +
    "in several requests within one transaction.",
};

export const OVERLOADED: SqlFailure = {
  code: "OVERLOADED",
  message: "Too many SQL requests are waiting. This request did not run. Retry it later.",
};

export const TOO_MANY_STREAMS: SqlFailure = {
  code: "TOO_MANY_STREAMS",
  message:
    `The cluster has ${STREAMS_MAX} streams with a transaction, temporary objects or stored ` +
    "SQL, which is the limit. Close the transactions and connections that are no longer needed.",
};

export const BATON_INVALID: SqlFailure = {
  code: "BATON_INVALID",
  message: "The baton is malformed, was already used, or belongs to another client. " +
    "Send one request at a time, with the baton of the last response.",
};

export const STREAM_EXPIRED: SqlFailure = {
  code: "STREAM_EXPIRED",
  message: "The stream has lost its transaction, temporary objects and stored SQL, because it " +
    "was idle or open for too long, it was killed, the leader changed, or SQLite was restarted. " +
    "The request committed nothing. It is safe to retry the whole transaction.",
};

export const ENDED_BY_KILL: SqlFailure = {
  code: "STREAM_EXPIRED",
  message: `${ENDED_PHRASE}, because an operator killed it. It was rolled back. ` +
    "Ask the operator before you run it again.",
};

export function endedAsIdle({ idleTimeoutMs }: SqlLimits): SqlFailure {
  return {
    code: "STREAM_EXPIRED",
    message: `${ENDED_PHRASE}, because it was idle for ${formatDuration(idleTimeoutMs)}. It was ` +
      "rolled back. Check whether its code writes outside the transaction, such as through db " +
      "instead of tx: that write waits for this timeout, and then commits alone. Otherwise move " +
      "slow work out of the transaction, or raise --sql-idle-timeout (idleTimeoutMs).",
  };
}

export function endedAsTooLong(limitMs: number): SqlFailure {
  return {
    code: "STREAM_EXPIRED",
    message: `${ENDED_PHRASE}, because it was open for ${formatDuration(limitMs)}. It was rolled ` +
      "back. Run fewer statements per transaction, or raise --sql-timeout (statementTimeoutMs).",
  };
}

export const OUTCOME_UNKNOWN: SqlFailure = {
  code: "OUTCOME_UNKNOWN",
  message: "The request was interrupted while its changes were being replicated, so they may or " +
    "may not be committed. Retry only if a unique key keeps the write from being applied twice.",
};

/** The messages of `OUTCOME_UNKNOWN`, if the receipts do not have a call's reply. */
export const MISSING_REPLY_MESSAGES: Record<"too_large" | "unfinished" | "forgotten", string> = {
  "too_large": "The request's changes were committed, but its response was lost, and was too " +
    "large to store. Do not retry the request. Read the data to see its results.",
  unfinished: "The request was interrupted before it had finished, and some of its statements " +
    "may be committed. Retry only if a unique key keeps each write from being applied twice.",
  forgotten: "The response was lost, and the leader has no record of that time, for example " +
    "because it has restarted. The request may have been committed. Retry only if a unique key " +
    "keeps the write from being applied twice.",
};

export const QUESTION_DENIED: SqlFailure = {
  code: "DENIED",
  message: "Only a client with write access may request the outcome of a call",
};

export const CALLER_GONE: SqlFailure = {
  code: "UNAVAILABLE",
  message: "The request was cancelled, because its client has gone or its node is stopping. " +
    ROLLED_BACK,
};

export const KILLED: SqlFailure = {
  code: "KILLED",
  message: `An operator killed the request. ${ROLLED_BACK}`,
};

export const DISK_FULL: SqlFailure = {
  code: "SQLITE_FULL",
  message: `The change exceeds the free disk space or the size limit. ${ROLLED_BACK} ` +
    "Enlarge the disks, or raise --sql-max-size if it is set. Updates and deletes need less " +
    "space in batches.",
};

/** Returns the failure for a change that the cluster has refused for lack of space. */
export function noSpaceFailure({ reasonCode, message }: RefusedError): SqlFailure {
  if (reasonCode !== "witness_full") return DISK_FULL;
  return { code: "SQLITE_FULL", message: `${message}. ${ROLLED_BACK} Run raft health.` };
}

export const OVERDRAWN: SqlFailure = {
  code: "SQLITE_FULL",
  message: "The disks have no space for the next snapshot, so the cluster accepts only writes " +
    `that free pages or shrink the database. ${ROLLED_BACK} Remove other files from the ` +
    "disks, or repeat an interrupted VACUUM or import, or delete data and run VACUUM, or enlarge " +
    "the disks.",
};

export const AWAITS_SNAPSHOT: SqlFailure = {
  code: "SQLITE_FULL",
  message:
    `The disk is nearly full, and the leader is taking a snapshot to free space. ${ROLLED_BACK} ` +
    "Retry the request. Larger disks avoid these pauses.",
};

export function changeExceedsDisks(changePages: number, counts: PageCounts): SqlFailure {
  return exceedsDisks(`The change needs ${describeDisk(changePages, counts)}`, counts);
}

/**
 * Returns the failure for a migration that has run out of disk space. The migration is stopped
 * early, so the figure assumes that it writes each used page once.
 */
export function migrationExceedsDisks(usedPages: number, counts: PageCounts): SqlFailure {
  const disk = describeDisk(usedPages, counts);
  return exceedsDisks(
    `The migration has run out of space. Rewriting all data needs at least ${disk}`,
    counts,
  );
}

function exceedsDisks(cause: string, { before, after }: PageCounts): SqlFailure {
  const advice = after < before
    ? SHRINK_BY_IMPORT
    : `Updates and deletes need less space in batches. ${INDEX_IN_BATCHES}`;
  return { code: "SQLITE_FULL", message: `${cause}. ${ROLLED_BACK} Enlarge the disks. ${advice}` };
}

/**
 * Returns the failure for an import that does not fit on the disks. The import is stopped at its
 * limit, so the figure assumes that every page differs.
 */
export function importExceedsDisks(counts: PageCounts): SqlFailure {
  return {
    code: "SQLITE_FULL",
    message: "Nothing was imported, because the disks cannot hold both the current data and the " +
      `pages that differ. This file needs up to ${describeDisk(counts.after, counts)}. Enlarge ` +
      `the disks. Or export the current data if you need it, ${IMPORT_INTO_EMPTY}`,
  };
}

/** Rounds up, so that a disk of the printed size is sufficient. */
function describeDisk(changePages: number, counts: PageCounts): string {
  const mebibytes = Math.ceil(diskBytesFor(changePages, counts) / 2 ** 20);
  return `${mebibytes}MiB of disk space on each server, including the node's current files`;
}

export const WAL_MISMATCH: SqlFailure = unavailable(
  "SQLite's write-ahead log does not match its index",
);

export const REPEATED_DAMAGE: SqlFailure = {
  code: "UNAVAILABLE",
  message: "Every attempt to run the request met a damaged page on the leader's disk. " +
    `${ROLLED_BACK} Check that disk, and move the leadership with raft transfer.`,
};

/** Replaces `WAL_MISMATCH` for a transaction that would fail in the same way again. */
export const OLD_SQLITE: SqlFailure = {
  code: "TRANSACTION_TOO_LARGE",
  message: "SQLite before 3.50.2 cannot commit a transaction in which a large write has failed " +
    `or was undone with ROLLBACK TO. ${ROLLED_BACK} Run the servers with the raft binary, or ` +
    "update their runtime. Or run that write in a transaction of its own.",
};

export function unavailable(reason: string): SqlFailure {
  return { code: "UNAVAILABLE", message: `${reason}. ${ROLLED_BACK} It is safe to retry.` };
}

/** A copy-on-write disk needs new space even to change a page of the mapped `-shm` file. */
const MAPPED_FILE_FAILED: SqlFailure = {
  code: "SQLITE_FULL",
  message: "SQLite could not access its files (bus error), because the disk is full or failing. " +
    `${ROLLED_BACK} Free space on the leader's disk, or check that disk.`,
};

/**
 * A request is at fault even on a busy node, if it has grown by one of these shares. The second one
 * applies if another program leaves so little memory that the request cannot reach the first.
 */
const LARGE_GROWTH_SHARE = { ofLimit: 1 / 4, ofNode: 2 / 3 };

/** `busyBytes` is the memory of the node's own process if it has other SQL requests, or else 0. */
export function processEnded(reason: string, busyBytes: number): SqlFailure {
  if (reason === BUS_ERROR) return MAPPED_FILE_FAILED;
  const shortage = parseShortage(reason);
  if (shortage !== null) return outOfMemory(shortage, busyBytes);
  const [, detail] = /^SQLITE_NOMEM: (.*)/.exec(reason) ?? [];
  if (detail === undefined) return unavailable(`A SQLite process ended unexpectedly: ${reason}`);
  return { code: "SQLITE_NOMEM", message: `${detail}. ${ROLLED_BACK} Use smaller values.` };
}

function outOfMemory({ limitBytes, growthBytes }: MemoryShortage, busyBytes: number): SqlFailure {
  const { ofLimit, ofNode } = LARGE_GROWTH_SHARE;
  const mayFitLater = growthBytes < Math.min(ofLimit * limitBytes, ofNode * busyBytes);
  if (mayFitLater) {
    return unavailable(
      `The request does not fit within the server's memory limit of ${formatSize(limitBytes)} ` +
        "while other requests are running",
    );
  }
  return {
    code: "SQLITE_NOMEM",
    message: "The request needs more memory than the server has free within its limit of " +
      `${formatSize(limitBytes)}. ${ROLLED_BACK} Process fewer rows or smaller values at a time, ` +
      "or raise the memory limit of the servers.",
  };
}

export function statementTimeout(limits: SqlLimits, migration: Migration | null): SqlFailure {
  const limit = formatDuration((migration ?? limits).statementTimeoutMs);
  const advice = limitAdvice("--sql-timeout (statementTimeoutMs)", migration);
  return {
    code: "STATEMENT_TIMEOUT",
    message: `The request was stopped after ${limit}. ${ROLLED_BACK} ${advice}`,
  };
}

export function queueTimeout(waitedMs: number, isMigrating: boolean): SqlFailure {
  const cause = isMigrating ? "a migration" : "other transactions or slow statements";
  const advice = isMigrating ? "Retry after the migration." : "Keep transactions short, and retry.";
  return {
    code: "QUEUE_TIMEOUT",
    message: `The request waited ${formatDuration(waitedMs)} for ${cause}. It committed nothing. ` +
      advice,
  };
}

export function transactionTooLarge(limits: SqlLimits, migration: Migration | null): SqlFailure {
  if (migration?.isLimitedByDisks) return migration.diskFailure;
  const limit = formatSize((migration ?? limits).transactionBytes);
  const advice = limitAdvice("--sql-transaction-size (transactionBytes)", migration);
  return {
    code: "TRANSACTION_TOO_LARGE",
    message: `The transaction changes more than ${limit}. ${ROLLED_BACK} ${advice}`,
  };
}

function limitAdvice(setting: string, migration: Migration | null): string {
  if (migration !== null) {
    return `To let it finish, restart the servers with a higher ${setting}. ${INDEX_IN_BATCHES}`;
  }
  return `Process fewer rows at a time, or raise ${setting}. If this is a migration, put it ` +
    "between BEGIN and COMMIT, without IF [NOT] EXISTS: it then has higher default limits.";
}

export function requestEnded(): NotFoundError {
  const fix = ["list the current requests: raft sql ps"];
  return new NotFoundError("The request has ended, and may have committed", { fix });
}

export function leadershipLostError(): NoQuorumError {
  return new NoQuorumError("Cannot run the request, because this node is no longer the leader");
}
