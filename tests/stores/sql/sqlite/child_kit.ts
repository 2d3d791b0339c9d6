/** Runs real SQLite child processes on a temporary database. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { loadSqlite } from "../../../../src/adapters/process/node_sqlite.ts";
import { pageChecksum } from "../../../../src/stores/sql/pages/page_change.ts";
import { PageCheck } from "../../../../src/stores/sql/pages/page_check.ts";
import type { PageCheckSettings } from "../../../../src/stores/sql/protocol/block_checksums.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { createSharedTables } from "../../../../src/stores/sql/sqlite/shared_tables.ts";
import type {
  RunTask,
  SqlProcess,
  SqlProcessListener,
  SqlReport,
  SqlTask,
} from "../../../../src/stores/sql/protocol/sql_process.ts";
import { startSqliteProcess } from "../../../../src/stores/sql/sqlite/start_process.ts";
import type { QuotedStrings } from "../../../../src/stores/sql/text/quoted_names.ts";

// deno-lint-ignore no-explicit-any
export type Json = any;
export type Reply = SqlReport & { readonly results: Json[] };
export type RunOptions = Partial<Omit<RunTask, "type" | "body">>;

export const skip: string | false = loadSqlite() === null && "this runtime has no node:sqlite";
export const CLOSE = { type: "close" };

export function execute(sql: string, fields: object = {}): object {
  return { type: "execute", stmt: { sql, ...fields } };
}

/** The error code, or the rows with commas between values and semicolons between rows. */
export function summary({ error, response }: Json): string {
  const rows: Json[][] = response?.result?.rows ?? [];
  return error?.code ?? rows.map((row) => row.map((cell) => cell.value).join()).join(";");
}

export class Child {
  readonly process: SqlProcess;
  readonly exited: Promise<string>;
  readonly #waiting: ((report: SqlReport | string) => void)[] = [];
  /** Like the leader, `run` continues a stream with the state of its last report. */
  readonly #lastReports = new Map<number, SqlReport>();

  constructor(
    path: string,
    quotedStrings?: QuotedStrings,
    systemRoot?: string,
    pageCheck: PageCheckSettings | null = null,
  ) {
    let resolve: (reason: string) => void;
    this.exited = new Promise((settle) => resolve = settle);
    const listener: SqlProcessListener = {
      reported: (report) => this.#waiting.shift()!(report),
      exited: (reason) => [resolve, ...this.#waiting].forEach((notify) => notify(reason)),
    };
    this.process = startSqliteProcess(path, listener, pageCheck, { quotedStrings, systemRoot });
  }

  async send(task: SqlTask): Promise<Reply> {
    this.process.send(task);
    const report = await new Promise<SqlReport | string>((resolve) => this.#waiting.push(resolve));
    if (typeof report === "string") throw new Error(report);
    if (task.type !== "checkpoint") this.#lastReports.set(task.stream, report);
    const text = new TextDecoder().decode(report.body);
    return { ...report, results: report.status === "done" ? JSON.parse(text) : [] };
  }

  /** A string stands for an `execute` request. */
  run(list: readonly unknown[], options: RunOptions = {}): Promise<Reply> {
    const { stream = 0, writes = "allow", ...fields } = options;
    const requests = list.map((item) => typeof item === "string" ? execute(item) : item);
    const body = new TextEncoder().encode(JSON.stringify({ requests }));
    const { session = "", storedSql = "" } = this.#lastReports.get(stream) ?? {};
    const task = { stream, writes, body, session, storedSql, tasksAhead: 0 };
    const defaults = { pagesMax: Infinity, statisticsVersion: 0, firstDataVersion: 0 };
    return this.send({ type: "run", reads: "all", ...defaults, ...task, ...fields });
  }

  /** Runs requests, closes the stream, and compares the summary of each result. Default: no rows. */
  async expect(
    cases: readonly (readonly [unknown, string?])[],
    options?: RunOptions,
  ): Promise<Reply> {
    const reply = await this.run([...cases.map(([request]) => request), CLOSE], options);
    assert.deepEqual([reply.status, reply.stream], ["done", "closed"]);
    cases.forEach(([request, expected = ""], index) => {
      const shown = [request, reply.results[index]].map((json) =>
        JSON.stringify(json).slice(0, 300)
      );
      assert.equal(summary(reply.results[index]), expected, shown.join(" returned "));
    });
    return reply;
  }
}

/** Returns a page check with the checksums of the file. It has no tables on other systems than Linux. */
function openPageCheck(path: string): PageCheck {
  const bytes = readFileSync(path);
  const checksums = new Uint32Array(1 + bytes.length / PAGE_BYTES);
  for (let number = 1; number < checksums.length; number += 1) {
    const page = bytes.subarray((number - 1) * PAGE_BYTES, number * PAGE_BYTES);
    checksums[number] = pageChecksum(number, page);
  }
  const pageCheck = new PageCheck(createSharedTables);
  pageCheck.open();
  pageCheck.onDatabaseWritten(checksums);
  return pageCheck;
}

interface ChildContext {
  readonly path: string;
  /** Starts another process. */
  start(setting?: QuotedStrings): Child;
  /** The same, with another path of the file or other settings of the page check. */
  startWith(path: string, pageCheck?: PageCheckSettings | null): Child;
}

/**
 * The database has the empty table `t (a UNIQUE)`. A test that changes the file without a child
 * must turn off `checksPages`.
 */
export function withChild(
  test: (child: Child, context: ChildContext) => Promise<unknown>,
  { checksPages = true }: { readonly checksPages?: boolean } = {},
): () => Promise<void> {
  return async () => {
    const folder = mkdtempSync(join(tmpdir(), "raft-sqlite-"));
    const path = join(folder, "test.db");
    const database = new (loadSqlite()!.DatabaseSync)(path, {});
    database.exec("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; CREATE TABLE t (a UNIQUE)");
    database.close();
    const children: Child[] = [];
    const pageCheck = checksPages ? openPageCheck(path) : new PageCheck();
    const add = (child: Child): Child => children[children.push(child) - 1]!;
    const start: ChildContext["start"] = (setting) =>
      add(new Child(path, setting, undefined, pageCheck.settings));
    const startWith: ChildContext["startWith"] = (other, settings = pageCheck.settings) =>
      add(new Child(other, undefined, undefined, settings));
    try {
      await test(start(), { path, start, startWith });
    } finally {
      for (const child of children) child.process.kill();
      await Promise.all(children.map(({ exited }) => exited));
      pageCheck.close();
      rmSync(folder, { recursive: true });
    }
  };
}
