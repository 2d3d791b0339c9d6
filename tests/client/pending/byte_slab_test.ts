import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ByteSlab, splitChunk } from "../../../src/client/pending/byte_slab.ts";

describe("ByteSlab", () => {
  it("splitChunk copies a chunk of many small responses into 8 KiB buffers, but does not copy a chunk of large responses", () => {
    const chunk = Uint8Array.from({ length: 20_000 }, (_, at) => at % 251);
    const pieces = splitChunk(chunk, 100);
    assert.deepEqual(pieces.map(({ buffer }) => buffer.byteLength), [8_192, 8_192, 3_616]);
    assert.deepEqual(pieces.flatMap((piece) => [...piece]), [...chunk]);
    assert.equal(splitChunk(chunk, 2)[0], chunk);
  });

  it("detach returns bytes whose backing buffer is at most 8 KiB (one slab) or twice their length", () => {
    for (const chunkBytes of [200, 8_192, 8_193, 65_536]) {
      for (const length of [33, 128, 1_025, 40_000].filter((bytes) => bytes <= chunkBytes)) {
        const view = new Uint8Array(chunkBytes).fill(7).subarray(0, length);
        const kept = new ByteSlab().retainResult(view);
        assert.deepEqual(kept, view);
        assert.ok(kept.buffer.byteLength <= Math.max(8_192, 2 * length), `${length}/${chunkBytes}`);
      }
    }
  });

  it("detach does not copy if the chunk is no larger than a slab", () => {
    const view = new Uint8Array(8_192).subarray(72, 200);
    assert.equal(new ByteSlab().retainResult(view), view);
  });
});
