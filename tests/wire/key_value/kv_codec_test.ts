/**
 * Pins the bytes of commands and results whose structs are shorter than in the schema. Results are
 * replicated state, so a node that encodes them differently diverges from older builds.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { encodeKvCommand, encodeKvResult } from "../../../src/wire/key_value/kv_codec.ts";
import { NO_CONDITION } from "../../../src/wire/key_value/kv_messages.ts";
import { bytesOf } from "../wire_samples.ts";

const key = bytesOf("key");
const KEY = "6b65790000000000";
const ZERO = "0000000000000000";

function words(bytes: Uint8Array): string[] {
  return Buffer.from(bytes).toString("hex").match(/.{16}/g) ?? [];
}

describe("encodeKvCommand", () => {
  it("encodes increments, deletes and conditional puts without the unused last word of the Cap'n Proto data section", () => {
    assert.deepEqual(words(encodeKvCommand({ type: "increment", key, amount: -2 })), [
      ...["0000000002000300", "0000030000000000", "feffffffffffffff"],
      ...["090000001a000000", ZERO, ZERO, KEY],
    ]);
    assert.deepEqual(words(encodeKvCommand({ type: "delete", key, condition: NO_CONDITION })), [
      ...["0000000002000300", "0000010000000000", ZERO],
      ...["090000001a000000", ZERO, ZERO, KEY],
    ]);
    const put = { type: "put", key, value: key, returnPrevious: false } as const;
    assert.deepEqual(words(encodeKvCommand({ ...put, condition: { type: "absent" } })), [
      ...["0000000002000300", ZERO, ZERO],
      ...["090000001a000000", "090000001a000000", "0800000002000100", KEY, KEY],
      ...["0300000000000000", ZERO, ZERO],
    ]);
  });
});

describe("encodeKvResult", () => {
  it("encodes increment, delete and conditionFailed results with a Cap'n Proto root struct that has only one pointer", () => {
    const root = "0000000004000100";
    assert.deepEqual(
      words(encodeKvResult({ type: "increment", revision: 9, value: -2 })),
      [root, "0900000000000000", "0000020000000000", "feffffffffffffff", ZERO, ZERO],
    );
    assert.deepEqual(
      words(encodeKvResult({ type: "delete", revision: 9, count: 1 })),
      [root, "0900000000000000", "0000010000000000", "0100000000000000", ZERO, ZERO],
    );
    assert.deepEqual(
      words(encodeKvResult({ type: "conditionFailed", revision: 0, current: null })),
      [root, ZERO, "0000030000000000", ZERO, ZERO, ZERO],
    );
  });
});
