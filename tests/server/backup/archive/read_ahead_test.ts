import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  ARCHIVE_READ_AHEAD_BYTES_MAX,
  ARCHIVE_READ_AHEAD_CHUNKS_MAX,
} from "../../../../src/base/limits.ts";
import type { Chunk } from "../../../../src/server/backup/archive/archive_chunk.ts";
import type { DestinationIo } from "../../../../src/server/backup/destination/destination.ts";
import { readAhead } from "../../../../src/server/backup/archive/read_ahead.ts";

function chunksOf(count: number, bytes: number): Chunk[] {
  return Array.from({ length: count }, (_, index) => (
    { file: String(index), firstIndex: index, index, timeMs: 0, bytes, followsGap: false }
  ));
}

function ioWith(read: DestinationIo["read"]): DestinationIo {
  return { read } as DestinationIo;
}

describe("readAhead", () => {
  const limits = [
    ["small", 1, ARCHIVE_READ_AHEAD_CHUNKS_MAX],
    ["large", ARCHIVE_READ_AHEAD_BYTES_MAX / 4, 4],
    ["oversized", ARCHIVE_READ_AHEAD_BYTES_MAX + 1, 1],
  ] as const;
  for (const [size, bytes, heldMax] of limits) {
    it(`yields ${size} chunks in order, and holds ${heldMax} at once`, async () => {
      const chunks = chunksOf(40, bytes);
      let started = 0;
      const io = ioWith((file) => (started += 1, Promise.resolve(Uint8Array.of(Number(file)))));
      let handled = 0;
      for await (const { chunk, stored } of readAhead(io, chunks)) {
        assert.deepEqual([chunk.index, ...await stored], [handled, handled]);
        assert.equal(started, Math.min(chunks.length, handled + heldMax));
        handled += 1;
      }
      assert.equal(handled, chunks.length);
    });
  }

  it("reports a failed download only with its own chunk", async () => {
    const io = ioWith((file) =>
      file === "1" ? Promise.reject(new Error()) : Promise.resolve(new Uint8Array())
    );
    const outcomes = [];
    for await (const { stored } of readAhead(io, chunksOf(3, 1))) {
      outcomes.push(await stored.then(() => "read", () => "failed"));
    }
    assert.deepEqual(outcomes, ["read", "failed", "read"]);
  });

  it("cancels the remaining downloads if the caller stops early", async () => {
    let cancelled = 0;
    const io = ioWith((_file, _range, cancel) =>
      new Promise((_, reject) => {
        cancel!.addEventListener("abort", () => (cancelled += 1, reject(cancel!.reason)));
      })
    );
    for await (const _ of readAhead(io, chunksOf(3, 1))) break;
    assert.equal(cancelled, 3);
  });
});
