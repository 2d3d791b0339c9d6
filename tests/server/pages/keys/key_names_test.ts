import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../../src/base/errors.ts";
import {
  KeyNames,
  keyText,
  parseKeyText,
  shownValue,
} from "../../../../src/server/pages/keys/key_names.ts";
import { fc } from "../../../kit/fast_check.ts";

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

describe("the names of keys", () => {
  it("decode to the same bytes after a round trip through a URL", async () => {
    const parts = fc.constantFrom("\\", "\\#", "x41", "/", " ", "+", "%", "\ufeff", "é", "\n");
    const texts = fc.array(parts).map((all) => bytesOf(all.join("")));
    const names = new KeyNames();
    await fc.assert(
      fc.property(fc.oneof(texts, fc.uint8Array({ maxLength: 400, size: "max" })), (key) => {
        const query = String(new URLSearchParams({ key: names.linkTo(key).id }));
        assert.deepEqual(names.keyForId(new URLSearchParams(query).get("key")!), key);
      }),
    );
  });

  it("make invisible characters visible", () => {
    const names = ["a\u202eb", "a\u200b", " a b /", "a\u00a0b", "\\x41", "größe/日本"];
    assert.deepEqual(names.map((name) => keyText(bytesOf(name))), [
      "a\\xe2\\x80\\xaeb",
      "a\\xe2\\x80\\x8b",
      "\\x20a b\\x20/",
      "a\\xc2\\xa0b",
      "\\\\x41",
      "größe/日本",
    ]);
  });

  it("keep an emoji intact, but escape its invisible characters elsewhere", () => {
    const names = ["❤️👩‍💻", "a\ufe0f", "❤️\u200d"];
    assert.deepEqual(names.map((name) => keyText(bytesOf(name))), [
      "❤️👩‍💻",
      "a\\xef\\xb8\\x8f",
      "❤️\\xe2\\x80\\x8d",
    ]);
  });

  it("keep a joiner only in a word whose script needs it", () => {
    const words = ["می\u200cخواهم", "خانه\u0654\u200cها", "क्\u200dष"];
    assert.deepEqual(words.map((word) => keyText(bytesOf(word))), words);
    assert.equal(keyText(bytesOf("a\u200cb/\u200c")), "a\\xe2\\x80\\x8cb/\\xe2\\x80\\x8c");
    for (const letter of ["д", "管", "\u06f1", "e\u0301"]) {
      assert.equal(keyText(bytesOf(`${letter}\u200d`)), `${letter}\\xe2\\x80\\x8d`);
    }
  });

  it("reject a malformed escape, and a long name that is no longer remembered", () => {
    assert.throws(() => parseKeyText("a\\x4"), InvalidRequestError);
    const names = new KeyNames();
    const ids = Array.from(
      { length: 129 },
      (_, at) => names.linkTo(new Uint8Array(65_536).fill(at)).id,
    );
    assert.throws(() => names.keyForId(ids[0]!), InvalidRequestError);
    assert.equal(names.keyForId(ids[1]!)[0], 1);
  });

  it("are split into at most eight breadcrumb links", () => {
    const labelsOf = (key: string) =>
      new KeyNames().breadcrumbs(bytesOf(key)).map((one) => one.label);
    assert.deepEqual(labelsOf("/a//b"), ["/", "a/", "/"]);
    assert.deepEqual(labelsOf("a/b/c/d/e/f/g/h/i/").slice(0, 2), ["a/b/", "c/"]);
  });
});

describe("shownValue", () => {
  it("truncates between characters, and escapes what is not text", () => {
    const text = { text: "a\n", bytes: 6, isTruncated: true, isEscaped: false };
    assert.deepEqual(shownValue(bytesOf("a\n😀"), 5), text);
    const binary = { text: "\\xff\\x00a", bytes: 3, isTruncated: false, isEscaped: true };
    assert.deepEqual(shownValue(Uint8Array.of(255, 0, 97), 5), binary);
  });
});
