/** `raiseRevision` lets a store continue above the revisions of another store. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { INDEX_LEAP, REVISION_ABOVE_MAX, REVISION_LEAP } from "../../../src/base/limits.ts";
import { encodeKvWatch } from "../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand } from "../../../src/wire/key_value/kv_messages.ts";
import { deletePrefix, EVERYTHING, put, Replica, TestReader } from "./watched_replica.ts";

const RAISED = 500 + REVISION_LEAP;

function raise(above: number, despiteKeys = false): KvCommand {
  return { type: "raiseRevision", above, despiteKeys };
}

function lastAfter(...commands: KvCommand[]): number {
  const replica = new Replica();
  replica.apply(...commands);
  return replica.store.history.lastRevision;
}

describe("the command raiseRevision", () => {
  it("is idempotent, and needs the despiteKeys option if the store has keys", () => {
    assert.equal(lastAfter(raise(500)), RAISED);
    assert.equal(lastAfter(put("a"), deletePrefix(""), raise(500), put("a")), RAISED + 1);
    assert.equal(lastAfter(put("a"), raise(500)), 11);
    assert.equal(lastAfter(put("a"), raise(500, true)), RAISED);
    assert.equal(lastAfter(raise(500), raise(90_000, true), put("a")), RAISED + 2);
    assert.equal(lastAfter(raise(500), raise(RAISED), put("a")), RAISED + REVISION_LEAP + 1);
    assert.equal(lastAfter(raise(REVISION_ABOVE_MAX + 1), put("a")), 12);
  });

  it("ends watches that start at a revision which the command skipped, and keeps up-to-date watches running", () => {
    const replica = new Replica();
    const reader = new TestReader();
    const open = (id: number, from: number) =>
      replica.watches.open(encodeKvWatch({ ...EVERYTHING, from }), reader, id, replica.index);
    open(1, 0);
    open(2, 501);
    replica.apply(put("a"), raise(500, true));
    open(3, 501);
    open(4, RAISED + 1);
    replica.apply(put("b"));
    replica.notify();
    assert.deepEqual(reader.keptFrom, new Map([[2, RAISED], [3, RAISED]]));
    assert.deepEqual(reader.received.get(1), ["11 put a=v", `${RAISED + 1} put b=v`]);
    assert.deepEqual(reader.received.get(4), [`${RAISED + 1} put b=v`]);
  });

  it("sets a revision offset that is part of the state hash, so replicas with different offsets have different hashes", () => {
    const [one, other] = [new Replica(), new Replica()];
    for (const replica of [one, other]) replica.apply(raise(500));
    other.store.history.revisionOffset += 1;
    assert.notEqual(one.store.stateHash().value, other.store.stateHash().value);
  });

  it("keeps revisions increasing after a restore from backup, even after a very large raise", () => {
    const afterRestore = (above: number): number => {
      const replica = new Replica();
      replica.apply(raise(above));
      replica.store.renumber(replica.index += INDEX_LEAP);
      replica.apply(put("a"));
      return replica.store.history.lastRevision;
    };
    assert.equal(afterRestore(500), INDEX_LEAP + 12, "revision equals index again");
    assert.equal(afterRestore(3 * INDEX_LEAP), 4 * INDEX_LEAP + REVISION_LEAP + 1);
  });
});
