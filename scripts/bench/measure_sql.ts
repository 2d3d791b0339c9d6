/**
 * Compares the SQL store with dqlite and PostgreSQL, each with three nodes and durable commits.
 *
 * Usage: bun scripts/bench/measure_sql.ts [--binary dist/raft] [--older BINARY]
 *   [--systems raft,dqlite,postgres] [--loads insert,read,rows,interactive,batch]
 *   [--rounds 3] [--seconds 3] [--in-flight 64]
 *   or:  bun scripts/bench/measure_sql.ts [--binary dist/raft] --data MIB | --transaction MIB
 *
 * The systems alternate, with a new cluster in each round. Each load has a warm-up of one second.
 * --older adds another binary of this project as a system. "rows" reads 1,000 rows of four columns.
 * "interactive" is a transaction of five statements in seven round trips, and "batch" is the same
 * in one (for dqlite, also in seven). dqlite allows one writer, so its writes use one connection.
 * PostgreSQL's failover includes no failure detection. Only this project confirms its leadership
 * with a quorum before a read.
 *
 * The first table has the rates. The others have the CPU time per transaction: of all three nodes,
 * and then of the leader's main process, of its child processes, and of the two followers together.
 *
 * --data and --transaction measure the snapshots, restarts and memory of the SQL store, after
 * writing that much data in small transactions or in one.
 *
 * The comparison needs the Debian packages wrk, gcc, libdqlite-dev and postgresql.
 */
import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { exitOnSignal } from "./exit_on_signal.ts";
import { type Figures, mediansOf } from "./figures.ts";
import { describeMachine } from "./machine.ts";
import { printRow } from "./print_row.ts";
import { childProcessorSeconds, processorSeconds } from "./processes.ts";
import { measureLargeData } from "./sql/large_data.ts";
import {
  KEYS,
  retry,
  type SqlSystem,
  startDqlite,
  startOwn,
  startPostgres,
  startSqlCluster,
} from "./sql/sql_systems.ts";
import { readOptionalNumber, readOptions, readWholeNumber, refuse } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: "dist/raft" },
  "older": { type: "string" },
  "systems": { type: "string", default: "raft,dqlite,postgres" },
  "loads": { type: "string", default: "insert,read,rows,interactive,batch" },
  "rounds": { type: "string", default: "3" },
  "seconds": { type: "string", default: "3" },
  "in-flight": { type: "string", default: "64" },
  "data": { type: "string" },
  "transaction": { type: "string" },
});
const binary = resolve(values.binary);
const seconds = readWholeNumber(values, "seconds");
const inFlight = readWholeNumber(values, "in-flight");

function choose<T>(option: "systems" | "loads", choices: Record<string, T>): [string, T][] {
  return values[option].split(",").map((name) => [
    name,
    choices[name] ?? refuse(`--${option}: expected ${Object.keys(choices)}, not "${name}"`),
  ]);
}

const INSERT = `INSERT INTO events (account, body) VALUES (:key, '${"x".repeat(100)}')`;
const READ = "SELECT balance FROM accounts WHERE id = :key";
const ROWS = "SELECT id, name, price, stock FROM products";
const UPDATE = "UPDATE accounts SET balance = balance + 1 WHERE id = :key";
const TRANSACTION = ["BEGIN", READ, UPDATE, INSERT, UPDATE, INSERT, "COMMIT"];

const loads = choose<{ statements: string[]; isBatch?: boolean }>("loads", {
  insert: { statements: [INSERT] },
  read: { statements: [READ] },
  rows: { statements: [ROWS] },
  interactive: { statements: TRANSACTION },
  batch: { statements: TRANSACTION, isBatch: true },
});
const systems = choose<typeof startDqlite>("systems", {
  raft: () => startOwn(binary),
  dqlite: startDqlite,
  postgres: startPostgres,
});
const { older } = values;
if (older !== undefined) systems.splice(1, 0, ["older", () => startOwn(resolve(older))]);

const CPU_PARTS = ["all nodes", "leader", "leader's children", "followers"];

/** Returns the CPU seconds so far, for each of `CPU_PARTS`. */
function cpuSecondsOf([leader, ...followers]: readonly number[]): number[] {
  const [own, children] = [processorSeconds(leader!)!, childProcessorSeconds(leader!)];
  let others = 0;
  for (const pid of followers) others += processorSeconds(pid)! + childProcessorSeconds(pid);
  return [own + children + others, own, children, others];
}

async function createTables({ execute, serial }: SqlSystem): Promise<void> {
  await execute(`CREATE TABLE events (id ${serial} PRIMARY KEY, account INTEGER, body TEXT)`);
  await execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER)");
  await execute(
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${KEYS})
     INSERT INTO accounts SELECT i, 0 FROM n`,
  );
  await execute(
    "CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT, price FLOAT, stock INTEGER)",
  );
  await execute(
    `INSERT INTO products SELECT id, 'Product number ' || id, id / 4.0, id % 97
     FROM accounts WHERE id <= 1000`,
  );
}

async function measure(system: SqlSystem): Promise<Figures> {
  const { execute } = system;
  await createTables(system);
  const figures: Record<string, number> = {};
  const expected = { inserts: 0, updates: 0 };
  for (const [name, load] of loads) {
    for (const duration of [1, seconds]) {
      const pids = await system.pids();
      const before = cpuSecondsOf(pids);
      const [count, elapsed] = await system.load({ ...load, inFlight, seconds: duration });
      cpuSecondsOf(pids).forEach((after, at) => {
        figures[`${name}, ${CPU_PARTS[at]}`] = 1e6 * (after - before[at]!) / count!;
      });
      expected.inserts += count! * load.statements.filter((sql) => sql === INSERT).length;
      expected.updates += count! * load.statements.filter((sql) => sql === UPDATE).length;
      figures[name] = count! / elapsed!;
    }
  }
  const startMs = performance.now();
  await system.killLeader();
  await retry("a write", () => execute("INSERT INTO events (account) VALUES (0)"));
  figures["failover"] = performance.now() - startMs;
  const inserts = await execute("SELECT count(body) FROM events");
  const updates = await execute("SELECT sum(balance) FROM accounts");
  assert.deepEqual({ inserts, updates }, expected, "The new leader is missing a commit");
  return figures;
}

async function compare(folder: string): Promise<void> {
  const results = new Map(systems.map(([name]) => [name, [] as Figures[]]));
  const names = loads.map(([name]) => name);
  const printRates = (title: string, figures: Figures): void =>
    printRow(title, ...[...names, "failover"].map((name) => figures[name]!));
  printRow("transactions/s", ...names, "failover ms");
  for (let round = 1; round <= readWholeNumber(values, "rounds"); round += 1) {
    for (const [name, start] of systems) {
      const system = await start(mkdtempSync(join(folder, name)));
      const figures = await measure(system).finally(system.stop);
      printRates(`${name}, round ${round}`, figures);
      results.get(name)!.push(figures);
    }
    systems.push(systems.shift()!);
  }
  for (const [name, all] of results) printRates(`${name}, median`, mediansOf(all));
  for (const part of CPU_PARTS) {
    console.log();
    printRow(`CPU µs/transaction, ${part}`, ...names);
    for (const [name, all] of results) {
      const medians = mediansOf(all);
      printRow(`${name}, median`, ...names.map((load) => medians[`${load}, ${part}`]!));
    }
  }
}

const folder = mkdtempSync(join(tmpdir(), "raft-sql-"));
// PostgreSQL may run as another user.
chmodSync(folder, 0o711);
process.env["TMPDIR"] = folder;
exitOnSignal();
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
console.log(JSON.stringify(describeMachine()));
const mebibytes = readOptionalNumber(values, "transaction") ?? readOptionalNumber(values, "data");
if (mebibytes === undefined) await compare(folder);
else {
  const cluster = await startSqlCluster(binary);
  const isOneTransaction = values.transaction !== undefined;
  await measureLargeData(cluster, { mebibytes, isOneTransaction }).catch((error) => {
    cluster.base.showLogs();
    throw error;
  });
  await cluster.base.dispose();
}
