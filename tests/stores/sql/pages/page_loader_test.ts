import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes, putUint32BigEndian } from "../../../../src/base/bytes.ts";
import { streamChunkCopies } from "../../../../src/core/state_machine/machine_reuse.ts";
import { LiveHints } from "../../../../src/stores/sql/live/live_hints.ts";
import { SqlQuery } from "../../../../src/stores/sql/live/live_query.ts";
import { bytesInCell, TABLE_LEAF } from "../../../../src/stores/sql/pages/btree_page.ts";
import { PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { ENTRY, PageHost, patchOf } from "./page_host.ts";

const READ_MS = 10;
const ALL = Array.from({ length: 255 }, (_, at) => 2 + at);
const SCATTERED = ALL.filter((number) => number % 2 === 0);

const flush = (machine: PageMachine) => machine.withFiles((files) => files.flush());

/** The database file has 256 pages. */
async function opened() {
  const [host, machine] = [new PageHost(), new PageMachine()];
  await host.open(machine);
  host.patch(machine, ALL);
  await host.run(flush(machine));
  return { host, machine };
}

describe("the load of an entry's pages", () => {
  it("uses no other thread for cached pages, or for at most eight", async () => {
    const { host, machine } = await opened();
    const [large, small] = [patchOf(machine, SCATTERED), patchOf(machine, SCATTERED.slice(0, 8))];
    assert.equal(machine.preload(large), null);
    await host.makeCold(machine, READ_MS);
    assert.equal(machine.preload(small), null);
    assert.equal(host.runtime.process.blockedMs, 0);
  });

  it("reads four pages at a time, and returns to synchronous reads later", async () => {
    const { host, machine } = await opened();
    const command = patchOf(machine, SCATTERED);
    await host.makeCold(machine, READ_MS);
    const startMs = host.world.scheduler.nowMs;
    assert.equal(await host.longestBlockMs(machine.preload(command)!), READ_MS);
    const rounds = (host.world.scheduler.nowMs - startMs) / READ_MS;
    assert.equal(Math.round(rounds), SCATTERED.length / 4);
    await host.advance(10_000);
    assert.equal(machine.preload(command), null);
  });

  for (const [readMs, expected] of [[READ_MS, [READ_MS, READ_MS, 0]], [30, [30, 0, 0]]] as const) {
    it(`stops timing reads after a long or repeated delay, with reads of ${readMs} ms`, async () => {
      const { host, machine } = await opened();
      const command = patchOf(machine, SCATTERED.slice(0, 9));
      const blocks = [];
      for (let count = 0; count < 3; count += 1) {
        await host.makeCold(machine, readMs);
        blocks.push(await host.longestBlockMs(machine.preload(command)!));
      }
      assert.deepEqual(blocks, expected);
    });
  }

  it("ignores read errors", async () => {
    const { host, machine } = await opened();
    const command = patchOf(machine, SCATTERED);
    await host.makeCold(machine, READ_MS);
    const loading = machine.preload(command)!;
    host.host.disk.faults.readErrorChance = 1;
    await host.run(loading);
    assert.deepEqual(host.damage, []);
    assert.throws(() => machine.apply(command, ENTRY), { code: "EIO" });
  });

  it("does not disturb a snapshot that replaces the files", async () => {
    const { host, machine } = await opened();
    const chunks = [...{ [Symbol.iterator]: () => machine.takeSnapshot() }];
    const command = patchOf(machine, SCATTERED);
    await host.makeCold(machine, READ_MS);
    const loading = machine.preload(command)!;
    await host.run(machine.restoreSnapshot(streamChunkCopies([joinBytes(chunks)])));
    await host.run(loading);
    machine.apply(command, ENTRY);
    await host.run(machine.verifyFiles());
    assert.deepEqual([machine.files.read(2)[100], host.damage], [2, []]);
  });
});

describe("a cold page cache", () => {
  it("blocks the file check for only one read", async () => {
    const { host, machine } = await opened();
    host.patch(machine, SCATTERED);
    await host.makeCold(machine, READ_MS);
    assert.equal(await host.longestBlockMs(machine.verifyFiles()), READ_MS);
  });

  it("blocks a flush for only one read, even if it copies pages for a snapshot", async () => {
    const { host, machine } = await opened();
    machine.takeSnapshot().next();
    host.patch(machine, SCATTERED);
    // Each change takes the next slot of the journal, so these pages are read one by one.
    for (const number of [...SCATTERED].reverse()) {
      host.patch(machine, [number]);
      await host.run(host.save());
    }
    await host.makeCold(machine, READ_MS);
    assert.equal(await host.longestBlockMs(flush(machine)), READ_MS);
  });

  it("blocks a save for at most one read, even if it compacts the journal", async () => {
    const { host, machine } = await opened();
    const { journal } = machine.files;
    host.patch(machine, ALL);
    await host.run(host.save());
    host.patch(machine, ALL);
    await host.makeCold(machine, READ_MS);
    journal.slotsKept = 0;
    const blockedMs = await host.longestBlockMs(host.save());
    assert.ok(blockedMs <= READ_MS, `the save blocked the node for ${blockedMs} ms`);
    assert.equal(journal.fileBytes, ALL.length * PAGE_BYTES);
  });

  it("makes the hints of live queries skip a long record", async () => {
    const { host, machine } = await opened();
    const commit = (pages: ReadonlyMap<number, Uint8Array>): void => {
      const encoder = new PartEncoder();
      pages.forEach((page, number) => encoder.add(number, machine.files.read(number), page));
      const { version, pageCount } = machine.files.state;
      machine.apply(encoder.finish({ version, changeId: 1, part: 0, pageCount }), ENTRY);
    };
    const overflowPages = ALL.slice(1).map((number) => {
      const page = new Uint8Array(PAGE_BYTES);
      putUint32BigEndian(page, 0, number + 1);
      return [number, page] as const;
    });
    commit(new Map(overflowPages));
    // One row, with a blob of 512 KiB and an integer after it. Its overflow starts at page 3.
    const leaf = new Uint8Array(PAGE_BYTES);
    leaf.set([TABLE_LEAF, 0, 0, 0, 1, 0, 0, 0, 0, 16]);
    const [recordSize, rowid, header] = [[0xa0, 0x80, 6], 1, [5, 0xc0, 0x80, 12, 1]];
    leaf.set([...recordSize, rowid, ...header], 16);
    putUint32BigEndian(leaf, 20 + bytesInCell(2 ** 19 + 6, PAGE_BYTES, TABLE_LEAF), 3);
    const hints = new LiveHints(machine);
    hints.setKeys(new SqlQuery("query"), [1]);
    commit(new Map([[2, leaf]]));
    await host.makeCold(machine, READ_MS);
    while (hints.hasUnreadChanges) hints.readNext(() => {});
    assert.equal(host.runtime.process.blockedMs, 100);
  });
});
