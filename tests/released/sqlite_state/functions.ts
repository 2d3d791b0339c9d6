/**
 * Replaces the SQL functions whose results would differ between replicas. The replacements also
 * apply in column defaults, triggers and views.
 */
import { createHash } from "node:crypto";
import { type Database, openDatabase, prepare, type Value } from "./sqlite.ts";

/** The positions of the time arguments of each date function. */
const DATE_FUNCTIONS = {
  date: [0],
  time: [0],
  datetime: [0],
  julianday: [0],
  unixepoch: [0],
  strftime: [1],
  timediff: [0, 1],
};
const KEYWORDS = {
  "current_date": "date",
  "current_time": "time",
  "current_timestamp": "datetime",
};

/** These functions describe the connection or the SQLite build, which no snapshot contains. */
const LOCAL_FUNCTIONS = [
  ...["changes", "total_changes", "last_insert_rowid", "sqlite_version", "sqlite_source_id"],
  ...["sqlite_compileoption_get", "sqlite_compileoption_used"],
];

const RANDOM_BYTES_MAX = 1024 * 1024;

export class DeterministicFunctions {
  /**
   * The reason why the current request must fail, or null. The functions do not throw, because an
   * exception inside a SQL function makes Deno 2.9 hang.
   */
  problem: string | null = null;
  /** A separate connection, on which the original date functions are still available. */
  readonly #calendar = openDatabase(":memory:");
  #seed = 0;
  #drawCount = 0;
  #nowMs: number | undefined;

  /** Sets the inputs for one request. They must be the same on every replica. */
  begin(seed: number, nowMs: number | undefined): void {
    [this.#seed, this.#drawCount, this.#nowMs, this.problem] = [seed, 0, nowMs, null];
  }

  install(database: Database): void {
    const define = (name: string, body: (...values: Value[]) => Value) =>
      database.function(name, { varargs: true, useBigIntArguments: true }, body);
    define("random", () => new DataView(this.#randomBytes(8).buffer).getBigInt64(0));
    define("randomblob", (size) => {
      const length = Math.max(1, Math.floor(Number(size)) || 1);
      if (length <= RANDOM_BYTES_MAX) return this.#randomBytes(length);
      return this.#refuse(`randomblob() supports at most ${RANDOM_BYTES_MAX} bytes`);
    });
    for (const [name, positions] of Object.entries(DATE_FUNCTIONS)) {
      define(name, (...values) => this.#date(name, positions, values));
    }
    for (const [keyword, name] of Object.entries(KEYWORDS)) {
      define(keyword, () => this.#date(name, [0], []));
    }
    for (const name of LOCAL_FUNCTIONS) {
      define(
        name,
        () => this.#refuse(`${name}() can differ between nodes; for ids, use RETURNING`),
      );
    }
  }

  close(): void {
    this.#calendar.close();
  }

  /** The bytes are predictable. Generate secrets in the client, and pass them as parameters. */
  #randomBytes(length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length; at += 32) {
      const block = createHash("sha256").update(`${this.#seed} ${this.#drawCount++}`).digest();
      bytes.set(block.subarray(0, length - at), at);
    }
    return bytes;
  }

  /** Calls the original function, with the time of the request in place of the current time. */
  #date(name: string, positions: number[], values: Value[]): Value {
    if (values.slice(positions.at(-1)! + 1).some((value) => matches(value, /^(localtime|utc)$/i))) {
      return this.#refuse("the modifiers 'localtime' and 'utc' depend on the node's time zone");
    }
    for (const at of positions) {
      // A missing time argument and a leading 'subsec' also mean the current time.
      if (at === values.length || matches(values[at], /^subsec(ond)?$/i)) {
        values.splice(at, 0, "now");
      }
      if (!matches(values[at], /^now$/i)) continue;
      if (this.#nowMs === undefined) return this.#refuse("to use the current time, pass nowMs");
      values[at] = new Date(this.#nowMs).toISOString();
    }
    const sql = `SELECT ${name}(${values.map(() => "?").join()}) AS result`;
    try {
      return prepare(this.#calendar, sql).all(...values)[0]!["result"]!;
    } catch (error) {
      return this.#refuse((error as Error).message);
    }
  }

  #refuse(problem: string): null {
    this.problem ??= problem;
    return null;
  }
}

/** Like SQLite, reads a blob as text, and stops at a zero byte. */
function matches(value: Value | undefined, pattern: RegExp): boolean {
  const text = value instanceof Uint8Array ? new TextDecoder().decode(value) : String(value);
  return pattern.test(text.split("\0")[0]!);
}
