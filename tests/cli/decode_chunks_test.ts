/** Whole files and streams follow the same rule for encodings. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { decodeText, HAS_NUL } from "../../src/base/text/decode_text.ts";
import { decodeChunks, markedToUtf8 } from "../../src/cli/decode_chunks.ts";

const TEXT = "a\r\né\r😀\nb";
const utf16 = (text: string) => Buffer.from(text, "utf16le");
const refuse = (reason: string, line: number) => new Error(`${line} ${reason}`);

async function* inChunks(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array, void> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

/** Returns the text, followed by the line and the reason of an error. */
async function decode(bytes: Uint8Array, size: number, encoding?: string): Promise<string> {
  let text = "";
  try {
    for await (const part of decodeChunks(inChunks(bytes, size), { encoding, refuse })) {
      text += part;
    }
    return text;
  } catch (error) {
    return `${text}|${(error as Error).message}`;
  }
}

describe("decoding text", () => {
  it("follows a byte order mark, even against the named encoding", async () => {
    const marked = `\ufeff${TEXT}`;
    for (const bytes of [Buffer.from(marked), utf16(marked), utf16(marked).swap16()]) {
      assert.equal(decodeText(bytes, "file"), TEXT);
      for (const size of [1, 2, 5, 99]) assert.equal(await decode(bytes, size, "latin1"), TEXT);
    }
  });

  it("uses the named encoding if there is no mark", async () => {
    assert.equal(await decode(Uint8Array.of(0xff, 0x80), 1, "windows-1252"), "ÿ€");
    assert.equal(await decode(utf16(TEXT), 3, "utf-16le"), TEXT);
  });

  it("stops at the first byte that is not text, wherever the chunks end", async () => {
    const cases: readonly (readonly [Uint8Array, string, string])[] = [
      [Uint8Array.of(...Buffer.from(TEXT), 0xe9, 10, 10), `${TEXT}|4`, "is not UTF-8"],
      [Uint8Array.of(0xef, 0xbb), "|1", "is not UTF-8"],
      [utf16(`\ufeff${TEXT}\udc00\n`), `${TEXT}|4`, "is not valid utf-16le"],
      [utf16(`\ufeff${TEXT}c`).subarray(0, -1), `${TEXT}|4`, "is not valid utf-16le"],
      [utf16("ab\n"), "a|1", HAS_NUL],
    ];
    for (const [bytes, start, reason] of cases) {
      assert.throws(() => decodeText(bytes, "file"), { code: "invalid_request", reason });
      for (const size of [1, 2, 5, 99]) {
        assert.equal(await decode(bytes, size), `${start} ${reason}`);
      }
    }
  });

  it("closes the input if the caller stops after the first chunk", async () => {
    const input = inChunks(Buffer.from(TEXT), 1);
    const output = markedToUtf8(input, refuse);
    assert.deepEqual((await output.next()).value, Uint8Array.of(0x61));
    await output.return();
    assert.equal((await input.next()).done, true);
  });
});
