import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { escapeBytes, hasLostBytes, unescapeBytes } from "../../../src/base/text/escaped_text.ts";

describe("escapeBytes", () => {
  it("keeps valid UTF-8 and escapes each invalid byte", () => {
    const utf8 = new TextEncoder().encode("\ufeffclé 日本 \u{1f600}\ufffd");
    assert.equal(escapeBytes(utf8), "\ufeffclé 日本 \u{1f600}\ufffd");
    assert.equal(escapeBytes(Uint8Array.of(99, 0xe9, 0xc3, 0xa9)), "c\udce9é");
  });

  it("maps different bytes to different strings, and round-trips", () => {
    // Combine each first byte with tails that form valid, truncated and surrogate sequences.
    const ends = [[], [0x41], [0x80], [0xa0, 0x80], [0x9f, 0x98, 0x80], [0xe9, 0xa9]];
    const texts = new Set<string>();
    for (let first = 0; first < 256; first += 1) {
      for (const end of ends) {
        const bytes = Uint8Array.of(first, ...end);
        const text = escapeBytes(bytes);
        assert.deepEqual(unescapeBytes(text), bytes);
        assert.equal(hasLostBytes(text), false);
        texts.add(text);
      }
    }
    assert.equal(texts.size, 256 * ends.length);
  });
});

describe("hasLostBytes", () => {
  it("detects a lone surrogate that is not an escaped byte", () => {
    assert.equal(hasLostBytes("a\ud800b\udce9"), true);
    assert.equal(hasLostBytes("\u{1f600}\udce9"), false);
  });
});
