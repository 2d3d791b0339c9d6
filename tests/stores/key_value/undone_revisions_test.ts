/** Tests the revisions that become invalid when a cluster is restored from a backup. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { INDEX_LEAP } from "../../../src/base/limits.ts";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import {
  decodeKvResult,
  encodeKvQuery,
  encodeKvWatch,
} from "../../../src/wire/key_value/kv_codec.ts";
import { type KvResult, PLAIN_RANGE } from "../../../src/wire/key_value/kv_messages.ts";
import { bytes, deletePrefix, EVERYTHING, put, Replica, TestReader } from "./watched_replica.ts";

const ALL = prefixRange(bytes(""));
const CHANGES_NOTHING = deletePrefix("nothing");

describe("revisions after a restore from backup (revisionAfterRollback)", () => {
  it("a watch can start from the revision that a list returned, even if the last commands before the backup changed nothing", () => {
    const replica = new Replica();
    const { store } = replica;
    replica.apply(put("a"), CHANGES_NOTHING, CHANGES_NOTHING);
    replica.index += INDEX_LEAP;
    const [prefix, after] = [bytes(""), bytes("")];
    const list = { type: "list", prefix, after, limit: 0, withValues: false } as const;
    assert.equal(
      (decodeKvResult(store.query(encodeKvQuery(list))) as { revision: number }).revision,
      13,
    );
    const isServed = (from: number): boolean => {
      const watch = encodeKvWatch({ ...EVERYTHING, from });
      return store.watches.open(watch, new TestReader(), 1, replica.index) !== null;
    };
    assert.deepEqual([12, 13, 14, 15].map(isServed), [true, true, true, false]);
  });

  it("tells a watch on a rolled-back revision to resume at the revision of the restore if nothing was written since", () => {
    const replica = new Replica();
    replica.apply(put("a"), put("b"));
    const restore = replica.index += INDEX_LEAP;
    replica.store.renumber(restore);
    const keptFrom = (from: number): number | undefined => {
      const reader = new TestReader();
      replica.store.watches.open(encodeKvWatch({ ...EVERYTHING, from }), reader, 1, restore)?.end();
      return reader.keptFrom.get(1);
    };
    assert.deepEqual([12, 13, restore, restore + 1].map(keptFrom), Array(4).fill(undefined));
    assert.deepEqual([14, 5_000].map(keptFrom), [restore, restore]);
  });

  it("keeps lastRevision at its value from before the restore until the cluster uses format 5, for compatibility with older nodes", () => {
    const replica = new Replica();
    const { store } = replica;
    store.useFormat(4);
    replica.apply(put("a"), put("b"));
    const restore = replica.index += INDEX_LEAP;
    store.renumber(restore);
    // Version 0.2.0 treats all revisions up to this one as valid.
    assert.equal(store.history.lastRevision, 12);
    const isServed = (from: number): boolean => {
      const watch = encodeKvWatch({ ...EVERYTHING, from });
      return store.watches.open(watch, new TestReader(), 1, restore) !== null;
    };
    assert.deepEqual([13, 14, restore + 1].map(isServed), [true, false, true]);
    store.useFormat(5);
    assert.equal(store.history.lastRevision, restore);
    assert.deepEqual([13, 14, restore + 1].map(isServed), [true, false, true]);
  });

  it("rejects a read at an undone revision as compacted", () => {
    const replica = new Replica();
    replica.apply(put("a"), put("b"));
    replica.index += INDEX_LEAP;
    replica.apply(put("c"));
    const read = (revision: number): KvResult["type"] => {
      const range = encodeKvQuery({ ...PLAIN_RANGE, keys: ALL, revision });
      return decodeKvResult(replica.store.query(range)).type;
    };
    const { index } = replica;
    assert.deepEqual([11, 12, 13, 5_000].map(read), ["range", "range", "compacted", "compacted"]);
    assert.deepEqual([0, index - 1, index].map(read), ["range", "range", "range"]);
  });
});
