/** What operators tell the store about itself, on replicas and in snapshots. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ACCESS_RULES_MAX } from "../../../../src/base/limits.ts";
import { KeyValueStore } from "../../../../src/core/state_machine/key_value/key_value_store.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../../src/core/wire/messages/kv_codec.ts";
import type {
  KvAccessRule,
  KvCommand,
  KvResult,
} from "../../../../src/core/wire/messages/kv_messages.ts";

const RULES: readonly KvAccessRule[] = [
  { name: "*", may: "read", prefix: new Uint8Array(0) },
  { name: "Zoë", may: "write", prefix: Uint8Array.of(0, 255) },
];

function storeOfFormat3(): KeyValueStore {
  const store = new KeyValueStore();
  store.useFormat(3);
  return store;
}

function apply(store: KeyValueStore, command: KvCommand, index: number): KvResult {
  const context = { index, term: 1, logTimeMs: 0 };
  return decodeKvResult(store.apply(encodeKvCommand(command), context));
}

function ask(store: KeyValueStore, type: "access" | "quota"): KvResult {
  return decodeKvResult(store.query(encodeKvQuery({ type })));
}

async function restored(store: KeyValueStore): Promise<KeyValueStore> {
  const copy = new KeyValueStore();
  const snapshot = store.takeSnapshot();
  await copy.restoreSnapshot((async function* () {
    for (let chunk = snapshot.next(); !chunk.done; chunk = snapshot.next()) yield chunk.value;
  })());
  return copy;
}

describe("the settings of the key-value store", () => {
  it("are replaced by whoever knows the last ones, and lie in hash and snapshot", async () => {
    const store = storeOfFormat3();
    assert.deepEqual(ask(store, "access"), { type: "access", revision: 0, rules: [] });
    const hashes = new Set([store.stateHash().value]);
    const wanted = { type: "access", revision: 7, rules: RULES };
    assert.deepEqual(apply(store, { type: "setAccess", rules: RULES, revision: 0 }, 7), wanted);
    hashes.add(store.stateHash().value);
    const late = apply(store, { type: "setAccess", rules: [], revision: 0 }, 8);
    assert.deepEqual(late, { type: "conditionFailed", revision: 7, current: null });
    const quota = apply(store, { type: "setQuota", quotaBytes: 2 ** 33 }, 9);
    const use = { quotaBytes: 2 ** 33, usedBytes: 0, isFull: false };
    assert.deepEqual(quota, { type: "quota", revision: 9, ...use });
    hashes.add(store.stateHash().value);
    assert.equal(hashes.size, 3, "each of them changes the hash");

    const copy = await restored(store);
    assert.deepEqual(copy.stateHash(), store.stateHash());
    assert.deepEqual(ask(copy, "access"), wanted);
    assert.deepEqual(ask(copy, "quota"), ask(store, "quota"));
  });

  it("have bounds, of which a leader tells in words before the log", () => {
    const store = storeOfFormat3();
    const rules = new Array<KvAccessRule>(ACCESS_RULES_MAX + 1).fill(RULES[0]!);
    const command = { type: "setAccess", rules, revision: 0 } as const;
    assert.match(
      store.refusal(encodeKvCommand(command))!,
      /1001 access rules: expected at most 1000/,
    );
    assert.equal(apply(store, command, 1).type, "invalid");
    assert.equal(store.refusal(encodeKvCommand({ ...command, rules: RULES })), null);
  });
});
