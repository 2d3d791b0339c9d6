import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RecordPacker, unpack } from "../../../src/server/black_box/packing.ts";
import { joinBytes } from "../../../src/base/bytes.ts";
import { fc } from "../../kit/fast_check.ts";
import { valuesOf } from "../../kit/slice.ts";

const field = fc.oneof(fc.nat(3), fc.nat(), fc.maxSafeNat());

/** All rows of the same kind have the same length. */
const row = fc.integer({ min: 1, max: 30 }).chain((kind) =>
  fc.array(field, { minLength: 1 + kind % 12, maxLength: 1 + kind % 12 })
    .map((fields) => [kind, ...fields])
);
const note = fc.record({ type: fc.constant("event"), event: fc.string({ unit: "grapheme" }) })
  .map((fields) => ({ ...fields }));
const turns = fc.array(fc.record({ atMs: fc.nat(), records: fc.array(fc.oneof(row, note)) }), {
  maxLength: 40,
}).map((all) => all.map((turn) => ({ ...turn })));

function packed(all: readonly { atMs: number; records: readonly object[] }[]): Uint8Array {
  const parts: Uint8Array[] = [];
  new RecordPacker((bytes) => parts.push(bytes.slice())).pack(all.flatMap(({ atMs, records }) => [
    ...records.map((one) => Array.isArray(one) ? one : JSON.stringify(one)),
    atMs,
  ]));
  return joinBytes(parts);
}

describe("unpack", () => {
  it("decodes all packed driver turns, and only the complete ones if the data is truncated", async () => {
    await fc.assert(
      fc.property(turns, fc.nat(), (all, cut) => {
        const bytes = packed(all);
        assert.deepEqual([...unpack(bytes)], all);
        const length = cut % (bytes.length + 1);
        const kept = [...unpack(bytes.subarray(0, length))];
        assert.deepEqual(kept, all.slice(0, kept.length));
        assert.ok(packed(kept).length <= length);
        assert.ok(
          kept.length === all.length || packed(all.slice(0, kept.length + 1)).length > length,
        );
      }),
      valuesOf({ whole: 1_000, slice: 40 }),
    );
  });
});

describe("Packer", () => {
  it("needs only three bytes for a row that differs from the previous row by a small increment in one field", () => {
    const sent = (index: number) => [15, 2, 5_000_000_000 + index, 184, 7];
    const sizeOf = (count: number) =>
      packed([{ atMs: 0, records: Array.from({ length: count }, (_, i) => sent(i)) }]).length;
    assert.equal(sizeOf(5_001) - sizeOf(1), 3 * 5_000);
  });
});
