/**
 * Runs `raft sql migrate` from two deployments at once, under writers, while leaders are killed.
 * The test watches the traffic of the cluster, so each kill hits a chosen step of a migration.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { MIGRATE_SEEDS, seedsOf } from "../kit/slice.ts";
import { elapse, eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import type { Traffic } from "./kit/peer_proxies.ts";
import { assertExit } from "./kit/run_raft.ts";
import { HranaError, HranaStream, SqlCluster } from "./kit/sql_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

/** Each run kills one leader at each of these moments. */
const MOMENTS = [
  // The transaction is open, and the statements of the file are on their way.
  "statements",
  // All statements have run, but the leader never receives COMMIT.
  "before_commit",
  // The leader has received COMMIT, and is sending the log entry. At most one follower receives it.
  "replication",
  // The leader has committed, but the deployment never receives the response.
  "response",
] as const;
type Moment = typeof MOMENTS[number];

const FILE_COUNT = 14;
/** How many migrations may commit undisturbed before the next kill. */
const SPARED_MAX = 2;
/** A leader's message with a log entry is larger than this, and a heartbeat is smaller. */
const HEARTBEAT_BYTES_MAX = 160;
const WRITERS = 3;
const PAUSE_MS = 10;
const RETRYABLE_EXITS: readonly unknown[] = [5, 6, 7];
/** Every file has this statement, which counts how often the file has run. */
const COUNT_RUN = "INSERT INTO runs VALUES";

const FIRST_FILE = `CREATE TABLE runs (name TEXT);
CREATE TABLE "events" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "body" TEXT NOT NULL);
CREATE TABLE notes (event INTEGER REFERENCES events (id) ON DELETE CASCADE);
INSERT INTO events VALUES (1, 'first');
INSERT INTO notes VALUES (1);`;

/** Adds the last of the columns to the writers' table, in the form that Prisma generates. */
function rebuildOf(columns: readonly string[]): string {
  const copied = ["id", "body", ...columns.slice(0, -1)].map((name) => `"${name}"`).join(", ");
  return `-- RedefineTables
PRAGMA defer_foreign_keys=ON;
PRAGMA foreign_keys=OFF;
CREATE TABLE "new_events" (
    "id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT,
    "body" TEXT NOT NULL,
    ${columns.map((name) => `"${name}" INTEGER NOT NULL DEFAULT 0`).join(",\n    ")}
);
INSERT INTO "new_events" (${copied}) SELECT ${copied} FROM "events";
DROP TABLE "events";
ALTER TABLE "new_events" RENAME TO "events";
PRAGMA foreign_keys=ON;
PRAGMA defer_foreign_keys=OFF;`;
}

/** Each later file would succeed a second time, so only the command prevents a repetition. */
function writeMigrations(folder: string, prng: Prng): { names: string[]; columns: string[] } {
  const columns: string[] = [];
  const names = Array.from({ length: FILE_COUNT }, (_, at) => `${at + 1}_change`);
  for (const [at, name] of names.entries()) {
    const rebuilds = at > 0 && prng.chance(0.7);
    if (rebuilds) columns.push(`column_${at}`);
    const change = at === 0 ? FIRST_FILE : rebuilds ? rebuildOf(columns) : "";
    mkdirSync(join(folder, name), { recursive: true });
    writeFileSync(join(folder, name, "migration.sql"), `${change}\n${COUNT_RUN} ('${name}');\n`);
  }
  return { names, columns };
}

class Writers {
  readonly acknowledged: string[] = [];
  isStopping = false;
  #count = 0;

  async run(cluster: SqlCluster, prng: Prng): Promise<void> {
    for (; !this.isStopping; await elapse(PAUSE_MS)) {
      const body = `event ${this.#count += 1}`;
      const hasTable = this.acknowledged.length > 0;
      const stream = new HranaStream(() => cluster.urlOf(prng.pick(cluster.base.nodes)));
      try {
        await stream.execute(`INSERT INTO events (body) VALUES ('${body}')`, { closes: true });
        this.acknowledged.push(body);
      } catch (error) {
        // A failover may fail a write, but no writer may see half of a rebuild.
        if (hasTable && error instanceof HranaError) assert.doesNotMatch(error.code, /^SQLITE/);
      }
    }
  }
}

/** Kills the leader at each moment, and restarts it after a number of acknowledged writes. */
class Killer {
  readonly restarts: Promise<void>[] = [];
  readonly #cluster: SqlCluster;
  readonly #writers: Writers;
  readonly #plan: { moment: Moment; spared: number; isDelivered: boolean; writes: number }[];
  readonly #down = new Set<TestNode>();
  readonly #kills: { moment: Moment; file: string; commitCount: number }[] = [];
  /** The file of each COMMIT request, and the file whose statements were sent last. */
  readonly #commits: string[] = [];
  #file = "";
  /** The COMMIT whose replication or response the next kill interrupts. */
  #commit: Traffic | null = null;

  constructor(cluster: SqlCluster, writers: Writers, prng: Prng) {
    this.#cluster = cluster;
    this.#writers = writers;
    this.#plan = prng.shuffle([...MOMENTS]).map((moment) => ({
      moment,
      spared: prng.range(0, SPARED_MAX),
      isDelivered: prng.chance(0.5),
      writes: prng.range(0, 10),
    }));
  }

  /** Each kill's moment, and whether a deployment had to commit the interrupted file afterwards. */
  get outcomes(): string[] {
    return this.#kills.map(({ moment, file, commitCount }) =>
      `${moment}: ${this.#commits.includes(file, commitCount) ? "repeated" : "committed"}`
    );
  }

  /** Returns false if the chunk must be lost. */
  filter(traffic: Traffic): boolean {
    const { chunk, fromId, toId } = traffic;
    if (this.#down.values().some(({ id }) => id === fromId || id === toId)) return false;
    const text = Buffer.from(chunk).toString("latin1");
    return fromId === 0 ? this.#filterRequest(traffic, text) : this.#filterOutput(traffic, text);
  }

  #filterRequest(traffic: Traffic, text: string): boolean {
    const file = text.includes(COUNT_RUN) ? /\d+_change/.exec(text)?.[0] : undefined;
    this.#file = file ?? this.#file;
    // The writers send no COMMIT, and a deployment sends it only while it has the write lock.
    const isCommit = text.includes('"sql":"COMMIT"');
    if (isCommit) this.#commits.push(this.#file);
    // A COMMIT that is resent to a new leader fails, and later responses belong to other requests.
    const isNextRequest = traffic.connection === this.#commit?.connection && text.includes('"sql"');
    if (isNextRequest) this.#commit = null;
    const next = this.#plan[0];
    if (next === undefined) return true;
    const { moment } = next;
    if (next.spared > 0) next.spared -= Number(isCommit);
    else if (moment === "statements") return file === undefined || this.#kill(traffic.toId, moment);
    else if (isCommit && moment === "before_commit") return this.#kill(traffic.toId, moment);
    else if (isCommit) this.#commit = traffic;
    return true;
  }

  #filterOutput({ chunk, fromId, toId, connection }: Traffic, text: string): boolean {
    if (fromId !== this.#commit?.toId) return true;
    if (connection === this.#commit.connection && text.includes("step_results")) {
      return this.#kill(fromId, "response");
    }
    const { moment, isDelivered } = this.#plan[0]!;
    if (moment !== "replication" || toId === 0 || chunk.length <= HEARTBEAT_BYTES_MAX) return true;
    this.#kill(fromId, moment);
    return isDelivered;
  }

  #kill(id: number, moment: Moment): false {
    const node = this.#cluster.base.node(id);
    node.signal("SIGKILL");
    this.#down.add(node);
    this.#commit = null;
    this.#kills.push({ moment, file: this.#file, commitCount: this.#commits.length });
    this.restarts.push(this.#restart(node, this.#plan.shift()!.writes));
    return false;
  }

  async #restart(node: TestNode, writes: number): Promise<void> {
    const { acknowledged } = this.#writers;
    const enough = acknowledged.length + writes;
    await node.process.ended;
    // Two dead nodes leave no quorum, so no more writes would be acknowledged.
    const look = (): true | null =>
      acknowledged.length >= enough || this.#down.size > 1 || this.#writers.isStopping || null;
    await eventually({ what: "writes after a kill", look });
    node.spawn(this.#cluster.flagsOf(node));
    this.#down.delete(node);
  }
}

/** Repeats the command as a deployment script would. Returns the exit codes of failed attempts. */
async function deploy(cluster: SqlCluster, folder: string): Promise<unknown[]> {
  const { members } = await cluster.client.status();
  const proxies = members.map(({ address }) => address);
  const exits: unknown[] = [];
  const look = async () => {
    const result = await cluster.base.run(["sql", "migrate", folder], proxies);
    if (!RETRYABLE_EXITS.includes(result.exit)) return result;
    exits.push(result.exit);
    return null;
  };
  assertExit(await eventually({ what: "a deployment to finish", look }), 0);
  return exits;
}

async function migrateThroughKills(cluster: SqlCluster, seed: number): Promise<void> {
  const prng = new Prng(`migrate ${seed}`);
  const folder = join(cluster.base.folder, "migrations");
  const { names, columns } = writeMigrations(folder, prng);
  const writers = new Writers();
  const killer = new Killer(cluster, writers, prng);
  await cluster.start();
  await cluster.base.caughtUp();
  cluster.base.filterTraffic((traffic) => killer.filter(traffic));

  const deployments = [deploy(cluster, folder), deploy(cluster, folder)];
  const writing = Array.from(
    { length: WRITERS },
    (_, at) => writers.run(cluster, prng.fork(`writer ${at}`)),
  );
  const stopping = Promise.allSettled(deployments).then(() => writers.isStopping = true);
  await Promise.allSettled([stopping, ...writing]);
  await Promise.all([...killer.restarts, ...writing]);
  const exits = (await Promise.all(deployments)).flat();
  await Promise.all(cluster.base.nodes.map((node) => node.ready()));
  await cluster.base.caughtUp();

  const listOf = async (sql: string): Promise<string[]> => (await cluster.execute(sql)).flat();
  assert.deepEqual(await listOf("SELECT name FROM runs ORDER BY rowid"), names);
  assert.deepEqual(await listOf("SELECT name FROM _raft_migrations ORDER BY id"), names);
  const actualColumns = await listOf("SELECT name FROM pragma_table_info('events')");
  assert.deepEqual(actualColumns, ["id", "body", ...columns]);
  assert.deepEqual(await listOf("SELECT event FROM notes"), ["1"], "no rebuild cascades");
  const bodies = await listOf("SELECT body FROM events");
  const stored = new Set(bodies);
  assert.deepEqual(writers.acknowledged.filter((body) => !stored.has(body)), [], "lost writes");
  assert.equal(bodies.length, stored.size, "no write is stored twice");

  const kills = killer.outcomes;
  console.log(JSON.stringify({ seed, kills, exits, writes: writers.acknowledged.length }));
  assert.ok(!kills.includes("response: repeated"), "an acknowledged COMMIT survives its leader");
  assert.equal(kills.length, MOMENTS.length, "every planned kill has happened");
  assert.ok(writers.acknowledged.length > 0, "the writers ran between the migrations");
}

describe("raft sql migrate from two deployments, while leaders are killed", () => {
  for (const seed of seedsOf(MIGRATE_SEEDS)) {
    const name = `applies each file once and loses no write, seed ${seed}`;
    it(name, { timeout: TEST_TIMEOUT_MS }, async () => {
      // Behind a proxy, a dead leader refuses no connections, so its followers need the timeout.
      const flags = ["--election-timeout", "600ms"];
      const cluster = await SqlCluster.create({ isProxied: true, flags });
      try {
        await migrateThroughKills(cluster, seed);
      } catch (error) {
        cluster.base.showLogs();
        throw error;
      } finally {
        await cluster.base.dispose();
      }
    });
  }
});
