/**
 * The error of one statement or stream request. The codes are those that libSQL clients expect.
 *
 * @module
 */

/** SQLite's primary result codes, by number. */
const RESULT_CODES = ("OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR " +
  "CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS " +
  "AUTH FORMAT RANGE NOTADB").split(" ");

/** SQLite reports this extended code if the disk has no space to grow the `-shm` file. */
const IOERR_SHMSIZE = 4874;

export class SqlError extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/**
 * The refusal of a step in a migration. The node also logs it, because tools such as drizzle-kit
 * hide the error. The message must not contain the values of rows.
 */
export class MigrationError extends SqlError {}

/** Returns the `SQLITE_AUTH` error for something that is not allowed. */
export function refusal(what: string, why: string): SqlError {
  return new SqlError("SQLITE_AUTH", `${what} is not allowed, because ${why}`);
}

export function sqlErrorCode(error: unknown): string {
  if (error instanceof SqlError) return error.code;
  const { errcode } = error as { readonly errcode?: number };
  if (errcode === IOERR_SHMSIZE) return "SQLITE_FULL";
  return `SQLITE_${RESULT_CODES[(errcode || 1) & 0xff] ?? "ERROR"}`;
}

/** True for the codes that a lack of space can cause. SQLite reports a quota as an I/O error. */
export function canMeanFullDisk(code: string): boolean {
  return code === "SQLITE_FULL" || code === "SQLITE_IOERR" || code === "SQLITE_CANTOPEN";
}
