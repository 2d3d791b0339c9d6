import assert from "node:assert/strict";
import { test } from "node:test";
import { BadDataError } from "../../../src/base/errors.ts";
import { KeyValueRecords } from "../../../src/stores/key_value/key_value_snapshot.ts";
import { bytesOf } from "./latin1.ts";

function read(keys: readonly string[]): void {
  const records = new KeyValueRecords({ begin() {}, addLease() {}, addEntry() {} });
  records.push(Uint8Array.of(1, 0, 0, keys.length));
  for (const key of keys) {
    records.push(Uint8Array.of(key.length, 0, 1, 0, 1, 0, 0, ...bytesOf(key)));
  }
  records.finish();
}

test("a snapshot is valid only if its keys are in strictly ascending order", () => {
  const keys = ["\0", "\0\0", "a", "aa", "ab", "b", "ba", "\xff"];
  for (const first of keys) {
    for (const second of keys) {
      for (const third of keys) {
        if (first < second && second < third) read([first, second, third]);
        else assert.throws(() => read([first, second, third]), BadDataError);
      }
    }
  }
});
