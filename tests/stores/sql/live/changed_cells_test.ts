import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { changedKeys, type PageVersions } from "../../../../src/stores/sql/live/changed_cells.ts";
import { keyOfText, statedKeys } from "../../../../src/stores/sql/live/live_keys.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { fc } from "../../../kit/fast_check.ts";
import { IS_FULL_RUN } from "../../../kit/slice.ts";
import { leafOf } from "./fake_pages.ts";

const ZEROS = new Uint8Array(PAGE_BYTES);
const keysOf = (...values: (string | number)[]) => new Set(values.map((v) => keyOfText(`${v}`)));
const keysIn = (pages: PageVersions[]) => new Set([...changedKeys(pages, () => ZEROS)].flat());

function varintOf(value: number): number[] {
  const bytes = [value & 127];
  for (let rest = value >>> 7; rest > 0; rest >>>= 7) bytes.unshift(128 | rest & 127);
  return bytes;
}

/** A page with one cell, whose sizes and serial types need not agree. It ends with the page. */
function leafClaiming([recordBytes, types]: [number, number[]]): Uint8Array {
  const header = types.flatMap(varintOf);
  const cell = [...varintOf(recordBytes), 1, 1 + header.length, ...header];
  const start = recordBytes < 100 ? PAGE_BYTES - recordBytes - 2 : 30;
  const page = new Uint8Array(PAGE_BYTES).fill(1);
  page.set([13, 0, 0, 0, 1, 0, 0, 0, start >> 8, start & 255]);
  page.set(cell.slice(0, PAGE_BYTES - start), start);
  return page;
}

describe("the keys of changed cells", () => {
  it("are the old and the new values, and the rowid", () => {
    const pages = [{ before: leafOf([1, 2, 3]), after: leafOf([1, -70_000, 3]) }];
    assert.deepEqual(keysIn(pages), keysOf(2, -70_000, 0));
  });

  it("leave out the cells that have only moved", () => {
    const split = [
      { before: leafOf([1, 2, 3, 4]), after: leafOf([2, 1]) },
      { before: ZEROS, after: leafOf([3, 4, 5]) },
    ];
    assert.deepEqual(keysIn(split), keysOf(5, 0));
  });

  it("are missing for a change of very many cells", () => {
    const pages = Array.from({ length: 30 }, (_, page) => ({
      before: ZEROS,
      after: leafOf(Array.from({ length: 300 }, (_, at) => 300 * page + at)),
    }));
    assert.equal(keysIn(pages).size, 0);
  });

  it("need bounded work and never throw, however damaged the pages are", async () => {
    // Most of the damage hits the header, the offsets and the cells.
    const offset = fc.oneof(
      fc.nat(40),
      fc.integer({ min: PAGE_BYTES - 100, max: PAGE_BYTES - 1 }),
      fc.nat(PAGE_BYTES - 1),
    );
    const byte = fc.oneof(fc.constantFrom(0, 2, 7, 10, 13, 0x7f, 0x80, 0xff), fc.nat(255));
    const size = fc.oneof(fc.nat(13), fc.nat(10_000), fc.nat());
    const intact = fc.oneof(
      fc.tuple(size, fc.array(size, { maxLength: 8 })).map(leafClaiming),
      fc.array(fc.integer(), { maxLength: 12 }).map(leafOf),
      byte.map((filler) => new Uint8Array(PAGE_BYTES).fill(filler)),
      // As an overflow page, this one leads to a further page without end.
      fc.constant(new Uint8Array(PAGE_BYTES).fill(1)),
    );
    const runs = fc.array(fc.tuple(offset, byte, fc.integer({ min: 1, max: 10 })), {
      maxLength: 3,
    });
    const page = fc.tuple(intact, fc.constantFrom(2, 10, 13, 13), runs).map(([from, type, all]) => {
      const damaged = from.with(0, type);
      for (const [at, value, length] of all) damaged.fill(value, at, at + length);
      return damaged;
    });
    const change = fc.array(fc.record({ before: page, after: page }), { maxLength: 3 });
    const property = fc.property(change, page, (pages, other) => {
      let [readCount, keyCount] = [0, 0];
      const read = () => {
        assert.ok(++readCount <= 2_049, "too many pages were read");
        return other;
      };
      for (const keys of changedKeys(pages, read)) {
        assert.ok(keys.every(Number.isInteger));
        keyCount += keys.length;
      }
      assert.ok(keyCount <= 2 * pages.length * PAGE_BYTES);
    });
    await fc.assert(property, { numRuns: IS_FULL_RUN ? 1_000 : 100 });
  });
});

describe("the stated keys of a query", () => {
  it("are its arguments, and its literals after an equals sign", () => {
    const statement = {
      sql: "SELECT 1 FROM t WHERE a = 'It''s' AND b==-5 AND c >= 6 AND d != 7 AND e = f LIMIT 8",
      args: [{ type: "float", value: 9 }, { type: "null" }, { type: "blob", base64: "YWI" }],
      "named_args": [{ name: "n", value: { type: "integer", value: "9007199254740993" } }],
    };
    const keys = new Set(statedKeys(JSON.stringify(statement)));
    assert.deepEqual(keys, keysOf("IT'S", -5, 9, "ab", "9007199254740993"));
  });
});
