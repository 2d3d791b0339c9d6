import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BoxFile, readSavedFile } from "../../../src/core/black_box/box_file.ts";
import { findSections, PAGE_BYTES, RecorderPages } from "../../../src/core/black_box/pages.ts";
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
