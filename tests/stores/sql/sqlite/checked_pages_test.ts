/** The page check in real SQLite processes. It needs node:sqlite, and must be active on Linux. */
import assert from "node:assert/strict";
import type { Buffer } from "node:buffer";
import { readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { pageChecksum } from "../../../../src/stores/sql/pages/page_change.ts";
import { FRAME_BYTES, WAL_HEADER_BYTES } from "../../../../src/stores/sql/pages/wal_format.ts";
import { parseDamage } from "../../../../src/stores/sql/protocol/block_checksums.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import {
  createSharedTables,
  inheritedTable,
} from "../../../../src/stores/sql/sqlite/shared_tables.ts";
import { needsLinux } from "../../../kit/tools.ts";
import { type Child, CLOSE, skip, withChild } from "./child_kit.ts";

const options = { skip: skip || needsLinux(), timeout: 120_000 };
const READ = "SELECT max(a || '') FROM t";

const fill = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
   INSERT INTO filler SELECT randomblob(3000) FROM n`;

function flip(path: string, find: (bytes: Buffer) => number): void {
  const bytes = readFileSync(path);
  const position = find(bytes);
  assert.ok(position >= 0, "the file lacks the text");
  bytes[position]! ^= 1;
  writeFileSync(path, bytes, { flag: "r+" });
}

function flipText(path: string, text: string): void {
  flip(path, (bytes) => bytes.lastIndexOf(text));
}

async function assertDamage(work: Promise<unknown>, file: "database" | "wal"): Promise<void> {
  await assert.rejects(work, (error: Error) => parseDamage(error.message)?.file === file);
}

async function checkpoint(child: Child): Promise<void> {
  assert.equal((await child.send({ type: "checkpoint" })).status, "done");
}

/** Leaves a large transaction open. Its COMMIT reads the frames back to compute their checksums. */
async function spillTransaction(child: Child): Promise<void> {
  await child.expect([["CREATE TABLE filler (v)"], [fill(1_000)]]);
  await checkpoint(child);
  const { stream } = await child.run([
    "BEGIN IMMEDIATE",
    "UPDATE filler SET v = randomblob(3000)",
    "UPDATE filler SET v = 'marked' || randomblob(2994) WHERE rowid = 200",
    "UPDATE filler SET v = randomblob(3000) WHERE rowid <> 200",
  ]);
  assert.equal(stream, "writing");
}

describe("the page check of a SQLite process", () => {
  const test = (name: string, body: Parameters<typeof withChild>[0]) =>
    it(name, options, withChild(body));

  test("is active on Linux", async (child) => {
    assert.equal((await child.run([READ])).checksPages, true);
  });

  test("is active behind a symbolic link", async (_, { path, startWith }) => {
    // Deno's SQLite refuses such a path, with or without the check.
    if ("Deno" in globalThis) return;
    const link = join(dirname(path), "link");
    symlinkSync(dirname(path), link);
    const child = startWith(join(link, "test.db"));
    assert.equal((await child.run([READ])).checksPages, true);
  });

  test("does not let the garbage of small reads grow", async (child, { path, startWith }) => {
    await child.expect([["INSERT INTO t VALUES (printf('%.*c', 30000, 'x'))"]]);
    const peakBytesOf = async (reader: Child): Promise<number> => {
      let peakBytes = 0;
      for (let count = 0; count < 1_500; count += 1) {
        await reader.run(["SELECT a FROM t", CLOSE]);
        peakBytes = Math.max(peakBytes, reader.process.residentBytes!());
      }
      return peakBytes;
    };
    const extraBytes = await peakBytesOf(child) - await peakBytesOf(startWith(path, null));
    assert.ok(extraBytes < 48 * 2 ** 20, `the check has cost ${extraBytes} bytes`);
  });

  test("is inactive without tables", async (_, { path, startWith }) => {
    assert.equal((await startWith(path, null).run([READ])).checksPages, false);
  });

  // SQLite reads no page of an empty file, so nothing can fail in the self-test.
  test("ends a process that fails a required self-test", async (_, { path, startWith }) => {
    writeFileSync(path, "");
    const tables = createSharedTables();
    const optional = startWith(path, { tables, isRequired: false });
    await assert.rejects(optional.run([READ]), /not in WAL mode/);
    const required = startWith(path, { tables, isRequired: true });
    await assert.rejects(required.run([READ]), /self-test/);
    for (const table of [tables.database, tables.wal]) table.close();
  });

  test("accepts spilled, overwritten and rolled-back frames, and VACUUM", async (child, files) => {
    await child.expect([
      ["CREATE TABLE filler (v)"],
      ["BEGIN IMMEDIATE"],
      [fill(1_000)],
      ["SAVEPOINT s"],
      [fill(1_000)],
      ["ROLLBACK TO s"],
      ["UPDATE filler SET v = randomblob(9000)"],
      ["COMMIT"],
      ["BEGIN IMMEDIATE"],
      [fill(1_000)],
      ["ROLLBACK"],
    ]);
    const reader = files.start();
    for (const sql of ["DELETE FROM filler WHERE rowid % 2", "VACUUM", fill(1_000)]) {
      await child.expect([[sql]]);
      await reader.expect([["PRAGMA integrity_check", "ok"]]);
      await checkpoint(child);
      await reader.expect([["PRAGMA integrity_check", "ok"]]);
    }
  });

  for (
    const [place, text] of [["a row", "small"], ["the end of a large value", "large"]] as const
  ) {
    test(`detects a flipped bit in ${place}`, async (child, { path, start }) => {
      await child.expect([
        ["CREATE TABLE texts (v)"],
        ["INSERT INTO texts VALUES ('sma' || 'll'), (printf('%.*c', 20000, 'x') || 'large')"],
      ]);
      await checkpoint(child);
      // The next write restarts the WAL, so readers take the table from the database file.
      await child.expect([["INSERT INTO t VALUES (1)"]]);
      flipText(path, text);
      await assertDamage(start().run(["INSERT INTO t SELECT v FROM texts"]), "database");
    });
  }

  // The rollback reads the changed pages again, before SQLite returns the function's error.
  for (const failing of ["vector('x')", "fts3_tokenizer('x')"]) {
    test(`reads the right pages after ${failing} has thrown`, async (child) => {
      const code = failing.startsWith("fts3") ? "SQLITE_AUTH" : "SQLITE_ERROR";
      await child.expect([
        ["INSERT INTO t VALUES ('first')"],
        [`CREATE TABLE copy AS SELECT ${failing}`, code],
        [`INSERT INTO t SELECT 'second' UNION ALL SELECT ${failing} RETURNING a`, code],
        [READ, "first"],
        ["PRAGMA integrity_check", "ok"],
      ]);
    });
  }

  test("detects a lost write of the database file", async (child, { path, start }) => {
    const before = readFileSync(path);
    await child.expect([["INSERT INTO t VALUES ('newer')"]]);
    await checkpoint(child);
    writeFileSync(path, before, { flag: "r+" });
    await assertDamage(start().run([READ]), "database");
  });

  test("rejects a page that has no checksum", async (_, { path, startWith }) => {
    const tables = createSharedTables();
    await assertDamage(startWith(path, { tables, isRequired: true }).run([READ]), "database");
    for (const table of [tables.database, tables.wal]) table.close();
  });

  test("detects a flipped bit in the WAL, also in a checkpoint", async (child, { path, start }) => {
    await child.expect([["CREATE TABLE texts (v)"], ["INSERT INTO texts VALUES ('newer')"]]);
    flipText(`${path}-wal`, "newer");
    await assertDamage(start().run(["SELECT v FROM texts"]), "wal");
    await assertDamage(child.send({ type: "checkpoint" }), "wal");
  });

  test("detects a flipped bit in a spilled page at the commit", async (child, { path }) => {
    await spillTransaction(child);
    flipText(`${path}-wal`, "marked");
    await assertDamage(child.run(["COMMIT"]), "wal");
  });

  // SQLite would give the wrong number a valid checksum, and the leader would replicate it.
  test("detects a flipped page number of a spilled frame", async (child, { path }) => {
    await spillTransaction(child);
    flip(`${path}-wal`, () => WAL_HEADER_BYTES + 300 * FRAME_BYTES + 3);
    await assertDamage(child.run(["COMMIT"]), "wal");
  });
});

describe("a shared table of checksums", () => {
  it("takes four bytes for each page, and shares later entries with a process", options, () => {
    const { database, wal } = createSharedTables();
    const allocatedBytes = (): number =>
      512 * statSync(`/proc/self/fd/${database.descriptor}`).blocks;
    const checksum = pageChecksum(1, new Uint8Array(PAGE_BYTES));
    assert.equal(allocatedBytes(), 0);
    database.set(0, new Uint32Array(2 ** 20).fill(checksum));
    assert.equal(allocatedBytes(), 4 * 2 ** 20);
    const inherited = inheritedTable(database.descriptor);
    const lastEntries = (): number[] => [2 ** 20 - 1, 2 ** 20].map((at) => inherited.get(at));
    assert.deepEqual(lastEntries(), [checksum, 0]);
    database.set(2 ** 20 - 1, Uint32Array.of(1, 2));
    assert.deepEqual(lastEntries(), [1, 2]);
    for (const table of [database, wal]) table.close();
  });

  it("grows in a process without changing the entries of other writers", options, () => {
    const { database, wal } = createSharedTables();
    const writers = [inheritedTable(wal.descriptor), inheritedTable(wal.descriptor), wal];
    // The order descends and ascends, and the last two indexes are at the end of the mapping.
    const indexes = [5_000, 4_999, 0, 4_095, 4_096, 9_096, 100_000, 2 ** 24 - 1, 2 ** 24];
    indexes.forEach((index, at) => writers[at % 2]!.set(index, Uint32Array.of(index + 1)));
    wal.set(5_001, Uint32Array.of(5_002));
    for (const table of writers) {
      for (const index of [...indexes, 5_001]) assert.equal(table.get(index), index + 1);
      assert.equal(table.get(5_002), 0);
    }
    for (const table of [database, wal]) table.close();
  });
});
