import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ACCESS_RULES_MAX } from "../../../src/base/limits.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import type { KvAccessRule } from "../../../src/wire/key_value/kv_messages.ts";
import { StoreReplica } from "./store_replica.ts";

const RULES: readonly KvAccessRule[] = [
  { name: "*", may: "read", prefix: new Uint8Array(0) },
  { name: "Zoë", may: "write", prefix: Uint8Array.of(0, 255) },
];

function replicaOfFormat3(): StoreReplica {
  const replica = new StoreReplica();
  replica.store.useFormat(3);
  return replica;
}

describe("the settings of the key-value store", () => {
  it("are visible through the access hooks", () => {
    const replica = replicaOfFormat3();
    const { access } = replica.store;
    const command = { type: "setAccess", rules: RULES, revision: 0 } as const;
    assert.equal(access.hasRules, false);
    replica.apply(command);
    assert.equal(access.hasRules, true);
    assert.equal(access.isAboutRules(encodeKvCommand(command)), true);
    assert.equal(access.isAboutRules(encodeKvCommand({ type: "setQuota", quotaBytes: 0 })), false);
  });

  it("are replaced by compare-and-set, and included in hash and snapshot", async () => {
    const replica = replicaOfFormat3();
    const { store } = replica;
    assert.deepEqual(replica.query({ type: "access" }), { type: "access", revision: 0, rules: [] });
    const hashes = new Set([store.stateHash().value]);
    replica.index = 6;
    const wanted = { type: "access", revision: 7, rules: RULES };
    assert.deepEqual(replica.apply({ type: "setAccess", rules: RULES, revision: 0 }), wanted);
    hashes.add(store.stateHash().value);
    const late = replica.apply({ type: "setAccess", rules: [], revision: 0 });
    assert.deepEqual(late, { type: "conditionFailed", revision: 7, current: null });
    const quota = replica.apply({ type: "setQuota", quotaBytes: 2 ** 33 });
    const use = { quotaBytes: 2 ** 33, usedBytes: 0, isFull: false };
    assert.deepEqual(quota, { type: "quota", revision: 9, ...use });
    hashes.add(store.stateHash().value);
    assert.equal(hashes.size, 3, "each of them changes the hash");

    const quotaBefore = replica.query({ type: "quota" });
    await replica.restart();
    assert.deepEqual(replica.store.stateHash(), store.stateHash());
    assert.deepEqual(replica.query({ type: "access" }), wanted);
    assert.deepEqual(replica.query({ type: "quota" }), quotaBefore);
  });

  it("are rejected with an error message before the log append if they contain too many access rules", () => {
    const replica = replicaOfFormat3();
    const { store } = replica;
    const rules = new Array<KvAccessRule>(ACCESS_RULES_MAX + 1).fill(RULES[0]!);
    const command = { type: "setAccess", rules, revision: 0 } as const;
    assert.match(
      store.refusal(encodeKvCommand(command))!,
      /1001 access rules: expected at most 1000/,
    );
    assert.equal(replica.apply(command).type, "invalid");
    assert.equal(store.refusal(encodeKvCommand({ ...command, rules: RULES })), null);
  });
});
