/**
 * Runs random statements on two streams and on two local SQLite connections, and compares every
 * result. docs/reference/sql.md lists each exempt difference under "Differences from SQLite".
 */
import assert from "node:assert/strict";
import { prepareNative } from "../../../../src/adapters/process/node_sqlite.ts";
import type { NativeDatabase } from "../../../../src/adapters/process/node_sqlite.ts";
import { openNative } from "../../../../src/stores/sql/sqlite/open_native.ts";
import { sqlErrorCode } from "../../../../src/stores/sql/text/sql_error.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { CLOSE, type Json, summary } from "../sqlite/child_kit.ts";
import { COUNTERS, randomQuery, randomStatement, schemaOf, TABLES } from "./random_sql.ts";
import type { Send, Target } from "./targets.ts";

const REQUESTS_PER_SEED = 50;
const IS_CHANGE = /^(INSERT|UPDATE|DELETE)/;
const ASK = { type: "get_autocommit" };

interface Outcome {
  /** The rows or the error code, as `summary` returns them. */
  rows: string;
  columns?: string[];
  /** The affected rows and the last rowid of a change. */
  counts?: string;
}

function remoteOutcome(sql: string, reply: Json): Outcome {
  const result = reply.response?.result;
  const outcome: Outcome = { rows: summary(reply) };
  if (result === undefined) return outcome;
  outcome.columns = result.cols.map(({ name }: Json) => name);
  if (IS_CHANGE.test(sql)) {
    outcome.counts = `${result.affected_row_count},${result.last_insert_rowid ?? 0}`;
  }
  return outcome;
}

/** A stream, and the local connection that it must match. */
class Pair {
  readonly local: NativeDatabase;
  readonly send: Send;
  /** The last values of `data_version`. */
  versions: { local: string; remote: string; isStable: boolean } | null = null;
  hasFailedReturning = false;
  readonly #queued: { sql: string; expected: Outcome; isAutocommit: boolean }[] = [];
  readonly #log: (line: string) => void;

  constructor(path: string, target: Target, log: (line: string) => void) {
    this.local = openNative(path, []);
    this.local.exec(
      "PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; PRAGMA foreign_keys = ON",
    );
    this.send = target.openStream();
    this.#log = log;
  }

  queryLocal(sql: string): Outcome {
    let prepared;
    try {
      prepared = prepareNative(this.local, sql);
      const rows = prepared.all().join(";");
      const columns = prepared.columns().map(({ name }) => name);
      if (!IS_CHANGE.test(sql)) return { rows, columns };
      return {
        rows,
        columns,
        counts: this.queryLocal("SELECT changes(), last_insert_rowid()").rows,
      };
    } catch (error) {
      return { rows: sqlErrorCode(error) };
    } finally {
      prepared?.close?.();
    }
  }

  /**
   * With an outdated schema, SQLite 3.53 can report that an existing table is missing. It also
   * forgets `defer_foreign_keys` if a change is the first use of a full-text index in that schema.
   */
  #refreshLocalSchema(): void {
    if (this.local.isTransaction) return;
    const defers = this.queryLocal("PRAGMA defer_foreign_keys").rows;
    for (const table of ["sqlite_master", "search"]) {
      this.queryLocal(`SELECT 1 FROM ${table} LIMIT 0`);
    }
    this.local.exec(`PRAGMA defer_foreign_keys = ${defers}`);
  }

  /** Runs the statement locally, and adds it to the stream's next request. */
  add(sql: string): void {
    if (this.#queued.length === 0 || IS_CHANGE.test(sql)) this.#refreshLocalSchema();
    const expected = this.queryLocal(sql);
    this.hasFailedReturning ||= sql.includes("RETURNING") && expected.columns === undefined;
    this.#queued.push({ sql, expected, isAutocommit: !this.local.isTransaction });
  }

  async compare(): Promise<void> {
    const queued = this.#queued.splice(0);
    // Exempt: the guard. It does not apply to a request that asks for the autocommit state.
    const replies = await this.send(queued.flatMap(({ sql }) => [sql, ASK]));
    for (const [at, { sql, expected, isAutocommit }] of queued.entries()) {
      const actual = remoteOutcome(sql, replies[2 * at]);
      this.#log(
        `${at === 0 ? ">" : " "} ${sql} -- ${replies[2 * at].error?.message ?? actual.rows}`,
      );
      if (sql.includes("data_version")) {
        this.#compareVersions(expected.rows, actual.rows);
        actual.rows = expected.rows;
      }
      assert.deepEqual(actual, expected);
      assert.equal(replies[2 * at + 1].response.is_autocommit, isAutocommit);
    }
  }

  /** Exempt: the value of `data_version`, and its change after a failed write or with the leader. */
  #compareVersions(local: string, remote: string): void {
    const last = this.versions;
    if (last !== null && local !== last.local) assert.notEqual(remote, last.remote);
    else if (last?.isStable) assert.equal(remote, last.remote);
    this.versions = { local, remote, isStable: true };
  }
}

/** Adds a statement, unless its result would show an exempt difference. */
function addComparable(pair: Pair, sql: string, hasFullText: boolean): void {
  // Exempt: locking. A transaction that begins under `query_only` stays read-only.
  if (
    /^(BEGIN|SAVEPOINT)/.test(sql) && pair.queryLocal("PRAGMA query_only").rows === "1"
  ) {
    pair.add("PRAGMA query_only = OFF");
  }
  // Exempt: when a full-text index writes its buffer. A savepoint makes both sides write it.
  const flush = (): void => {
    if (!hasFullText || !pair.local.isTransaction) return;
    for (const verb of ["SAVEPOINT", "RELEASE"]) pair.add(`${verb} flush`);
  };
  // Exempt: the guard accepts ROLLBACK after a COMMIT that cannot flush under `query_only`.
  if (/RETURNING|sqlite_temp|query_only =/.test(sql)) flush();
  pair.add(sql);
  if (!hasFullText || !pair.local.isTransaction || !sql.includes("RETURNING")) return;
  pair.add("SELECT changes(), last_insert_rowid()");
  flush();
  pair.add("DELETE FROM log WHERE 0");
}

export async function compareWithSqlite(
  seed: number,
  target: Target,
  localPath: string,
): Promise<void> {
  const prng = new Prng(seed);
  const log: string[] = [];
  const pairs: Pair[] = [];
  const open = (name: string): Pair => {
    pairs.push(new Pair(localPath, target, (line) => log.push(`${name} ${line.slice(0, 200)}`)));
    return pairs.at(-1)!;
  };
  try {
    const hasFullText = prng.chance(0.5);
    const owner = open("owner");
    for (const sql of schemaOf(prng, hasFullText)) owner.add(sql);
    await owner.compare();
    const streams = [open("A"), open("B")] as const;
    const leaderChangeAt = prng.range(0, REQUESTS_PER_SEED - 1);
    for (let request = 0; request < REQUESTS_PER_SEED; request += 1) {
      const [pair, other] = prng.chance(0.75) ? streams : [streams[1], streams[0]];
      // Exempt: locking. A write would wait for the other stream's transaction.
      const next = other.local.isTransaction ? randomQuery : randomStatement;
      for (let count = prng.pick([1, 1, 2, 4]); count > 0; count -= 1) {
        addComparable(pair, next(prng), hasFullText);
      }
      await pair.compare();
      if (pair.hasFailedReturning && other.versions) other.versions.isStable = false;
      pair.hasFailedReturning = false;
      if (request !== leaderChangeAt) continue;
      await endLeaderState(streams, hasFullText);
      await target.changeLeader();
      log.push("the leader changes");
      for (const { versions } of streams) if (versions) versions.isStable = false;
    }
    await endLeaderState(streams, hasFullText);
    for (const name of TABLES) owner.add(`SELECT ${name === "bulk" ? "sum(n)" : "*"} FROM ${name}`);
    await owner.compare();
  } catch (cause) {
    throw new Error(`${log.join("\n")}\nSeed ${seed} differs: ${cause}`);
  } finally {
    for (const { local, send } of pairs) {
      local.close();
      await send([CLOSE]);
    }
  }
}

/** Exempt: transactions and temporary tables exist only on the leader. */
async function endLeaderState(pairs: readonly Pair[], hasFullText: boolean): Promise<void> {
  const dropScratch = ["PRAGMA query_only = OFF", "DROP TABLE IF EXISTS scratch", COUNTERS];
  for (const statements of [["COMMIT", "ROLLBACK"], dropScratch]) {
    for (const pair of pairs) {
      for (const sql of statements) addComparable(pair, sql, hasFullText);
      await pair.compare();
    }
  }
}
