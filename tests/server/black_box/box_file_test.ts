import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BoxFile, readSavedFile } from "../../../src/server/black_box/box_file.ts";
import { findSections, PAGE_BYTES, RecorderPages } from "../../../src/server/black_box/pages.ts";
import type { File } from "../../../src/base/runtime/runtime.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";

const BYTES_MAX = 300 * PAGE_BYTES;

/** Opens a BoxFile in memory and records the number of pages in each write. */
async function openBox() {
  const disk = { bytes: new Uint8Array(BYTES_MAX), size: 0, writes: [] as number[] };
  const file = {
    write([bytes], position) {
      disk.bytes.set(bytes!, position);
      disk.size = Math.max(disk.size, position + bytes!.length);
      disk.writes.push(bytes!.length / PAGE_BYTES);
    },
    read(target) {
      target.set(disk.bytes.subarray(0, target.length));
      return Promise.resolve(target.length);
    },
    size: () => Promise.resolve(disk.size),
    truncate: (size) => Promise.resolve(void (disk.size = size)),
  } as Partial<File> as File;
  const pages = new RecorderPages(BYTES_MAX, new Uint8Array(0));
  const box = new BoxFile(await readSavedFile(file, BYTES_MAX), pages);
  const add = async (pagesCount: number) => {
    pages.begin(0);
    pages.append(new Uint8Array(pagesCount * 4_068), 0);
    box.save();
    await drainMicrotasks();
  };
  return { disk, file, box, add };
}

describe("BoxFile", () => {
  it("writes at most 64 pages at a time", async () => {
    const { disk, add } = await openBox();
    await add(150);
    assert.deepEqual(disk.writes, [64, 64, 22]);
  });

  it("does not grow while the disk is full", async () => {
    const { disk, box, add } = await openBox();
    await add(2);
    box.isDiskFull = true;
    await add(3);
    assert.equal(disk.size, 2 * PAGE_BYTES);
    box.isDiskFull = false;
    await add(1);
    assert.equal(disk.size, 6 * PAGE_BYTES);
  });

  for (const failures of [1, Infinity]) {
    it(`repeats a failed sync and its writes once, if ${failures} syncs fail`, async () => {
      const { disk, file, box, add } = await openBox();
      await add(2);
      file.sync = (done) => done(null);
      box.save({ isSynced: true });
      await add(3);
      let syncs = 0;
      file.sync = (done) => {
        syncs += 1;
        if (syncs > failures) return done(null);
        disk.bytes.fill(0, 2 * PAGE_BYTES);
        done(new Error("EIO"));
      };
      box.save({ isSynced: true });
      await drainMicrotasks();
      assert.equal(syncs, 2);
      // After a second failure, the pages wait for the next save.
      if (failures > 1) await add(0);
      const { sections } = findSections(disk.bytes);
      assert.deepEqual(sections.slice(0, 2).map(({ pageSlots }) => pageSlots.length), [2, 3]);
    });
  }
});

describe("readSavedFile", () => {
  it("shrinks the black box file to its newest sections if the file is larger than the current size limit", async () => {
    const { disk, file, add } = await openBox();
    for (let i = 0; i < 10; i += 1) await add(10);
    const { previousBytes } = await readSavedFile(file, 35 * PAGE_BYTES);
    assert.deepEqual(findSections(previousBytes).sections.map(({ number }) => number), [8, 9, 10]);
    assert.deepEqual(disk.bytes.slice(0, disk.size), previousBytes);
  });
});
