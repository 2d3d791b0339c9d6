/** Runs real SQLite child processes on a temporary database. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { loadSqlite } from "../../../../src/base/runtime/shared/node_sqlite.ts";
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

  constructor(path: string, quotedStrings?: QuotedStrings, systemRoot?: string) {
    let resolve: (reason: string) => void;
    this.exited = new Promise((settle) => resolve = settle);
    const listener: SqlProcessListener = {
      reported: (report) => this.#waiting.shift()!(report),
      exited: (reason) => [resolve, ...this.#waiting].forEach((notify) => notify(reason)),
    };
    this.process = startSqliteProcess(path, listener, null, { quotedStrings, systemRoot });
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

/** The database has the empty table `t (a UNIQUE)`. `start` starts another process. */
export function withChild(
  test: (
    child: Child,
    context: { path: string; start(setting?: QuotedStrings): Child },
  ) => Promise<unknown>,
): () => Promise<void> {
  return async () => {
    const folder = mkdtempSync(join(tmpdir(), "raft-sqlite-"));
    const path = join(folder, "test.db");
    const database = new (loadSqlite()!.DatabaseSync)(path, {});
    database.exec("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; CREATE TABLE t (a UNIQUE)");
    database.close();
    const children: Child[] = [];
    const start = (setting?: QuotedStrings): Child =>
      children[children.push(new Child(path, setting)) - 1]!;
    try {
      await test(start(), { path, start });
    } finally {
      for (const child of children) child.process.kill();
      await Promise.all(children.map(({ exited }) => exited));
      rmSync(folder, { recursive: true });
    }
  };
}
