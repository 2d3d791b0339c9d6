/**
 * The steps of a database's life. Each step leaves three running nodes.
 *
 * @module
 */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { TestNode } from "../../../../tests/e2e/kit/test_node.ts";
import { printRow } from "../../print_row.ts";
import { IS_INTACT, rangesOf, REBUILD, ROWS_PER_MIB } from "./documents.ts";
import type { Clients, Meter } from "./meter.ts";
import { runBatch } from "./run_batch.ts";
import type { Servers } from "./servers.ts";

const PAUSE_MS = 700;
/** The check of this many rows stays far below the time limit of a request. */
const CHECK_ROWS = 20_000;
const FIRST_QUERY = "SELECT title FROM documents WHERE id = 1";

export interface LifeSettings {
  readonly folder: string;
  readonly mebibytes: number;
  /** The highest request rate of each client of the application. */
  readonly perSecond: number;
  readonly trickleSeconds: number;
}

export class Steps {
  readonly rowCount: number;
  readonly #servers: Servers;
  readonly #meter: Meter;
  readonly #settings: LifeSettings;
  /** The file that is imported. sqlite3 then applies each migration to it. */
  readonly #file: string;
  readonly #backups: string;
  #acknowledgedBeforeBackup: readonly number[] = [];

  constructor(servers: Servers, meter: Meter, settings: LifeSettings) {
    this.rowCount = settings.mebibytes * ROWS_PER_MIB;
    this.#servers = servers;
    this.#meter = meter;
    this.#settings = settings;
    this.#file = join(settings.folder, "plain.db");
    this.#backups = join(settings.folder, "backups");
  }

  /** Runs statements on the plain file. */
  sqlite3(statements: readonly string[]): Promise<void> {
    const script = join(this.#settings.folder, "plain.sql");
    // Debian's build would overwrite every page that it frees.
    writeFileSync(script, ["PRAGMA secure_delete=off", ...statements, ""].join(";\n"));
    return this.#servers.run("sqlite3", "-bail", this.#file, `.read '${script}'`);
  }

  async import({ killsLeader }: { readonly killsLeader: boolean }): Promise<void> {
    const servers = this.#servers;
    const [first, second] = await servers.byRole();
    const { leader, follower } = await this.#clients(killsLeader ? first : null);
    // The tables do not exist yet, and a write would cancel the import.
    const sql = "SELECT count(*) FROM sqlite_schema";
    const upload = (): Promise<void> => servers.raft("sql", "import", this.#file);
    const crash = async (): Promise<void> => {
      await servers.kill(first);
      servers.start(first);
    };
    await this.#meter.measure({
      title: `import${killsLeader ? " with a leader crash" : ""}, until a query`,
      clients: { leader: { ...leader, sql }, follower: { ...follower, sql } },
      killsLeader,
      work: async () => {
        await (killsLeader ? this.#interrupt(upload, 1 / 2, crash) : upload());
        await runBatch(servers.apiOf(killsLeader ? second! : first), [FIRST_QUERY]);
      },
      plain: () => this.#copy(),
    });
  }

  async migrate(title: string, statements: readonly string[]): Promise<void> {
    const clients = await this.#clients();
    await this.#meter.measure({
      title,
      clients,
      isMigration: true,
      work: () => runBatch(clients.leader.api, statements),
      plain: () => this.sqlite3(statements),
    });
  }

  async rebuildWithPause(): Promise<void> {
    const [leader] = await this.#servers.byRole();
    const pause = async (): Promise<void> => {
      leader.signal("SIGSTOP");
      await sleep(PAUSE_MS);
      leader.signal("SIGCONT");
    };
    const clients = await this.#clients();
    await this.#meter.measure({
      title: `rebuild with a leader pause of ${PAUSE_MS} ms`,
      clients,
      isMigration: true,
      // The pause is early, so a read that it sends to the leader would wait there for long.
      work: () => this.#interrupt(() => runBatch(clients.leader.api, REBUILD), 1 / 4, pause),
      plain: () => this.sqlite3(REBUILD),
    });
  }

  async backfill(): Promise<void> {
    const updates = rangesOf(this.rowCount, ROWS_PER_MIB)
      .map((range) => `UPDATE documents SET version = version + 1 WHERE ${range}`);
    const clients = await this.#clients();
    await this.#meter.measure({
      title: "update every row, 1 MiB at a time",
      clients,
      work: async () => {
        for (const update of updates) await runBatch(clients.leader.api, [update]);
      },
      plain: () => this.sqlite3(updates),
    });
  }

  async trickle(): Promise<void> {
    const { writer } = await this.#clients();
    const { writtenMiB, seconds } = await this.#meter.measure({
      title: "two inserts per second",
      clients: { writer: { ...writer, perSecond: 2 } },
      isContinued: true,
      work: () => sleep(1_000 * this.#settings.trickleSeconds),
    });
    printRow("  MiB that one node writes per second", writtenMiB / seconds);
  }

  async crash(): Promise<void> {
    const servers = this.#servers;
    const [leader] = await servers.byRole();
    const clients = await this.#clients(leader);
    await this.#meter.measure({
      title: "leader crash, until a write",
      clients,
      killsLeader: true,
      isContinued: true,
      work: async () => {
        await servers.kill(leader);
        const update = "UPDATE documents SET version = version + 1 WHERE id = 1";
        await runBatch(clients.writer.api, [update]);
      },
    });
    await this.#meter.measure({
      title: "  restart, until caught up",
      clients: await this.#clients(),
      work: async () => {
        servers.start(leader);
        await servers.caughtUp();
      },
    });
  }

  /** Replaces a follower, so that the disk never holds a fourth copy. */
  async newServer(): Promise<void> {
    const servers = this.#servers;
    const lost = (await servers.byRole()).at(-1)!;
    await servers.destroy([lost]);
    await servers.raft("member", "remove", `${lost.id}`);
    await this.#meter.measure({
      title: "new server, until three healthy voters",
      clients: await this.#clients(),
      work: () => this.#growToThree(),
      plain: () => this.#copy(),
    });
  }

  async backup(): Promise<void> {
    mkdirSync(this.#backups);
    this.#acknowledgedBeforeBackup = this.#meter.acknowledged;
    await this.#meter.measure({
      title: "backup",
      clients: await this.#clients(),
      work: () => this.#servers.raft("backup", "run", this.#backups),
      plain: () => this.#copy(),
    });
  }

  async restore(): Promise<void> {
    const servers = this.#servers;
    await this.check();
    await servers.destroy(servers.running);
    this.#meter.acknowledged = this.#acknowledgedBeforeBackup;
    const node = await servers.create();
    const target = ["--data", node.dataPath, "--id", `${node.id}`];
    await this.#meter.measure({
      title: "restore",
      isContinued: true,
      work: () => servers.raft("backup", "restore", this.#backups, ...target),
      plain: () => this.#copy(),
    });
    await this.#meter.measure({
      title: "  first start, until a query",
      isContinued: true,
      work: async () => {
        servers.start(node);
        const hasRow = async (): Promise<boolean> =>
          (await runBatch(servers.apiOf(node), [FIRST_QUERY])).length === 1;
        await servers.until("the first query", hasRow);
      },
    });
    const { leader, writer } = await this.#clients();
    await this.#meter.measure({
      title: "  two joins, until three healthy voters",
      clients: { leader, writer },
      work: () => this.#growToThree(),
    });
  }

  /** Checks every row and every acknowledged write through each node. */
  async check(): Promise<void> {
    for (const node of this.#servers.running) {
      const select = async (sql: string): Promise<number[]> =>
        (await runBatch(this.#servers.apiOf(node), [`SELECT ${sql}`])).map(Number);
      let intact = 0;
      for (const range of rangesOf(this.rowCount, CHECK_ROWS)) {
        intact += (await select(`count(*) FROM documents WHERE ${range} AND ${IS_INTACT}`))[0]!;
      }
      assert.equal(intact, this.rowCount, `Node ${node.id} has missing or damaged rows`);
      const visits = await select("number FROM visits");
      const distinct = new Set(visits);
      assert.equal(distinct.size, visits.length, `Node ${node.id} has a doubled write`);
      const lost = this.#meter.acknowledged.filter((number) => !distinct.has(number));
      assert.deepEqual(lost, [], `Node ${node.id} has lost acknowledged writes`);
    }
  }

  /** The clients never retry, so they avoid a node that the step will kill. */
  async #clients(avoided: TestNode | null = null): Promise<Required<Clients>> {
    const nodes = (await this.#servers.byRole()).filter((node) => node !== avoided);
    const apis = nodes.map((node) => this.#servers.apiOf(node));
    const { perSecond } = this.#settings;
    const sql = `SELECT title FROM documents WHERE id = :number * 7919 % ${this.rowCount} + 1`;
    return {
      leader: { api: apis[0]!, perSecond, sql },
      follower: { api: apis.at(-1)!, perSecond, sql },
      writer: { api: apis[0]!, perSecond, sql: "INSERT INTO visits VALUES (:number)" },
    };
  }

  /** Causes a fault after `work` has replicated a share of the database. */
  async #interrupt(
    work: () => Promise<unknown>,
    share: number,
    fault: () => Promise<void>,
  ): Promise<void> {
    const servers = this.#servers;
    // A large change has one entry for each MiB, and no other write commits in between.
    const index = await servers.commitIndex() + share * this.#settings.mebibytes;
    let hasEnded = false;
    const isDue = async (): Promise<boolean> => hasEnded || await servers.commitIndex() >= index;
    await Promise.all([
      work().finally(() => hasEnded = true),
      servers.until("the replication", isDue).then(() => {
        assert(!hasEnded, "The step ended before its fault. Use a larger --data");
        return fault();
      }),
    ]);
  }

  async #growToThree(): Promise<void> {
    const servers = this.#servers;
    const flags = ["--join", servers.endpoints.join()];
    while (servers.running.length < 3) servers.start(await servers.create(), flags);
    await servers.threeHealthyVoters();
  }

  async #copy(): Promise<void> {
    const copy = `${this.#file}.copy`;
    await this.#servers.run("cp", "--reflink=never", this.#file, copy);
    await this.#servers.run("sync", copy);
    rmSync(copy);
  }
}
