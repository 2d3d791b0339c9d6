/** The replicated SQLite example: determinism, snapshots, restarts and the package's test tools. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import SqliteMachine from "../../../examples/sqlite_state/machine.ts";
import { decodeResponse, type Statement } from "../../../examples/sqlite_state/request.ts";
import { Raft, silentLogger } from "../../../mod.ts";
import { type Prng, rehearse, simulateStateMachine } from "../../../src/tools/testing/mod.ts";
import { stateMachineChecks } from "../../../src/tools/testing/state_machine_contract.ts";

const needsSqlite = {
  skip: process.getBuiltinModule?.("node:sqlite") === undefined && "needs node:sqlite (Node 22.16)",
  timeout: 120_000,
};

const NOW_MS = Date.UTC(2001, 1, 3, 4, 5, 6, 789);
const text = (sql: string) => new TextEncoder().encode(sql);
const request = (...statements: Statement[]) => text(JSON.stringify({ statements, nowMs: NOW_MS }));
const TABLE = "CREATE TABLE IF NOT EXISTS t (k UNIQUE, v, at DEFAULT CURRENT_TIMESTAMP)";

const workload = {
  name: "SQLite",
  createMachine: () => new SqliteMachine(),
  createCommand: (prng: Prng) =>
    request(
      [TABLE],
      prng.pick<Statement>([
        ["INSERT INTO t (k, v) VALUES (?, random())", prng.range(0, 20)],
        ["UPDATE t SET v = randomblob(9), at = unixepoch() WHERE k = ?", prng.range(0, 20)],
        ["DELETE FROM t WHERE k = ? RETURNING v", prng.range(0, 20)],
      ]),
    ),
  queries: [text("SELECT * FROM t ORDER BY k")],
};

class Replica {
  readonly machine = new SqliteMachine();
  readonly path: string;
  #index = 0;

  constructor(folder: string) {
    this.machine.openState({ dataPath: this.path = mkdtempSync(`${folder}/`) });
  }

  apply(command: Uint8Array | string) {
    const bytes = typeof command === "string" ? request([command]) : command;
    return decodeResponse(
      this.machine.apply(bytes, { index: ++this.#index, term: 1, logTimeMs: 0 }),
    );
  }

  /** Returns the values of the first row. */
  row(sql: string): unknown[] {
    const response = this.apply(sql);
    assert.ok("results" in response && "rows" in response.results[0]!, JSON.stringify(response));
    return Object.values(response.results[0].rows[0]!);
  }

  restore(chunks: Iterable<Uint8Array>): Promise<void> {
    return this.machine.restoreSnapshot(async function* () {
      yield* chunks;
    }());
  }

  /** Starts a snapshot, and returns a function that reads the rest of it. */
  beginSnapshot(): () => Uint8Array[] {
    const chunks = this.machine.takeSnapshot();
    const first = chunks.next().value!;
    return () => [first, ...{ [Symbol.iterator]: () => chunks }];
  }
}

function test(title: string, body: (open: () => Replica, folder: string) => unknown): void {
  it(title, needsSqlite, async () => {
    const folder = mkdtempSync(join(tmpdir(), "sqlite-state-"));
    const replicas: Replica[] = [];
    try {
      await body(() => replicas[replicas.push(new Replica(folder)) - 1]!, folder);
    } finally {
      for (const { machine } of replicas) machine.closeState();
      rmSync(folder, { recursive: true });
    }
  });
}

describe("the sqlite_state example", () => {
  test("draws the same random values on every replica, and new ones for each command", (open) => {
    const [one, other] = [open(), open()];
    const sql = "SELECT random() AS a, random() AS b, randomblob(40)";
    const [first, second] = [one.row(sql), one.row(sql)];
    assert.deepEqual([other.row(sql), other.row(sql)], [first, second]);
    assert.equal(new Set([...first, ...second]).size, 6);
  });

  test("uses the time in the command, also in defaults and triggers", (open) => {
    const replica = open();
    assert.deepEqual(
      replica.row(
        "SELECT date(), time('NOW'), datetime('now', '+1 day'), strftime('%Y'), unixepoch(), " +
          "time('subsec'), timediff('now', '2001-02-03'), date(x'6e6f77'), date('1999-09-09')",
      ),
      [
        ...["2001-02-03", "04:05:06", "2001-02-04 04:05:06", "2001", 981173106, "04:05:06.789"],
        ...["+0000-00-00 04:05:06.789", "2001-02-03", "1999-09-09"],
      ],
    );
    replica.apply(TABLE);
    replica.apply("CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET v = CURRENT_DATE; END");
    replica.apply("INSERT INTO t (k) VALUES (1)");
    assert.deepEqual(replica.row("SELECT v, at FROM t"), ["2001-02-03", "2001-02-03 04:05:06"]);
  });

  test("rolls back a command that fails or could differ between replicas", (open) => {
    const replica = open();
    replica.apply(TABLE);
    const state = () => [...replica.machine.canonicalState()];
    const before = state();
    for (
      const sql of [
        "INSERT OR ROLLBACK INTO t (k) VALUES (1)",
        "INSERT INTO missing VALUES (1)",
        "SELECT datetime('now', 'localtime')",
        "SELECT last_insert_rowid()",
        "SELECT randomblob(1e9)",
        "SELECT timediff(1, 2, 3)",
        "CREATE TABLE temp.x (a)",
        "PRAGMA foreign_keys = OFF",
        "SELECT 1; DELETE FROM t",
        "COMMIT",
      ]
    ) assert.ok("error" in replica.apply(request(["INSERT INTO t (k) VALUES (1)"], [sql])), sql);
    assert.ok("error" in replica.apply(text("INSERT INTO t (k) VALUES ('without a time')")));
    const write = request(["INSERT INTO t (k) VALUES (2)"]);
    assert.ok("error" in decodeResponse(replica.machine.query(write, { logTimeMs: 0 })));
    assert.deepEqual(state(), before);
  });

  test("returns an error for a wrong deletion from a full-text index", (open) => {
    const replica = open();
    // Some builds of SQLite have no FTS5.
    if ("error" in replica.apply("CREATE VIRTUAL TABLE f USING fts5(a, content='')")) return;
    replica.apply("INSERT INTO f (rowid, a) VALUES (1, 'x')");
    assert.ok("error" in replica.apply("INSERT INTO f (f, rowid, a) VALUES ('delete', 5, 'y z')"));
    assert.deepEqual(replica.row("SELECT rowid FROM f('x')"), [1]);
  });

  test("rejects the largest rowid, after which SQLite would pick random ones", (open) => {
    const replica = open();
    const largest = "9223372036854775807";
    replica.apply("CREATE TABLE plain (id INTEGER PRIMARY KEY, rowid)");
    replica.apply("CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT)");
    for (const table of ["plain", "counted"]) {
      replica.apply(`INSERT INTO ${table} (id) VALUES (1)`);
      for (
        const sql of [
          `INSERT INTO ${table} (id) VALUES (${largest})`,
          `INSERT INTO ${table} (id) VALUES (${largest} - 2), (NULL)`,
          `UPDATE ${table} SET id = ${largest} RETURNING id`,
        ]
      ) assert.ok("error" in replica.apply(sql), sql);
      assert.deepEqual(replica.row(`INSERT INTO ${table} (id) VALUES (NULL) RETURNING id`), [2]);
    }
  });

  test("keeps overlapping snapshots frozen through large writes and a restore", async (open) => {
    const [replica, copy] = [open(), open()];
    replica.apply(TABLE);
    const empty = replica.beginSnapshot()();
    // Each write exceeds the size at which SQLite would run a checkpoint.
    const snapshots = [1, 2].map((key) => {
      replica.apply(`INSERT INTO t (k, v) VALUES (${key}, zeroblob(5e6))`);
      return replica.beginSnapshot();
    });
    replica.apply("UPDATE t SET k = k + 10, v = zeroblob(3e6)");
    await replica.restore(empty);
    for (const [at, finish] of snapshots.entries()) {
      await copy.restore(finish());
      assert.deepEqual(copy.row("SELECT max(k), min(length(v)) FROM t"), [at + 1, 5e6]);
    }
    assert.deepEqual(replica.row("SELECT count(*) FROM t"), [0]);
    assert.deepEqual(readdirSync(replica.path).filter((name) => name.startsWith("1.")), []);
  });

  test("rebuilds its file at each start, and passes a rehearsal", async (_, dataPath) => {
    const { createMachine, queries } = workload;
    for (const count of [1, 2, 3]) {
      const raft = await Raft.start({
        ...{
          nodeId: 1,
          dataPath,
          listen: "127.0.0.1:0",
          formation: { kind: "bootstrap" } as const,
        },
        ...{ stateMachine: createMachine(), logger: silentLogger, segmentBytes: 64 * 1024 },
      });
      try {
        const { result } = await raft.client.propose(
          request([TABLE], ["INSERT INTO t (v) VALUES (random())"], ["SELECT count(*) n FROM t"]),
        );
        assert.deepEqual(decodeResponse(result), {
          results: [{ changes: 0 }, { changes: 1 }, { rows: [{ n: count }] }],
        });
        if (count === 2) await raft.triggerSnapshot();
      } finally {
        await raft.stop();
      }
    }
    const code = { createMachine, createOldMachine: createMachine, clock: { nowMs: () => 0 } };
    const { faults, warnings, commands } = await rehearse({ ...code, dataPath, queries });
    assert.deepEqual([faults, warnings, commands], [[], [], 3]);
  });

  for (const { name, run } of stateMachineChecks(workload)) it(name, needsSqlite, run);

  it("survives crashes in the simulator", needsSqlite, async () => {
    await simulateStateMachine({ ...workload, seeds: 1, durationMs: 5_000, nodeCount: 3 });
  });
});
