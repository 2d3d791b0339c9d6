import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LIST_ITEMS_MAX } from "../../../../src/base/limits.ts";
import { prefixRange } from "../../../../src/client/key_value/key_range.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import type { Proposer } from "../../../../src/client/proposer.ts";
import { decodeKvResult, encodeKvQuery } from "../../../../src/wire/key_value/kv_codec.ts";
import type { KvRangeResult } from "../../../../src/wire/key_value/kv_messages.ts";
import { decodeKvQuery } from "../../../../src/wire/key_value/kv_request_decoder.ts";
import type { LiveLocks } from "../../../../src/wire/pages/live_keys.ts";
import { KeyNames } from "../../../../src/server/pages/keys/key_names.ts";
import { scanLocks } from "../../../../src/server/pages/keys/lock_scan.ts";
import { EntryPages, HEAP } from "../../../../src/stores/key_value/entry_pages.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { KeyValueTable, NO_ENTRY } from "../../../../src/stores/key_value/key_value_table.ts";
import { allChunks, asyncChunks } from "../../../core/state_machine/async_chunks.ts";
import { bytes, textOf } from "../../../stores/key_value/watched_replica.ts";
import { StoreProposer } from "../../../cli/store_proposer.ts";

const RECORD = JSON.stringify({ state: "done", by: "ada", attempts: 1, failures: 0 });

/** The lock and the job sort after the other keys. */
async function storeWithLockAndJob(otherCount: number, suffix = ""): Promise<StoreProposer> {
  const proposer = new StoreProposer();
  const store = new KeyValueClient(proposer);
  for (let at = 0; at < otherCount; at += 1) await store.put(`a/${at}${suffix}`, "v");
  const { id: leaseId } = await store.grantLease(60_000);
  await store.put(`deploy/${leaseId.toString(16)}`, "ada", {
    lifetime: { type: "lease", leaseId },
  });
  await store.put("report.once", RECORD);
  return proposer;
}

function scan(client: Proposer): Promise<LiveLocks> {
  const reader = { store: new KeyValueClient(client), names: new KeyNames(), options: {} };
  return scanLocks({ ...reader, client, isPastDeadline: () => false }, bytes(""));
}

async function assertFindsBoth(client: Proposer): Promise<void> {
  const { locks, jobs, isComplete } = await scan(client);
  assert.deepEqual([...locks, ...jobs].map(({ name }) => name.label), ["deploy", "report"]);
  assert.ok(isComplete);
}

function lockKeys(store: KeyValueStore, prefix = ""): string[] {
  const query = encodeKvQuery({ type: "lockKeys", keys: prefixRange(bytes(prefix)) });
  return (decodeKvResult(store.query(query)) as KvRangeResult).entries.map(({ key }) =>
    textOf(key)
  );
}

describe("the search for locks and jobs", () => {
  it("reads none of the other keys", async (context) => {
    const readsWith = async (otherCount: number): Promise<number> => {
      const proposer = await storeWithLockAndJob(otherCount);
      const { mock } = context.mock.method(EntryPages.prototype, "key");
      try {
        await assertFindsBoth(proposer);
        return mock.callCount();
      } finally {
        mock.restore();
      }
    };
    assert.equal(await readsWith(400), await readsWith(100));
  });

  it("continues after a full page of keys that only look like jobs", async () => {
    await assertFindsBoth(await storeWithLockAndJob(LIST_ITEMS_MAX, ".once"));
  });

  it("scans all keys if the node does not know the index", async () => {
    const { propose, query } = await storeWithLockAndJob(3);
    const unknownQuery = Uint8Array.of(1);
    await assertFindsBoth({
      propose,
      query: (bytes) => query(decodeKvQuery(bytes).type === "lockKeys" ? unknownQuery : bytes),
    });
  });
});

describe("the index of lock keys", () => {
  it("counts its copy of a job's name as memory of the keys", () => {
    const name = "x".repeat(10_000);
    const tableWith = (key: string): KeyValueTable => {
      const table = new KeyValueTable();
      table.put(bytes(key), { found: NO_ENTRY, value: bytes("v"), revision: 1, attachment: null });
      return table;
    };
    const [job, other] = [tableWith(`${name}.once`), tableWith(`${name}nonce`)];
    assert.ok(job.memoryBytes - other.memoryBytes > name.length);
    const growthOf = (key: string): number =>
      other.demandsOfPut(bytes(key), 1, { mayMove: false, pendingValueBytes: undefined }).find((
        { pool },
      ) => pool === HEAP)
        ?.amount ?? 0;
    assert.ok(growthOf("new.once") > growthOf("new/once"));
  });

  it("follows each change of a key, and is rebuilt from a snapshot", async () => {
    const proposer = new StoreProposer();
    const store = new KeyValueClient(proposer);
    const { id: leaseId } = await store.grantLease(60_000);
    const leased = { lifetime: { type: "lease", leaseId } } as const;
    for (const key of ["a/1", "a/2", "a/3", "a/name"]) await store.put(key, "v", leased);
    for (const key of ["a/4", "a/5", "b.once", "c.once", "nonce"]) await store.put(key, "v");
    await store.put("a/1", "loses its lease");
    await store.put("a/2", "moves".repeat(100), leased);
    await store.put("a/4", "gains a lease", leased);
    await store.put("d.once", "v", { lifetime: { type: "ttl", ttlMs: 60_000 } });
    await store.delete("a/3");
    await store.delete("c.once");
    assert.deepEqual(lockKeys(proposer.store), ["a/2", "a/4", "b.once", "d.once"]);
    assert.deepEqual(lockKeys(proposer.store, "b"), ["b.once"]);

    const restored = new KeyValueStore();
    await restored.restoreSnapshot(asyncChunks(allChunks(proposer.store.takeSnapshot())));
    assert.deepEqual(lockKeys(restored), lockKeys(proposer.store));

    proposer.nowMs = 60_000;
    await store.put("after the expiry", "v");
    assert.deepEqual(lockKeys(proposer.store), ["b.once"]);
  });
});
