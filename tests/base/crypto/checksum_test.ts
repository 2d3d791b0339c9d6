import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { crc32, crc32OfWords } from "../../../src/base/crypto/checksum.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";

describe("crc32OfWords", () => {
  it("matches the built-in crc32 at any offset and length", () => {
    const bytes = new Prng(7).fill(new Uint8Array(512));
    for (let start = 0; start < 200; start += 1) {
      for (let end = start; end <= start + 160; end += 8) {
        assert.equal(crc32OfWords(bytes, start, end), crc32(bytes.subarray(start, end)));
        const seed = 0xfedcba98 - end;
        assert.equal(
          crc32OfWords(bytes, start, end, seed),
          crc32(bytes.subarray(start, end), seed),
        );
      }
    }
  });
});
