import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BENCH_KEY_BYTES, benchKey } from "../../../../src/cli/commands/bench/bench_keys.ts";
import {
  keyedGets,
  keyedPuts,
  KeyedRequests,
} from "../../../../src/cli/commands/bench/bench_target.ts";
import { encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import { encodePut } from "../../../kit/plain_put.ts";

const put = (keyNumber: number, value: Uint8Array): Uint8Array =>
  encodePut(benchKey(keyNumber), value);

describe("keyedPuts", () => {
  it("produces the same commands as the codec", () => {
    const value = new Uint8Array(13).fill(7);
    const puts = keyedPuts(value);
    for (const keyNumber of [123_456, 5]) {
      assert.deepEqual(puts.forSlot(0, keyNumber), put(keyNumber, value));
    }
  });
});

describe("keyedGets", () => {
  it("produces the same queries as the codec", () => {
    const gets = keyedGets();
    for (const keyNumber of [123_456, 5]) {
      const query = encodeKvQuery({ type: "get", key: benchKey(keyNumber) });
      assert.deepEqual(gets.forSlot(3, keyNumber), query);
    }
  });
});

describe("KeyedRequests", () => {
  it("uses a separate buffer for each slot, so one request does not overwrite another", () => {
    const requests = new KeyedRequests(new Uint8Array(BENCH_KEY_BYTES), 0);
    const first = requests.forSlot(0, 1);
    requests.forSlot(1, 2);
    assert.deepEqual(first, benchKey(1));
  });
});
