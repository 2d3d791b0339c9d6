import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { INDEX_LEAP, RANGES_WATCHED_MAX, WATCH_RESPONSE_BYTES } from "../../../src/base/limits.ts";
import { prefixRange, singleKeyRange } from "../../../src/client/key_value/key_range.ts";
import { encodeKvWatch } from "../../../src/wire/key_value/kv_codec.ts";
import type { KvWatch } from "../../../src/wire/key_value/kv_messages.ts";
import { bytes, deletePrefix, EVERYTHING, put, Replica, TestReader } from "./watched_replica.ts";

describe("KeyValueWatches", () => {
  it("reports changes to a key, prefix or range, and applies the filters", () => {
    const changes = [
      put("a", "1"),
      put("ab", "2"),
      put("b", "3"),
      put("a", "4"),
      deletePrefix("a"),
    ];
    const of = (watch: Partial<KvWatch>): string[] => new Replica().received(watch, ...changes);
    assert.deepEqual(of({ keys: singleKeyRange(bytes("a")) }), [
      "11 put a=1",
      "14 put a=4",
      "15 delete a",
    ]);
    assert.deepEqual(of({ keys: prefixRange(bytes("a")), withoutPuts: true }), [
      "15 delete a",
      "15 delete ab",
    ]);
    const range = { key: bytes("ab"), end: bytes("c") };
    assert.deepEqual(of({ keys: range, withoutDeletes: true }), ["12 put ab=2", "13 put b=3"]);
    const fromB = { key: bytes("b"), end: new Uint8Array(1) };
    assert.deepEqual(of({ keys: fromB }), ["13 put b=3"]);
    assert.deepEqual(of({ keys: singleKeyRange(bytes("a")), withPrevious: true }).slice(1), [
      "14 put a=4 was 1",
      "15 delete a was 4",
    ]);
    assert.equal(of({}).length, 6);
  });

  it("starts a watch at a past, the current or a future revision, and first reports the revision after which changes will be sent", () => {
    const replica = new Replica();
    const reader = new TestReader();
    replica.apply(put("a", "1"), put("a", "2"));
    for (const [id, from] of [12, 0, 14].entries()) replica.watch({ from }, reader, id);
    assert.deepEqual([...reader.progress.values()], [11, 12, 13]);
    replica.apply(put("a", "3"));
    replica.notify();
    replica.apply(put("a", "4"));
    replica.notify();
    assert.deepEqual(reader.received.get(0), ["12 put a=2", "13 put a=3", "14 put a=4"]);
    assert.deepEqual(reader.received.get(1), ["13 put a=3", "14 put a=4"]);
    assert.deepEqual(reader.received.get(2), ["14 put a=4"]);
  });

  it("ends a watch that falls behind the retained history, and reports the first revision that is still available", () => {
    const replica = new Replica();
    const reader = new TestReader();
    replica.store.history.keep({ changesMax: 2, bytesMax: 2 ** 20 });
    replica.apply(put("a"), put("a"), put("a"));
    replica.watch({}, reader, 1);
    reader.capacity = 0;
    replica.apply(put("a"), put("a"), put("a"));
    replica.notify();
    assert.equal(reader.keptFrom.size, 0);
    reader.capacity = 1;
    replica.notify();
    assert.deepEqual([...reader.keptFrom], [[1, 15]]);
    replica.watch({ from: 14 }, reader, 2);
    assert.equal(reader.keptFrom.get(2), 15);
    assert.equal(replica.watches.count, 0);
  });

  it("does not cancel a watch on compaction if the watch has already received all compacted changes to its keys", () => {
    const replica = new Replica();
    const reader = new TestReader();
    replica.watch({ keys: singleKeyRange(bytes("b")) }, reader);
    replica.apply(put("a1"), put("a2"), put("a3"));
    replica.notify();
    replica.apply(deletePrefix("nothing"), put("b", "1"), { type: "compact", revision: 15 });
    replica.notify();
    // The delete produces more changes than the history retains.
    replica.apply({ type: "keepHistory", changesMax: 2, bytesMax: 2 ** 20 }, deletePrefix("a"));
    replica.notify();
    replica.apply({ type: "keepHistory", changesMax: 0, bytesMax: 0 }, put("b", "2"));
    replica.notify();
    assert.deepEqual([...reader.keptFrom], []);
    assert.deepEqual(reader.received.get(1), ["15 put b=1", "20 put b=2"]);
  });

  it("reports progress on request, but only after it has caught up", () => {
    const replica = new Replica();
    const reader = new TestReader();
    const watch = replica.watch({ keys: singleKeyRange(bytes("b")) }, reader)!;
    replica.apply(put("a"), put("a"));
    replica.notify();
    watch.tellProgress();
    assert.equal(reader.progress.get(1), 12);
    reader.capacity = 0;
    replica.apply(put("b"), put("a"));
    replica.notify();
    watch.tellProgress();
    assert.equal(reader.progress.get(1), 12, "a change is still pending");
    reader.capacity = Infinity;
    replica.notify();
    assert.equal(reader.progress.get(1), 14);
  });

  it("sends a reader one progress notification for all its watches if all of them are up to date", () => {
    const replica = new Replica();
    const told: string[] = [];
    const readers = ["even", "behind", "ahead", "gone"].map((name) =>
      Object.assign(new TestReader(), { toldAll: () => told.push(name) > 0 })
    );
    const quiet = readers.map((reader) =>
      replica.watch({ keys: singleKeyRange(bytes("b")) }, reader, 1)
    );
    replica.watch({}, readers[1]!, 2);
    readers[1]!.capacity = 0;
    replica.watch({ from: 99 }, readers[2]!, 2);
    quiet[3]!.end();
    replica.apply(put("a"), put("a"));
    replica.notify();
    replica.watches.tellProgress();
    assert.deepEqual(told, ["even"]);
    assert.deepEqual(readers.map(({ progress }) => [...progress.values()]), [
      [0],
      [12, 0],
      [12, 98],
      [0],
    ]);
  });

  it("sends no duplicate changes if the reader applies backpressure and releases it immediately", () => {
    const replica = new Replica();
    const value = "v".repeat(WATCH_RESPONSE_BYTES);
    replica.apply(put("a", value), put("b", value));
    /** Applies backpressure once, after the first message. */
    class PausingReader extends TestReader {
      checks = 0;

      override get takesMore(): boolean {
        if (!this.received.has(1)) return true;
        this.checks += 1;
        return this.checks !== 1;
      }
    }
    const reader = new PausingReader();
    replica.watch({ from: 11 }, reader);
    reader.received.clear();
    replica.notify();
    assert.deepEqual(reader.received.get(1), ["11 put a=vvvvvvvvv", "12 put b=vvvvvvvvv"]);
  });

  it("ends a watch that starts at a revision which was rolled back by a restore from backup", () => {
    const replica = new Replica();
    replica.apply(put("a"), put("b"));
    // The backup is from revision 12. The restored cluster jumps far past the old one.
    replica.index += INDEX_LEAP;
    const keptFrom = (from: number): number | undefined => {
      const reader = new TestReader();
      const watch = encodeKvWatch({ ...EVERYTHING, from });
      replica.watches.open(watch, reader, 1, replica.index)?.end();
      return reader.keptFrom.get(1);
    };
    const behind = replica.index + 1;
    const expected = [undefined, undefined, behind, behind, undefined];
    const from = [12, 13, 14, 5_000, behind];
    assert.deepEqual(from.map(keptFrom), expected);
    replica.apply(put("c"));
    assert.deepEqual(from.map(keptFrom), expected);
  });

  it("rejects invalid watch requests", () => {
    const replica = new Replica();
    const open = (request: Uint8Array): unknown =>
      replica.watches.open(request, new TestReader(), 1);
    assert.throws(() => open(bytes("no watch")), InvalidRequestError);
    const keys = { key: bytes("b"), end: bytes("a") };
    assert.throws(() => open(encodeKvWatch({ ...EVERYTHING, keys })), /ends before its first key/);
    for (let i = 0; i < RANGES_WATCHED_MAX; i += 1) {
      replica.watch({ keys: { key: bytes(`a${i}`), end: bytes("b") } }, new TestReader());
    }
    assert.throws(() => replica.watch({ keys }, new TestReader()), InvalidRequestError);
  });
});
