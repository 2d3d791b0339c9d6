/** Tests the stream that fills one part of a backup while another is written. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inParts, oneAhead } from "../../../src/server/backup/file_content.ts";

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("oneAhead", () => {
  it("reads the next part early, and leaves the current part unchanged", async () => {
    let readCount = 0;
    function* chunks(): Generator<Uint8Array> {
      while (readCount < 7) yield Uint8Array.of(readCount++);
    }
    const seen = [];
    for await (const part of oneAhead(inParts({ totalBytes: 7, chunks: chunks() }, 2, 2))) {
      await settle();
      seen.push({ part: [...part], readCount });
    }
    assert.deepEqual(seen, [
      { part: [0, 1], readCount: 5 },
      { part: [2, 3], readCount: 7 },
      { part: [4, 5], readCount: 7 },
      { part: [6], readCount: 7 },
    ]);
  });

  it("reports an early failure only after the items before it", async () => {
    async function* items(): AsyncGenerator<number, void> {
      yield 1;
      throw new RangeError("the second item");
    }
    const ahead = oneAhead(items());
    assert.equal((await ahead.next()).value, 1);
    await settle();
    await assert.rejects(ahead.next(), RangeError);
  });

  it("closes its source before a consumer that stops early continues", async () => {
    let isClosed = false;
    async function* items(): AsyncGenerator<number, void> {
      try {
        for (;; await settle()) yield 1;
      } finally {
        isClosed = true;
      }
    }
    for await (const _ of oneAhead(items())) break;
    assert.equal(isClosed, true);
  });
});
