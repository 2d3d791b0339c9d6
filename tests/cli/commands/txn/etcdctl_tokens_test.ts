import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTransactionText } from "../../../../src/cli/commands/txn/transaction_text.ts";
import { UsageError } from "../../../../src/base/usage_error.ts";

function bytes(value: string | readonly number[]): Uint8Array {
  return typeof value === "string" ? new TextEncoder().encode(value) : Uint8Array.from(value);
}

function put(value: string | readonly number[]): object {
  return { put: bytes("k"), value: bytes(value), returnPrevious: false };
}

function stepOf(line: string): unknown {
  return parseTransactionText(`\n${line}\n`).then![0];
}

function compareOf(line: string): unknown {
  return parseTransactionText(line).compare![0];
}

describe("a transaction in etcdctl syntax", () => {
  it("stores the bytes that etcdctl stores", () => {
    const values: readonly (readonly [string, string | readonly number[]])[] = [
      ['{"a":1}', '{"a":1}'],
      ["it's", "it's"],
      ["C:\\new\\", "C:\\new\\"],
      ["#fff", "#fff"],
      ["a\u00a0b", "a\u00a0b"],
      ["`a`", "`a`"],
      ['""', ""],
      ['"{\\"a\\": \\"b c\\"}"', '{"a": "b c"}'],
      ['"\\a\\b\\f\\n\\r\\t\\v\\\\"', [7, 8, 12, 10, 13, 9, 11, 92]],
      ['"\\xff\\x00\\101\\377\\012"', [255, 0, 65, 255, 10]],
      ['"\\u00e9\\U0001F600\\xc3\\xa9"', "é😀é"],
    ];
    for (const [written, stored] of values) {
      assert.deepEqual(stepOf(`put k ${written}`), put(stored), written);
    }
  });

  it("reads the keys and operands of compares as Go strings", () => {
    const expected = { key: bytes('a) "b'), is: "=", value: bytes('{"é":1}') };
    assert.deepEqual(compareOf('value("a) \\"b") = "{\\"\\u00e9\\":1}"'), expected);
    assert.deepEqual(compareOf('val(`a) "b`) = `{"é":1}`'), expected);
    assert.deepEqual(compareOf(`value('a) "b') = {"é":1} # it's JSON`), expected);
  });

  it("may contain # comments, single-quoted strings and shell-style backslash escapes", () => {
    assert.deepEqual(stepOf("put k 1 # don't"), put("1"));
    assert.deepEqual(stepOf(`put k '{"a": "\\n"}'`), put('{"a": "\\n"}'));
    assert.deepEqual(stepOf('put k "\\$a\\0"'), put("$a\0"));
    assert.deepEqual(stepOf("del k # old"), stepOf("del k"));
    assert.deepEqual(
      stepOf("get --limit 2 --prefix #k #old"),
      stepOf('get --limit 2 --prefix "#k"'),
    );
  });

  it("reads a lease id of 16 digits as hexadecimal, and a shorter one as decimal", () => {
    const leased = { ...put("v"), lifetime: { type: "lease", leaseId: 16 } };
    for (const flag of ["--lease=0000000000000010", "--lease 0000000000000010 # c", "--lease=16"]) {
      assert.deepEqual(stepOf(`put k v ${flag}`), leased);
    }
    assert.deepEqual(compareOf('lease("k") = "000000000000001a"'), compareOf("lease(k) = 26"));
    assert.deepEqual(stepOf("put -- k --lease=0000000000000010"), put("--lease=0000000000000010"));
  });

  it("rejects a line with bad quoting, an invalid escape or trailing text instead of storing part of the value", () => {
    const values = [
      '{"a": "b"}',
      '"a',
      "'a",
      '"a\\',
      '"a"b',
      "# no value",
      "v --lease=694d77aa9e38260f",
    ];
    const escapes = ['"C:\\dir"', '"\\x1"', '"\\400"', '"\\ud800"', '"\\U00110000"'];
    for (const value of [...values, ...escapes]) {
      assert.throws(() => stepOf(`put k ${value}`), UsageError, value);
    }
    for (const line of ['value("k") = "a" b', 'value("k") =', 'value("k" = "a"', "value("]) {
      assert.throws(() => compareOf(line), UsageError, line);
    }
  });

  it("does not affect the shell-style quoting of the if/then/else syntax", () => {
    const { then } = parseTransactionText(`then put k a\\ "b"'c' #d`);
    assert.deepEqual(then, [put("a bc")]);
  });
});
