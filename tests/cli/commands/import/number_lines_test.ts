import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type NumberedLine,
  numberLines,
} from "../../../../src/cli/commands/import/number_lines.ts";
import { IMPORT_LINE_BYTES_MAX } from "../../../../src/base/limits.ts";

async function linesOf(chunks: Iterable<Uint8Array>): Promise<NumberedLine[]> {
  const drawn = (async function* () {
    yield* chunks;
  })();
  const lines: NumberedLine[] = [];
  for await (const line of numberLines(drawn)) lines.push(line);
  return lines;
}

function toChunks(bytes: Uint8Array, size: number): Uint8Array[] {
  const count = Math.ceil(bytes.length / size);
  return Array.from({ length: count }, (_, i) => bytes.subarray(i * size, (i + 1) * size));
}

const encode = (text: string) => new TextEncoder().encode(text);

describe("numberLines", () => {
  it("yields the same lines for every chunk size", async () => {
    const bytes = encode("first\n\nzweite Zeile: ä€😀\r\n\r\nlast");
    const wanted = [
      { number: 1, text: "first", fault: null, endBytes: 6 },
      { number: 3, text: "zweite Zeile: ä€😀", fault: null, endBytes: 32 },
      { number: 5, text: "last", fault: null, endBytes: bytes.length },
    ];
    for (let size = 1; size <= bytes.length; size += 1) {
      assert.deepEqual(await linesOf(toChunks(bytes, size)), wanted, `chunks of ${size}`);
    }
  });

  it("skips blank lines and yields no line after the final newline", async () => {
    assert.deepEqual(await linesOf([]), []);
    assert.deepEqual(await linesOf([encode(" \t\r\n")]), []);
    assert.deepEqual(await linesOf([encode("\n\n\n")]), []);
    assert.deepEqual((await linesOf([encode("a\n")])).map(({ text }) => text), ["a"]);
  });

  it("reports a line that is not UTF-8 and continues", async () => {
    const bytes = Uint8Array.of(...encode("good\n"), 0xc3, 0x28, 10, ...encode("again"));
    const lines = await linesOf(toChunks(bytes, 3));
    assert.deepEqual(lines.map(({ number, text, fault }) => [number, text, fault]), [
      [1, "good", null],
      [2, "", "it is not UTF-8"],
      [3, "again", null],
    ]);
  });

  it("reports a line that is too long and stops reading", async () => {
    const chunk = new Uint8Array(1024 * 1024).fill(97);
    let drawn = 0;
    const endless = function* () {
      yield encode("one\n");
      for (;; drawn += 1) yield chunk;
    };
    const lines = await linesOf(endless());
    assert.deepEqual(lines.map(({ number }) => number), [1, 2]);
    assert.match(lines[1]!.fault ?? "", /longer than 67108864 bytes/);
    assert.equal(drawn, IMPORT_LINE_BYTES_MAX / chunk.length);
  });

  it("applies the length limit to each line, not to the total", async () => {
    const chunk = new Uint8Array(IMPORT_LINE_BYTES_MAX / 8).fill(97);
    chunk[0] = 10;
    const lines = await linesOf(Array.from({ length: 10 }, () => chunk));
    assert.deepEqual(lines.map(({ fault }) => fault), Array.from({ length: 10 }, () => null));
  });
});
