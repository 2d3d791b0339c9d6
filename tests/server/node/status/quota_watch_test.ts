import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { QuotaWatch } from "../../../../src/server/node/status/quota_watch.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand } from "../../../../src/wire/key_value/kv_messages.ts";
import { plainPut } from "../../../kit/plain_put.ts";

const FULL = "The store is full, and rejects writes";

/** Creates a leader whose store holds 2,000 bytes and has no quota. */
function leader() {
  const logged: string[] = [];
  const log = (text: string) => void logged.push(text);
  const afterApplied = new Set<() => void>();
  const driver = () => ({ gate: { store: { database: null } }, consensus: { isLeader: true } });
  const store = new KeyValueStore();
  store.useFormat(4);
  const node = { afterApplied, driver, logger: { warn: log, info: log } };
  const room = new QuotaWatch(
    node as unknown as ConstructorParameters<typeof QuotaWatch>[0],
    store,
  );
  let index = 0;
  const apply = (command: KvCommand) => {
    store.apply(encodeKvCommand(command), { index: ++index, term: 1, logTimeMs: 1 });
    afterApplied.forEach((notify) => notify());
  };
  apply(plainPut(Uint8Array.of(1), new Uint8Array(2_000)));
  return { room, logged, afterApplied, store, apply };
}

describe("QuotaWatch", () => {
  it("reports different status note codes for a nearly full store and a full store", () => {
    const { room, store, apply } = leader();
    const codesAt = (share: number): string[] => {
      apply({ type: "setQuota", quotaBytes: Math.round(store.quota.usedBytes / share) });
      return room.notes.map(({ code }) => code);
    };
    assert.deepEqual([0.1, 0.95, 2].map(codesAt), [[], ["store_nearly_full"], ["store_full"]]);
  });

  it("checks store usage after each apply only while a quota is set, and stops when the quota is removed", () => {
    const { logged, afterApplied, apply } = leader();
    assert.equal(afterApplied.size, 0);
    apply({ type: "setQuota", quotaBytes: 1_000 });
    apply({ type: "setQuota", quotaBytes: 0 });
    assert.deepEqual(logged, [FULL, "Store usage has dropped relative to its quota"]);
    assert.equal(afterApplied.size, 0);
  });

  it("reports a full store after a snapshot restore brings in a quota that is already exceeded", async () => {
    const [from, to] = [leader(), leader()];
    from.apply({ type: "setQuota", quotaBytes: 1_000 });
    await to.store.restoreSnapshot((async function* () {
      yield* { [Symbol.iterator]: () => from.store.takeSnapshot() };
    })());
    to.afterApplied.forEach((notify) => notify());
    assert.deepEqual(to.logged, [FULL]);
  });
});
