/** Tests the byte layout of units and the map of weak sectors (fewer than two nonzero bytes). */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import {
  decodeUnitHeader,
  encodeUnit,
  mapWeakSectors,
  readWeakSectors,
  recordBytesFor,
  SEAL_BYTES,
  segmentSeed,
  unitBodyFault,
  unitBytes,
  unitBytesFor,
  UnitKind,
  type WriteUnitHeader,
} from "../../../../src/core/storage/log/unit.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";

const LOG_ID = new Uint8Array(16).map((_, at) => at);
const SEED = segmentSeed(LOG_ID, 5);

/** Options for the first unit of a segment. */
function optionsOf(parts: readonly Uint8Array[]) {
  const common = { seed: SEED, sequence: 9, previousChecksum: 77, firstIndex: 5 };
  return { ...common, position: 512, recordCount: parts.length, parts };
}

describe("encodeUnit", () => {
  it("writes a matching header and does not copy the records", () => {
    const { bytes } = createBatch({ firstIndex: 5, count: 1, term: 2, payloadBytes: 3 });
    const unit = encodeUnit(optionsOf([bytes]));
    assert.ok(unit.parts.includes(bytes));
    const whole = joinBytes(unit.parts);
    assert.equal(whole.length, 128);
    assert.equal(unit.recordsEnd, 512 + 64 + 48);
    assert.equal(new TextDecoder().decode(whole.subarray(0, 4)), "unit");
    const header = decodeUnitHeader(whole, 0, { seed: SEED, position: 512 }) as WriteUnitHeader;
    assert.deepEqual(header, {
      checksum: unit.checksum,
      sequence: 9,
      position: 512,
      firstIndex: 5,
      recordBytes: 48,
      recordCount: 1,
      recordChecksum: header.recordChecksum,
      previousChecksum: 77,
      mapBytes: 0,
      mapChecksum: 0,
      kind: UnitKind.records,
    });
    assert.equal(unitBodyFault(whole, header), null);
  });

  it("encodes a seal (the marker that ends a segment) if there are no records", () => {
    const whole = joinBytes(encodeUnit(optionsOf([])).parts);
    assert.equal(whole.length, SEAL_BYTES);
    const header = decodeUnitHeader(whole, 0, { seed: SEED, position: 512 }) as WriteUnitHeader;
    assert.equal(header.kind, UnitKind.seal);
    assert.equal(unitBodyFault(whole, header), null);
  });

  it("makes a write unit's header invalid if it is read in another log, in another segment or at another offset", () => {
    const whole = joinBytes(encodeUnit(optionsOf([])).parts);
    const at = (seed: number, position: number) => decodeUnitHeader(whole, 0, { seed, position });
    assert.notEqual(at(SEED, 512), "bad");
    assert.equal(at(SEED, 576), "bad");
    assert.equal(at(segmentSeed(LOG_ID, 6), 512), "bad");
    assert.equal(at(segmentSeed(new Uint8Array(16), 5), 512), "bad");
    assert.equal(decodeUnitHeader(new Uint8Array(64), 0, { seed: SEED, position: 0 }), "blank");
  });

  it("detects a flipped bit in any byte of a unit", () => {
    const { bytes } = createBatch({ firstIndex: 5, count: 2, term: 2, payloadBytes: 1500 });
    const sparse = createBatch({ firstIndex: 7, count: 1, term: 2, payloadBytes: 5000 }).bytes;
    sparse.fill(0, 100, 4000);
    const whole = joinBytes(encodeUnit({ ...optionsOf([bytes, sparse]), recordCount: 3 }).parts);
    const place = { seed: SEED, position: 512 };
    for (let offset = 0; offset < whole.length; offset += 1) {
      const damaged = whole.slice();
      damaged[offset]! ^= 0x08;
      const header = decodeUnitHeader(damaged, 0, place);
      if (header === "bad") continue;
      assert.ok(typeof header === "object");
      assert.notEqual(unitBodyFault(damaged, header), null, `byte ${offset}`);
    }
  });
});

describe("recordBytesFor", () => {
  it("returns how many record bytes fit in a write unit of a given size, consistently with unitBytesFor", () => {
    const prng = new Prng(1);
    for (let round = 0; round < 2000; round += 1) {
      const size = prng.range(0, round < 1000 ? 5000 : 9 * 1024 * 1024) & ~7;
      assert.ok(recordBytesFor(unitBytesFor(size)) >= size, `${size} bytes`);
      const fits = recordBytesFor(size);
      if (fits < 0) continue;
      const mapBytes = Math.ceil(fits / 512) + 8;
      assert.ok(unitBytes({ recordBytes: fits, mapBytes }) <= size, `${size} bytes`);
    }
  });
});

/** Reference implementation that finds weak sectors by counting nonzero bytes. */
function countWeak(records: Uint8Array, position: number): boolean[] {
  const first = Math.floor((position - 1) / 512);
  const end = position + records.length;
  const weak: boolean[] = [];
  for (let sector = first; sector * 512 < end; sector += 1) {
    const start = sector * 512 - position;
    if (start < 0 || start + 512 > records.length) weak.push(false);
    else weak.push(records.subarray(start, start + 512).filter((byte) => byte !== 0).length < 2);
  }
  return weak;
}

/** Splits bytes into parts of random size. */
function split(bytes: Uint8Array, prng: Prng): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const size = prng.range(1, 3000);
    parts.push(bytes.subarray(at, at + size));
    at += size;
  }
  return parts;
}

describe("mapWeakSectors", () => {
  it("returns an empty map if no sector is weak (has fewer than two nonzero bytes)", () => {
    const parts = [new Uint8Array(10_000).fill(1)];
    assert.equal(mapWeakSectors(parts, 576).length, 0);
    assert.equal(mapWeakSectors([], 576).length, 0);
  });

  it("marks a sector as weak if and only if it has fewer than two nonzero bytes", () => {
    const prng = new Prng(7);
    for (let round = 0; round < 500; round += 1) {
      const position = prng.range(1, 40) * 64;
      const records = new Uint8Array(prng.range(0, 100) * 8 * prng.pick([1, 20]));
      const bytes = prng.range(0, prng.pick([2, 30, 400]));
      for (let count = 0; count < bytes && records.length > 0; count += 1) {
        records[prng.range(0, records.length - 1)] = prng.range(0, 255);
      }
      const map = mapWeakSectors(split(records, prng), position);
      assert.ok(map.every((byte) => byte !== 0), "a map holds a zero byte");
      assert.ok(map.length <= Math.ceil(records.length / 512) + 8, `${map.length} bytes`);
      const expected = countWeak(records, position);
      assert.deepEqual(readWeakSectors(map, expected.length), expected);
    }
  });

  it("encodes a long run of all-zero sectors in only two or three bytes", () => {
    assert.equal(mapWeakSectors([new Uint8Array(64 * 512)], 512).length, 2);
    assert.equal(mapWeakSectors([new Uint8Array(1024 * 512)], 512).length, 3);
  });
});

describe("readWeakSectors", () => {
  it("returns null for a malformed map", () => {
    for (const bytes of [[1], [0, 1], [1, 0], [0x80], [1, 1, 1], [9, 1], [1, 9]]) {
      assert.equal(readWeakSectors(Uint8Array.from(bytes), 5), null, `${bytes}`);
    }
    assert.equal(readWeakSectors(new Uint8Array(20).fill(0xff), 5), null);
  });
});
