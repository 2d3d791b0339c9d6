/**
 * The limits that a child process enforces.
 *
 * @module
 */
export const MIB: number = 1024 * 1024;

/** One string, blob or row. */
export const VALUE_BYTES_MAX: number = 64 * MIB;
/** For each stream. */
export const STORED_SQL_MAX = 1_000;
export const STORED_SQL_BYTES_MAX: number = MIB;
export const CONDITION_DEPTH_MAX = 100;
/** Only Deno's build of SQLite counts its memory, and fails a statement at this limit. */
export const HEAP_BYTES_MAX: number = 256 * MIB;
/** The process kills itself at this RSS. */
export const PROCESS_BYTES_MAX: number = 512 * MIB;
/** A larger WAL file is truncated to this size when it restarts. */
export const WAL_FILE_BYTES_MAX: number = 64 * MIB;
/** Another process holds a lock while it rebuilds the `-shm` file. */
export const BUSY_TIMEOUT_MS = 5_000;
