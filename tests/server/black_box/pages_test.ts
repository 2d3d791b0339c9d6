import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  findSections,
  PAGE_BYTES,
  RecorderPages,
  sectionRecordBytes,
} from "../../../src/server/black_box/pages.ts";
import { joinBytes } from "../../../src/base/bytes.ts";
import { BLACK_BOX_CALM_MS } from "../../../src/base/limits.ts";

const NOTHING = new Uint8Array(0);

/** Adds a section of `count` pages, filled with its number. The last page is not full. */
function add(
  pages: RecorderPages,
  number: number,
  { count = 1, atMs = number, hasFault = false } = {},
) {
  pages.begin(atMs);
  pages.append(new Uint8Array(count * 4_000).fill(number), atMs);
  if (hasFault) pages.markFault();
}

function readAll(pages: RecorderPages): Uint8Array {
  const parts = [pages.readSections(0)];
  while (parts.at(-1)!.nextStretch > 0) parts.push(pages.readSections(parts.at(-1)!.nextStretch));
  return joinBytes(parts.map(({ bytes }) => bytes));
}

const numbersIn = (bytes: Uint8Array) => findSections(bytes).sections.map(({ number }) => number);

describe("Pages", () => {
  it("keeps the newest sections that fit in its capacity, and returns the recorded bytes over several read calls", () => {
    const pages = new RecorderPages(200 * PAGE_BYTES, NOTHING);
    for (let number = 1; number <= 50; number += 1) add(pages, number, { count: 10 });
    assert.notEqual(pages.readSections(0).nextStretch, 0);
    const bytes = readAll(pages);
    assert.equal(bytes.length, 200 * PAGE_BYTES);
    assert.deepEqual(numbersIn(bytes), Array.from({ length: 20 }, (_, i) => 31 + i));
    for (const section of findSections(bytes).sections) {
      assert.deepEqual(
        sectionRecordBytes(bytes, section),
        new Uint8Array(40_000).fill(section.number),
      );
      assert.equal(section.adjoinsNext, section.number < 50);
    }
    assert.ok(Math.max(...pages.dirtySlots) < 200);
  });

  it("keeps recent sections, and older ones only if they contain a fault or are next to one", () => {
    const pages = new RecorderPages(100 * PAGE_BYTES, NOTHING);
    for (let number = 1; number <= 200; number += 1) {
      add(pages, number, { atMs: number * BLACK_BOX_CALM_MS / 2, hasFault: number === 7 });
    }
    assert.deepEqual(numbersIn(readAll(pages)), [6, 7, 8, 198, 199, 200]);
  });

  it("reserves half of its pages for the newest sections, however many older ones contain faults", () => {
    const pages = new RecorderPages(12 * PAGE_BYTES, NOTHING);
    for (let number = 1; number <= 60; number += 1) add(pages, number, { hasFault: number < 30 });
    assert.deepEqual(numbersIn(readAll(pages)), [25, 26, 27, 28, 29, 30, 55, 56, 57, 58, 59, 60]);
  });

  it("truncates a section that exceeds the buffer's capacity, and marks it as not contiguous with the next section", () => {
    const pages = new RecorderPages(4 * PAGE_BYTES, NOTHING);
    add(pages, 1, { count: 9 });
    const { sections: [cut] } = findSections(readAll(pages));
    assert.deepEqual([cut!.pageSlots.length, cut!.adjoinsNext], [4, false]);
    add(pages, 2);
    assert.deepEqual(numbersIn(readAll(pages)), [2]);
  });

  it("appends to previously recorded pages, and reads back the sections around corrupted pages without mixing them with new ones", () => {
    const before = new RecorderPages(20 * PAGE_BYTES, NOTHING);
    for (const number of [1, 2, 3]) add(before, number, { count: 3 });
    const left = readAll(before);
    // Corrupt the second page of section 2 and the first page of section 3.
    for (const slot of [4, 6]) left[slot * PAGE_BYTES + 100]! ^= 1;
    const pages = new RecorderPages(20 * PAGE_BYTES, left);
    add(pages, 4);
    const { sections } = findSections(readAll(pages));
    assert.deepEqual(
      sections.map(({ number, pageSlots, adjoinsNext }) => [number, pageSlots.length, adjoinsNext]),
      [[1, 3, true], [2, 1, false], [4, 1, false]],
    );
  });
});

describe("findSections", () => {
  it("ends a section at a partly filled page if a later rewrite of that page was lost but the following pages were written", () => {
    const pages = new RecorderPages(20 * PAGE_BYTES, NOTHING);
    add(pages, 1);
    const older = pages.copy([0]);
    pages.append(new Uint8Array(5_000), 1);
    const bytes = joinBytes([older, pages.copy([1, 2])]);
    assert.equal(sectionRecordBytes(bytes, findSections(bytes).sections[0]!).length, 4_000);
  });
});
