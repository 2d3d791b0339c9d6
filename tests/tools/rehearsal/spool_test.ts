/** Storing and comparing the snapshots of a rehearsal as streams. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinChunks } from "../../../mod.ts";
import { isSameBytes } from "../../../src/base/bytes.ts";
import { REHEARSAL_MEMORY_BYTES_MAX } from "../../../src/base/limits.ts";
import { systemTemporaryFiles } from "../../../src/adapters/files/system_temporary_files.ts";
import { isReordered } from "../../../src/tools/rehearsal/content_order.ts";
import { formatStatePair } from "../../../src/tools/rehearsal/format_bytes.ts";
import { asSpooledBytes, chunksOf, Spool } from "../../../src/tools/rehearsal/spool.ts";

const encode = (text: string) => new TextEncoder().encode(text);
const large = (middle: string) =>
  encode("a".repeat(REHEARSAL_MEMORY_BYTES_MAX) + middle + "z".repeat(999));

describe("Spool", () => {
  it("stores identical large contents in one temporary file, and closes it when its scope ends", async () => {
    let openCount = 0;
    const createFile = () => {
      const file = systemTemporaryFiles.createFile();
      openCount += 1;
      return { ...file, close: () => void (file.close(), openCount -= 1) };
    };
    const spool = new Spool({ ...systemTemporaryFiles, createFile });
    await spool.withCleanup(async () => {
      const bytes = large("one");
      const one = spool.store([bytes].values());
      assert.equal(spool.store([bytes.subarray(0, 7), bytes.subarray(7)].values()), one);
      spool.store([encode("small")].values());
      await spool.withCleanup(async () => {
        const { expected, found } = formatStatePair(one, spool.store([large("two")].values()));
        assert.match(`${expected} ${found}`, /^…a{40}onez+… .* …a{40}twoz+…/);
        assert.equal(openCount, 2);
      });
      assert.equal(openCount, 1);
      assert.ok(isSameBytes(await joinChunks(chunksOf(one)), bytes));
    });
    assert.equal(openCount, 0);
  });

  it("records a file error, so that it can be thrown later", () => {
    const spool = new Spool({ ...systemTemporaryFiles, createFile: () => assert.fail("full") });
    assert.throws(() => spool.store([large("")].values()), { name: "StorageError" });
    assert.throws(() => spool.throwIfFailed(), { name: "StorageError" });
  });
});

describe("isReordered", () => {
  for (
    const [one, other, expected] of [
      ['{"a":[1,2],"b":{"c":3}}', '{ "b": {"c":3}, "a": [2, 1] }', true],
      ['["a,\\"]","b"]', '["b","a,\\"]"]', true],
      ['{"a":1,"b":2}', '{"a":2,"b":1}', false],
      ["[[1,2],[3,4]]", "[[1,3],[2,4]]", false],
      ['["a,b"]', '["b,a"]', false],
      ["12", "21", false],
      ["a=1 b=2", "b=2 a=1", true],
      ["a=1 b=2", "a=1 b=3", false],
    ] as const
  ) {
    it(`is ${expected} for ${one} and ${other}`, () => {
      assert.equal(
        isReordered(asSpooledBytes(encode(one)), asSpooledBytes(encode(other))),
        expected,
      );
    });
  }
});
