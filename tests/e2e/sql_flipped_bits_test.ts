/**
 * Flips random bits in the database file and the WAL of one real node of three, while clients read
 * and write. The seed chooses the bits, but not the timing.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, writeSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { orElse } from "../../src/base/or_else.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { SEED } from "../kit/slice.ts";
import { needsLinux } from "../kit/tools.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import type { Json } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

const options = { timeout: TEST_TIMEOUT_MS };

/** The table exceeds SQLite's cache of 2 MB, so every scan reads the files. */
const ROW_COUNT = 1_500;
const FILLER = "x".repeat(1_900);
const BODY = `printf('%.*c', ${FILLER.length}, 'x')`;
const FLIP_COUNT = 8;
const CHECKPOINT_BYTES = 32 * 1024 * 1024;

const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
const countIntact = (table: string): string => `SELECT sum(body = ${BODY}) FROM ${table}`;

describe(`flipped bits on one SQL node, seed ${SEED}`, { skip: needsLinux() }, () => {
  const prng = new Prng(SEED);
  let cluster: SqlCluster;
  let victim: TestNode;
  let healthy: TestNode;
  let writeCount = 0;

  const run = (node: TestNode, sql: string): Promise<string[][]> =>
    new HranaStream(() => cluster.urlOf(node)).execute(sql, { closes: true });
  const pathOf = (name: string): string => join(victim.dataPath, "machine_state/files", name);
  const reportCount = (): number =>
    victim.log.match(/sql_page_damaged|state_damaged/g)?.length ?? 0;

  /** Flips bits of the rows' text, which SQLite itself cannot notice, and as many at any position. */
  function flipBits(name: "database" | "database-wal"): void {
    const bytes = readFileSync(pathOf(name));
    const file = openSync(pathOf(name), "r+");
    for (let count = 0; count < FLIP_COUNT; count += 1) {
      const anywhere = prng.range(0, bytes.length - 1);
      const inText = bytes.indexOf(FILLER, anywhere);
      const position = count % 2 === 0 && inText >= 0 ? inText + prng.range(0, 999) : anywhere;
      writeSync(file, Buffer.of(bytes[position]! ^ 1 << prng.range(0, 7)), 0, 1, position);
    }
    closeSync(file);
  }

  /** Copies what a scan sees, so a damaged value would spread. No request is retried here. */
  async function write(): Promise<void> {
    await run(healthy, `INSERT INTO scans ${countIntact("notes")}`);
    writeCount += 1;
  }

  async function read(node: TestNode): Promise<void> {
    assert.deepEqual(await run(node, countIntact("notes")), [[`${ROW_COUNT}`]]);
  }

  /** Runs `work` beside reads and writes, and requires that the victim reports damage. */
  async function survive(work: () => unknown): Promise<void> {
    const reportsBefore = reportCount();
    const rounds = async (step: () => Promise<void>): Promise<void> => {
      for (let round = 0; round < 3; round += 1) await step();
    };
    await Promise.all([work(), rounds(write), rounds(() => read(victim))]);
    await eventually({ what: "a report", look: () => reportCount() > reportsBefore || null });
    await cluster.base.caughtUp();
  }

  /** A new leader has all rows in its database file. */
  async function leadWithFullFile(): Promise<void> {
    await cluster.lead(healthy);
    await cluster.lead(victim);
    await write();
  }

  /** Puts all rows into the leader's WAL. */
  async function rewriteRows(): Promise<void> {
    await run(healthy, "UPDATE notes SET id = -id");
  }

  /** Returns once the victim has answered a read from its own files. */
  async function readLocally(): Promise<void> {
    const hasPublished = (): boolean =>
      orElse(() => readFileSync(pathOf("database-wal")).length > 0, false);
    const look = () => read(victim).then(() => hasPublished() || null);
    await eventually({ what: "a read on the follower", look });
  }

  before(async () => {
    cluster = await SqlCluster.create();
    [victim, healthy] = [cluster.base.node(1), cluster.base.node(2)];
    await cluster.start(["--log-format", "json"]);
    await run(healthy, "CREATE TABLE notes (id INTEGER PRIMARY KEY, body TEXT)");
    await run(healthy, "CREATE TABLE scans (intact)");
    await run(healthy, `${numbers(ROW_COUNT)} INSERT INTO notes SELECT i, ${BODY} FROM n`);
  }, options);

  after(() => cluster.base.dispose(), options);

  it("are not served or copied from the leader's database file", options, async () => {
    await leadWithFullFile();
    await survive(() => flipBits("database"));
  });

  it("are not served or copied from the leader's WAL", options, async () => {
    await cluster.lead(victim);
    await rewriteRows();
    await survive(() => flipBits("database-wal"));
  });

  it("are not served by a follower", options, async () => {
    await cluster.lead(healthy);
    await readLocally();
    await survive(() => flipBits("database"));
  });

  it("are not copied by a migration", options, async () => {
    await leadWithFullFile();
    await survive(async () => {
      flipBits("database");
      await run(healthy, "CREATE TABLE copies AS SELECT * FROM notes");
    });
  });

  it("are not copied by a checkpoint", options, async () => {
    await cluster.lead(victim);
    await run(healthy, "UPDATE copies SET rowid = -rowid");
    // Only the checkpoint after this write reads the table `copies`.
    const rows = `${numbers(CHECKPOINT_BYTES / 2 ** 20)} SELECT zeroblob(${2 ** 20}) FROM n`;
    await survive(async () => {
      flipBits("database-wal");
      await run(healthy, `CREATE TABLE ballast AS ${rows}`);
    });
    await run(healthy, "DROP TABLE ballast");
  });

  it("leave all replicas equal, with each write applied once", options, async () => {
    const scans = `SELECT count(*), sum(intact = ${ROW_COUNT}) FROM scans`;
    for (const node of cluster.base.nodes) {
      await cluster.lead(node);
      await read(node);
      assert.deepEqual(await run(node, countIntact("copies")), [[`${ROW_COUNT}`]]);
      assert.deepEqual(await run(node, scans), [[`${writeCount}`, `${writeCount}`]]);
      assert.deepEqual(await run(node, "PRAGMA integrity_check"), [["ok"]]);
    }
  });

  it("raise no alarm, and leave no table of checksums behind", options, async () => {
    const { findings } = JSON.parse((await cluster.base.run(["health", "-o", "json"])).stdout);
    assert.ok(findings.every(({ code }: Json) => code !== "sql_damaged"));
    for (const { log } of cluster.base.others(victim)) {
      assert.doesNotMatch(log, /sql_page_damaged|state_damaged/);
    }
    const folder = `/proc/${victim.process.pid}/fd`;
    const isTable = (name: string): boolean =>
      orElse(() => readlinkSync(join(folder, name)), "").includes("raft-checksums");
    await cluster.lead(victim);
    await write();
    assert.equal(readdirSync(folder).filter(isTable).length, 2);
    await cluster.lead(healthy);
    const look = () => readdirSync(folder).some(isTable) ? null : true;
    await eventually({ what: "the end of the tables", look });
  });
});
