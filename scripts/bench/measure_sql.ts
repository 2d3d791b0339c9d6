/**
 * Compares the SQL store with dqlite and PostgreSQL, each with three nodes and durable commits.
 *
 * Usage: bun scripts/bench/measure_sql.ts [--binary dist/raft] [--older BINARY]
 *   [--systems raft,dqlite,postgres] [--loads insert,read,lone-insert,lone-read,rows,interactive,batch]
 *   [--warm-up 10] [--rounds 5] [--seconds 3] [--in-flight 64]
 *   or:  bun scripts/bench/measure_sql.ts [--binary dist/raft] [--older BINARY] --puts
 *   or:  bun scripts/bench/measure_sql.ts [--binary dist/raft] --data MIB [--rate 20] [--trickle 180]
 *   [--steps import,index,drop-column,rebuild,crash,new-server,backup,restore]
 *   or:  bun scripts/bench/measure_sql.ts [--binary dist/raft] --subscribers N [--rate 20]
 *   [--at leader|follower] [--keys integer|uuid]
 *
 * All systems start once and keep running. For each load, every system is warmed up, and then the
 * systems alternate. Each pair of a system and a load takes warm-up + rounds × seconds.
 *
 * --older adds another binary of this project as a system. The system "locks" is this project while
 * a client holds ten locks. --puts measures puts on key-value clusters, with the same schedule.
 *
 * Loads:
 *   insert, read    one row
 *   lone-insert     "insert", with one request at a time, whatever --in-flight is
 *   lone-read       the same for "read"
 *   rows            reads 1,000 rows of four columns
 *   scan            reads a table of 32 MiB, which exceeds SQLite's cache; only for this project
 *   interactive     a transaction of five statements in seven round trips
 *   batch           the same in one round trip (for dqlite, in seven)
 *   follower-read   "read", sent to a follower; only for this project
 *   follower-mixed  the same, but every 50th request is an update
 *
 * dqlite allows one writer, so its writes use one connection. PostgreSQL's failover includes no
 * failure detection. Only this project confirms its leadership with a quorum before a read.
 *
 * Each table has the rate, and the CPU time per transaction: of all three nodes, of the leader with
 * its child processes, of those children alone, and of both followers. It also shows the first
 * seconds of the warm-up. Only the first load starts on new processes.
 *
 * --data follows the life of a database of that size, on three nodes in TMPDIR, with a secret. It
 * needs sqlite3. A second process reads on the leader, reads on a follower, and writes, each up to
 * --rate times per second.
 *
 * The exit code is 1 after a wrong row, a report of damage, an unplanned election or a
 * failed request. Only a write that waits for a migration may fail, with QUEUE_TIMEOUT. The steps
 * run in this order:
 *   import          raft sql import; every run begins with this step or the next one
 *   import-crash    the same, but the leader is killed and restarted in the middle
 *   index           CREATE INDEX
 *   trickle         two inserts per second for --trickle seconds, to measure the bytes written
 *   backfill        updates every row, in transactions of 1 MiB
 *   drop-column     ALTER TABLE DROP COLUMN
 *   rebuild         copies the table, as a migration from drizzle-kit does
 *   rebuild-pause   the same, but the leader is paused for 0.7 s during the replication
 *   crash           kills and restarts the leader
 *   new-server      replaces a follower with an empty server
 *   backup          raft backup run
 *   restore         "backup", and then the recovery from the loss of all servers
 *
 * --subscribers measures that many users, each with an own live query that has a join, at --rate
 * writes per second. One node, --at, serves them all. --keys is the type of the primary keys. The
 * subscribers run in another process than the writer. It uses --warm-up, --rounds and --seconds.
 *
 * The comparison needs the Debian packages wrk, gcc, libdqlite-dev and postgresql. It uses the
 * PostgreSQL of the first pg_config in PATH.
 */
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join, resolve } from "node:path";
import { describeMachine } from "./machine.ts";
import { printRow } from "./print_row.ts";
import { useScratchFolder } from "./scratch_folder.ts";
import { comparePuts } from "./sql/key_puts.ts";
import { measureLife } from "./sql/life/life.ts";
import { measureSubscribers } from "./sql/live_subscribers.ts";
import {
  KEYS,
  retry,
  type SqlLoad,
  type SqlSystem,
  startDqlite,
  startOwn,
  startPostgres,
  startSqlCluster,
} from "./sql/sql_systems.ts";
import { compareWarm, type Contender } from "./sql/warm_rounds.ts";
import {
  readChoices,
  readOptionalNumber,
  readOptions,
  readWholeNumber,
  refuse,
} from "../command_line.ts";

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: "dist/raft" },
  "older": { type: "string" },
  "systems": { type: "string", default: "raft,dqlite,postgres" },
  "loads": { type: "string", default: "insert,read,lone-insert,lone-read,rows,interactive,batch" },
  "puts": { type: "boolean", default: false },
  "warm-up": { type: "string", default: "10" },
  "rounds": { type: "string", default: "5" },
  "seconds": { type: "string", default: "3" },
  "in-flight": { type: "string", default: "64" },
  "subscribers": { type: "string" },
  "rate": { type: "string", default: "20" },
  "at": { type: "string", default: "leader" },
  "keys": { type: "string", default: "integer" },
  "data": { type: "string" },
  "steps": {
    type: "string",
    default: "import,index,drop-column,rebuild,crash,new-server,backup,restore",
  },
  "trickle": { type: "string", default: "180" },
});
const binary = resolve(values.binary);
const schedule = {
  warmUpSeconds: readWholeNumber(values, "warm-up"),
  seconds: readWholeNumber(values, "seconds"),
  rounds: readWholeNumber(values, "rounds"),
};
const inFlight = readWholeNumber(values, "in-flight");

function chooseOne<T>(option: "at" | "keys", choices: Record<string, T>): T {
  const name = values[option];
  return choices[name] ?? refuse(`--${option}: expected ${Object.keys(choices)}, not "${name}"`);
}

const INSERT = `INSERT INTO events (account, body) VALUES (:key, '${"x".repeat(100)}')`;
const READ = "SELECT balance FROM accounts WHERE id = :key";
const ROWS = "SELECT id, name, price, stock FROM products";
const SCAN = "SELECT sum(length(body)) FROM documents";
const SCAN_ROWS = 300_000;
const UPDATE = "UPDATE accounts SET balance = balance + 1 WHERE id = :key";
const RESTOCK = "UPDATE products SET stock = (stock + 1) % 97 WHERE id = :key % 1000 + 1";
const TRANSACTION = ["BEGIN", READ, UPDATE, INSERT, UPDATE, INSERT, "COMMIT"];

/** A workload's own `inFlight` overrides --in-flight. */
type Workload = Omit<SqlLoad, "seconds" | "inFlight"> & { readonly inFlight?: number };

const loads = readChoices<"loads", Workload>(values, "loads", {
  insert: { statements: [INSERT] },
  read: { statements: [READ] },
  "lone-insert": { statements: [INSERT], inFlight: 1 },
  "lone-read": { statements: [READ], inFlight: 1 },
  rows: { statements: [ROWS] },
  scan: { statements: [SCAN], inFlight: 1 },
  interactive: { statements: TRANSACTION },
  batch: { statements: TRANSACTION, isBatch: true },
  "follower-read": { statements: [READ], isAtFollower: true },
  "follower-mixed": { statements: [READ], isAtFollower: true, occasionalWrite: RESTOCK },
});
const systems = readChoices<"systems", typeof startDqlite>(values, "systems", {
  raft: () => startOwn(binary),
  locks: () => startOwn(binary, [], { lockCount: 10 }),
  dqlite: startDqlite,
  postgres: startPostgres,
});
const { older } = values;
if (older !== undefined) systems.push(["older", () => startOwn(resolve(older))]);

interface Running {
  readonly name: string;
  readonly system: SqlSystem;
  /** The acknowledged writes of all loads. */
  readonly expected: { inserts: number; updates: number };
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
  if (!loads.some(([name]) => name === "scan")) return;
  await execute(
    `CREATE TABLE documents AS
     WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${SCAN_ROWS})
     SELECT hex(randomblob(50)) AS body FROM n`,
  );
}

function contenderOf({ name, system, expected }: Running, load: Workload): Contender {
  const run = async (seconds: number): Promise<number[]> => {
    const result = await system.load({ inFlight, ...load, seconds });
    expected.inserts += result[0]! * load.statements.filter((sql) => sql === INSERT).length;
    expected.updates += result[0]! * load.statements.filter((sql) => sql === UPDATE).length;
    return result;
  };
  return { name, pids: system.pids, run };
}

async function measureFailover({ name, system, expected }: Running): Promise<void> {
  const { execute } = system;
  const startMs = performance.now();
  await system.killLeader();
  await retry("a write", () => execute("INSERT INTO events (account) VALUES (0)"));
  printRow(name, performance.now() - startMs);
  const inserts = await execute("SELECT count(body) FROM events");
  const updates = await execute("SELECT sum(balance) FROM accounts");
  assert.deepEqual({ inserts, updates }, expected, "The new leader is missing a commit");
}

async function compare(folder: string): Promise<void> {
  const all: Running[] = [];
  try {
    for (const [name, start] of systems) {
      const system = await start(mkdtempSync(join(folder, name)));
      all.push({ name, system, expected: { inserts: 0, updates: 0 } });
      await createTables(system);
    }
    for (const [name, load] of loads) {
      const able = all.filter(({ system }) => !load.isAtFollower || system.servesAtFollowers);
      await compareWarm(name, able.map((running) => contenderOf(running, load)), schedule);
    }
    console.log();
    printRow("one failover", "ms");
    for (const running of all) await measureFailover(running);
  } finally {
    await Promise.all(all.map(({ system }) => system.stop()));
  }
}

const folder = useScratchFolder();
console.log(JSON.stringify(describeMachine()));
const mebibytes = readOptionalNumber(values, "data");
const subscribers = readOptionalNumber(values, "subscribers");
if (values.puts) {
  const binaries = { raft: binary, ...(older === undefined ? {} : { older: resolve(older) }) };
  await comparePuts(binaries, { ...schedule, inFlight });
} else if (subscribers !== undefined) {
  const load = {
    ...schedule,
    subscribers,
    writesPerSecond: readWholeNumber(values, "rate"),
    isAtLeader: chooseOne("at", { leader: true, follower: false }),
    hasUuids: chooseOne("keys", { integer: false, uuid: true }),
  };
  const cluster = await startSqlCluster(binary);
  await measureSubscribers(cluster, load).finally(() => cluster.base.dispose());
} else if (mebibytes !== undefined) {
  await measureLife(binary, values.steps.split(","), {
    folder,
    mebibytes,
    perSecond: readWholeNumber(values, "rate"),
    trickleSeconds: readWholeNumber(values, "trickle"),
  });
} else await compare(folder);
