import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvOperation,
  NO_CONDITION,
} from "../../../src/wire/key_value/kv_messages.ts";
import { StoreReplica } from "./store_replica.ts";
import { allChunks, asyncChunks } from "../../core/state_machine/async_chunks.ts";
import { plainPut } from "../../kit/plain_put.ts";

const QUOTA_BYTES = 1_000_000;
const UTF_8 = new TextEncoder();

function put(name: string, bytes: number): KvCommand & { readonly type: "put" } {
  return plainPut(name, new Uint8Array(bytes));
}

function step(name: string, bytes: number): KvOperation {
  const { key, value } = put(name, bytes);
  return { type: "put", key, value, returnPrevious: false, keepValue: false, keepLease: false };
}

class QuotaWorld extends StoreReplica {
  constructor() {
    super();
    this.nowMs = 1;
    this.store.useFormat(3);
    this.apply({ type: "setQuota", quotaBytes: QUOTA_BYTES });
  }

  refuses(command: KvCommand): boolean {
    return this.store.shortage(encodeKvCommand(command)) !== null;
  }

  /** Fills the store to its quota. */
  fill(): void {
    for (let i = 0; i < 10; i += 1) this.apply(put(`key ${i}`, 100_000));
  }
}

const transaction = (then: readonly KvOperation[]): KvCommand => {
  return { type: "transaction", compares: [], then, else: [] };
};

describe("the quota of the key-value store", () => {
  it("counts only current values, not overwritten or deleted ones", () => {
    const world = new QuotaWorld();
    for (let i = 0; i < 30; i += 1) world.apply(put("key", 100_000 + i));
    const { usedBytes } = world.store.quota;
    assert.ok(usedBytes > 100_000 && usedBytes < 101_000, `${usedBytes}`);
    world.apply({ type: "delete", key: UTF_8.encode("key"), condition: NO_CONDITION });
    assert.equal(world.store.quota.usedBytes, 0);
  });

  it("rejects commands that add data to a full store, but allows deletes, until enough space has been freed", () => {
    const world = new QuotaWorld();
    world.fill();
    assert.equal(world.store.quota.fullness, 2);
    const key = UTF_8.encode("key 1");
    const writes: readonly KvCommand[] = [
      put("other", 1),
      { type: "increment", key: UTF_8.encode("n"), amount: 1 },
      { type: "leaseGrant", ttlMs: 1_000 },
      transaction([{ type: "transaction", compares: [], then: [], else: [step("a", 1)] }]),
    ];
    for (const write of writes) assert.ok(world.refuses(write), write.type);
    const others: readonly KvCommand[] = [
      { type: "delete", key, condition: NO_CONDITION },
      { type: "deletePrefix", prefix: key, dryRun: false },
      { type: "leaseKeepAlive", leaseId: 7 },
      { type: "leaseRevoke", leaseId: 7 },
      { type: "setQuota", quotaBytes: 0 },
      transaction([{
        type: "delete",
        keys: { key, end: new Uint8Array(0) },
        returnPrevious: false,
      }]),
    ];
    for (const other of others) assert.ok(!world.refuses(other), other.type);

    // Freeing a few bytes is not enough, because one write would fill the store again.
    world.apply(put("key 1", 60_000));
    assert.ok(world.refuses(put("other", 1)));
    world.apply({ type: "delete", key, condition: NO_CONDITION });
    assert.ok(!world.refuses(put("other", 1)));
    assert.equal(world.store.quota.fullness, 1, "it is nearly full");
  });

  it("rejects a value that does not fit, unless it replaces a large value", () => {
    const world = new QuotaWorld();
    world.apply(put("large", 800_000));
    assert.ok(world.refuses(put("other", 800_000)));
    assert.ok(world.refuses(transaction([step("other", 400_000), step("more", 400_000)])));
    assert.ok(!world.refuses(put("large", 900_000)));
    assert.ok(!world.refuses(put("other", 100_000)));
  });

  it("stays full after a snapshot restore if usage is just below the quota", async () => {
    const world = new QuotaWorld();
    world.fill();
    world.apply(put("key 1", 60_000));
    const copy = new KeyValueStore();
    copy.useFormat(3);
    const chunks = allChunks(world.store.takeSnapshot()).map((chunk) => chunk.slice());
    await copy.restoreSnapshot(asyncChunks(chunks));
    assert.deepEqual(copy.quota, world.store.quota);
    assert.equal(copy.quota.fullness, 2);
    assert.deepEqual(copy.stateHash(), world.store.stateHash());
  });
});
