/**
 * Compares the reads of a follower, in real SQLite processes, with a local SQLite database. The
 * follower receives each change of that database as pages, while its reads are running.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isSameBytes } from "../../../../src/base/bytes.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { loadSqlite, prepareNative } from "../../../../src/adapters/process/node_sqlite.ts";
import type { FollowerHost } from "../../../../src/core/state_machine/leader_service.ts";
import { streamChunkCopies } from "../../../../src/core/state_machine/machine_reuse.ts";
import { setJournalMode } from "../../../../src/stores/sql/pages/database_header.ts";
import { PART_PAGES_MAX, PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import { DEFAULT_SQL_LIMITS, PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import type {
  SqlProcess,
  StartSqlProcess,
} from "../../../../src/stores/sql/protocol/sql_process.ts";
import { SqlMachine } from "../../../../src/stores/sql/sql_machine.ts";
import { PageCheck } from "../../../../src/stores/sql/pages/page_check.ts";
import { createSharedTables } from "../../../../src/stores/sql/sqlite/shared_tables.ts";
import { startSqliteProcess } from "../../../../src/stores/sql/sqlite/start_process.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { ENTRY } from "../pages/page_host.ts";
import { pipelineOf } from "../simulation/stand_in.ts";
import { summary } from "../sqlite/child_kit.ts";

const runtime = await detectRuntime();

const SCAN = "SELECT count(*), sum(id * n), sum(length(pad)) FROM a";
export const numbers = (count: number): string =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
/** It takes its snapshot long before it reads the table. */
const SLOW_SCAN = `${SCAN} WHERE id > (${numbers(600_000)} SELECT -count(*) FROM n)`;

/** A follower without a cluster. Every read is confirmed at once. */
export class LoneFollower {
  readonly processes = new Set<SqlProcess>();
  readonly warnings: string[] = [];
  readonly machine: SqlMachine;
  readonly service;
  readonly #folder = mkdtempSync(join(tmpdir(), "raft-follower-"));
  readonly #sourcePath = join(this.#folder, "source.db");
  #isRestoring = false;

  constructor(start: StartSqlProcess = startSqliteProcess, host: Partial<FollowerHost> = {}) {
    this.machine = new SqlMachine((path, { reported, exited }, pageCheck) => {
      const process: SqlProcess = start(path, {
        reported,
        exited: (reason) => {
          this.processes.delete(process);
          exited(reason);
        },
      }, pageCheck);
      this.processes.add(process);
      return process;
    }, DEFAULT_SQL_LIMITS);
    this.machine.pageCheck = new PageCheck(createSharedTables);
    const defaults: Partial<FollowerHost> = {
      clock: runtime.clock,
      random: runtime.random,
      counters: { statements: 0, errors: {}, durations: { add: () => {} } },
      stopIfAssertion: (error) => assert.notEqual((error as Error)?.name, "AssertionError"),
      warn: (_, event) => void this.warnings.push(event),
      mayServe: () => !this.#isRestoring,
      hasLeader: () => false,
      confirmRead: (_, done) => done(null),
    };
    this.service = this.machine.createFollowerService({ ...defaults, ...host } as FollowerHost);
  }

  async use(test: (follower: LoneFollower) => Promise<void>): Promise<void> {
    let saves = Promise.resolve();
    await this.machine.openFiles({
      dataPath: this.#folder,
      files: runtime.files,
      clock: runtime.clock,
      save: () => saves = saves.then(() => this.machine.saveState(new Uint8Array(1))),
      reportDamage: assert.ifError,
    });
    try {
      await test(this);
    } finally {
      await this.machine.closeFiles();
      rmSync(this.#folder, { recursive: true });
    }
  }

  /** Resolves with null if the read was declined. A stale read also shows SQLite's errors. */
  async read(sql: string, isStale = true): Promise<string | null> {
    const reply = await this.service.read(pipelineOf([sql, "close"]), {
      caller: { name: "", may: "read", staleRead: isStale ? "allowed" : undefined },
      freshness: { consistency: isStale ? "stale" : "linearizable", maxAgeMs: 0 },
      authorize: () => {},
    });
    return reply && summary(JSON.parse(new TextDecoder().decode(reply)).results[0]);
  }

  /** Repeats a declined read, as a client does. */
  async answer(sql: string): Promise<string> {
    for (let attempt = 0; attempt < 1_000; attempt += 1) {
      const result = await this.read(sql);
      if (result !== null) return result;
      await sleep(runtime.clock, 10);
    }
    assert.fail(`the follower answers no read: ${this.warnings}`);
  }

  /** Runs the script on the source database, and returns the first row of `query` after it. */
  commit(script: string, { isImport = false, query = "SELECT 1" } = {}): string {
    if (isImport) rmSync(this.#sourcePath, { force: true });
    const source = new (loadSqlite()!.DatabaseSync)(this.#sourcePath, {});
    source.exec(`PRAGMA synchronous = OFF; ${script}`);
    const row = prepareNative(source, query).all()[0]!.join();
    source.close();
    this.#applyFile(new Uint8Array(readFileSync(this.#sourcePath)));
    return row;
  }

  async installSnapshot(): Promise<void> {
    const chunks = Array.from({ [Symbol.iterator]: () => this.machine.takeSnapshot() });
    this.#isRestoring = true;
    await this.machine.restoreSnapshot(streamChunkCopies(chunks));
    this.#isRestoring = false;
  }

  #applyFile(file: Uint8Array): void {
    setJournalMode(file, "wal");
    const { files } = this.machine;
    const [encoder, pageCount] = [new PartEncoder(), file.length / PAGE_BYTES];
    let part = 0;
    const apply = (pageCount: number) => {
      const header = { version: files.state.version, changeId: 1, part: part++, pageCount };
      this.machine.apply(encoder.finish(header), ENTRY);
    };
    for (let number = 1; number <= pageCount; number += 1) {
      const page = file.subarray((number - 1) * PAGE_BYTES, number * PAGE_BYTES);
      if (!isSameBytes(files.read(number), page)) encoder.add(number, files.read(number), page);
      if (encoder.pagesAdded === PART_PAGES_MAX) apply(0);
    }
    apply(pageCount);
  }
}

export function compareFollower(seed: number): Promise<void> {
  return new LoneFollower().use(async (follower) => {
    const prng = new Prng(seed);
    /** The correct result of the scan after each commit. */
    const results: string[] = [];
    const commit = (script: string, isImport = false) =>
      void results.push(follower.commit(script, { isImport, query: SCAN }));
    const insert = (table: string, count: number) =>
      `${numbers(count)} INSERT INTO ${table} (n, pad) SELECT ${
        prng.range(1, 999)
      }, zeroblob(3000) FROM n;`;
    const tables = ["a", "b"];
    // With these views, the rows of the two tables are not on the schema's first page.
    const views = Array.from(
      { length: seed % 2 * 30 },
      (_, at) => `CREATE VIEW v${at} AS SELECT '${"x".repeat(300)}';`,
    );
    const importSwapped = () => {
      const creates = tables.reverse().map((name) =>
        `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, n, pad);`
      );
      commit([...views, ...creates, insert("a", 40), insert("b", 30)].join(""), true);
    };
    const check = async (read: Promise<string | null>): Promise<void> => {
      const first = results.length - 1;
      const result = await read;
      const allowed = results.slice(first);
      assert.ok(
        result === null || allowed.includes(result),
        `Follower read: seed ${seed} returned ${result}, expected ${allowed.join(" or ")}`,
      );
    };
    const updateAndFlush = () => {
      commit("UPDATE a SET n = n + 1");
      // A torn read then matches no committed state.
      commit(
        `DELETE FROM a WHERE id % 7 = ${prng.range(0, 6)}; ${
          insert("a", 9)
        } UPDATE a SET n = n + 1`,
      );
      follower.machine.onOversized();
    };
    const events: (() => Promise<void> | void)[] = [
      () => commit(insert("a", prng.range(1, 20))),
      () => commit(insert("a", prng.pick([1_100, 2_100]))),
      updateAndFlush,
      () => {
        commit(`DELETE FROM a WHERE id > 30; ${insert("a", 1)} VACUUM`);
        follower.machine.onOversized();
      },
      async () => {
        importSwapped();
        await check(follower.answer(SCAN));
        importSwapped();
      },
      () => follower.installSnapshot(),
      () => [...follower.processes].at(-1)?.kill(),
      () => [...follower.processes][0]?.kill(),
    ];
    importSwapped();
    // At first, all pages are in the database file, where a flush can overwrite them.
    for (const event of [updateAndFlush, ...prng.shuffle(events)]) {
      await follower.answer("SELECT 1");
      const reads = [check(follower.read(SLOW_SCAN)), check(follower.read(SCAN))];
      const during = sleep(runtime.clock, prng.range(5, 30)).then(event);
      await Promise.all([...reads, during.then(() => check(follower.answer(SCAN)))]);
    }
    assert.equal(await follower.answer("PRAGMA integrity_check"), "ok");
  });
}
