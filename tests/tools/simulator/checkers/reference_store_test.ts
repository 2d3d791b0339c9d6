import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { prefixRange } from "../../../../src/client/key_value/key_range.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { encodeTransaction } from "../../../../src/client/key_value/transaction.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import { checkFencing } from "../../../../src/tools/simulator/checkers/fencing_rule.ts";
import { ReferenceStore } from "../../../../src/tools/simulator/checkers/reference_store.ts";
import {
  isSameMessage,
  toSortedJson,
  WatchRule,
} from "../../../../src/tools/simulator/checkers/watch_rule.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import {
  type KvChange,
  type KvCommand,
  type KvLifetime,
  NO_CONDITION,
} from "../../../../src/wire/key_value/kv_messages.ts";
import { plainPut } from "../../../kit/plain_put.ts";

const encoder = new TextEncoder();
const ALL = prefixRange(new Uint8Array(0));

function put(key: string, value: string, lifetime?: KvLifetime): KvCommand {
  const plain = plainPut(key, value);
  return lifetime === undefined ? plain : { ...plain, lifetime };
}

/** Applies the commands to both the model and a real store, 100 ms of log time apart. */
function worldOf(commands: readonly KvCommand[]): {
  referenceStore: ReferenceStore;
  store: KeyValueStore;
} {
  const referenceStore = new ReferenceStore();
  const store = new KeyValueStore();
  store.useFormat(3);
  commands.forEach((command, at) => {
    const context = { index: at + 1, term: 1, logTimeMs: 100 * at };
    referenceStore.apply(encodeKvCommand(command), context);
    store.apply(encodeKvCommand(command), context);
  });
  return { referenceStore, store };
}

const { referenceStore, store } = worldOf([
  { type: "leaseGrant", ttlMs: 250 },
  put("b", "1", { type: "lease", leaseId: 1 }),
  put("a", "1", { type: "ttl", ttlMs: 150 }),
  put("c", "1"),
  // The lease and the TTL of `a` have expired by now, so this put recreates `a`.
  put("a", "2"),
  { type: "increment", key: encoder.encode("a"), amount: 3 },
  { type: "delete", key: encoder.encode("c"), condition: NO_CONDITION },
]);

describe("ReferenceStore", () => {
  it("lists the same changes as the store, in the same order", () => {
    const { history } = store;
    const kept: object[] = [];
    for (let number = history.start; number < history.end; number += 1) {
      const { op, key, revision, entry, previous } = history.change(number);
      kept.push([op, key, revision, entry?.value, entry?.version, previous?.value]);
    }
    const known = referenceStore.changes.map(({ op, key, revision, value, version, previous }) =>
      op === "put"
        ? [op, key, revision, value, version, previous?.value]
        : [op, key, revision, undefined, undefined, previous?.value]
    );
    assert.equal(toSortedJson(known), toSortedJson(kept));
    assert.equal(known.length, 7);
  });

  const discards: KvCommand[] = [
    { type: "discardHistory" },
    { type: "compact", revision: 2 },
    { type: "keepHistory", changesMax: 100, bytesMax: 1 },
  ];
  for (const discard of discards) {
    it(`accepts the loss of the revisions before ${discard.type}, but of no later one`, () => {
      const commands = [put("a", "1"), put("a", "2"), discard, put("a", "3"), put("a", "4")];
      const { referenceStore } = worldOf(commands);
      const { keptFrom } = worldOf(commands.slice(0, 3)).store.history;
      referenceStore.checkCompacted(1, { keptFrom });
      assert.throws(() => referenceStore.checkCompacted(4, { keptFrom: 5 }), PropertyViolation);
    });
  }
});

describe("WatchRule", () => {
  const watch = () => {
    const range = { name: "w", keys: ALL, fromRevision: 4, initial: true, withPrevious: true };
    return new WatchRule(referenceStore, range);
  };
  const told = (rule: WatchRule, count: number): void => {
    for (; count > 0; count -= 1) rule.onChange(rule.expectedChange!);
  };

  it("accepts a watch that delivers the initial keys and then every change exactly once, in order", () => {
    const rule = watch();
    told(rule, 2 + 5);
    assert.equal(rule.expectedChange, null);
  });

  it("detects a missing, repeated or altered change", () => {
    const [first, second] = referenceStore.changes.filter(({ revision }) => revision >= 4);
    const find = (change: KvChange, pattern: RegExp): void => {
      const rule = watch();
      told(rule, 2 + 1);
      assert.throws(() => rule.onChange(change), pattern);
    };
    find(
      first!,
      /w, watching from revision 4, received "4: expire "b"", but "4: put "c" .*" was next/,
    );
    find(referenceStore.changes.at(-1)!, /received "7: delete "c"", but "4: /);
    find({ ...second!, revision: 6 }, /received "6: /);
  });
});

describe("checkFencing", () => {
  const grant: KvCommand = { type: "leaseGrant", ttlMs: 60_000 };
  const waiters = [grant, put("l/1", ""), put("l/2", "")];

  it("accepts writes by successive lock holders", () => {
    const gone: KvCommand = { type: "delete", key: encoder.encode("l/1"), condition: NO_CONDITION };
    const writes = [...waiters, put("k", "2 ann"), put("k", "2 ann"), gone, put("k", "3 bob")];
    checkFencing(worldOf(writes).referenceStore, "l", "k");
  });

  it("accepts as many holders of a semaphore as the smallest of their limits", () => {
    const join = (key: string, limit: string): KvCommand =>
      encodeTransaction({ then: [{ put: key, value: "" }, { put: `${key}/limit`, value: limit }] });
    const queue = [join("l/a", "2"), join("l/b", "3"), join("l/c", "3")];
    checkFencing(
      worldOf([...queue, put("k", "2 bob"), put("k", "1 ann")]).referenceStore,
      "l",
      "k",
    );
    const third = worldOf([...queue, put("k", "3 cy")]).referenceStore;
    assert.throws(() => checkFencing(third, "l", "k"), PropertyViolation);
  });

  it("detects a write without the lock or with another holder's token", () => {
    const early = worldOf([...waiters, put("k", "3 bob")]).referenceStore;
    assert.throws(
      () => checkFencing(early, "l", "k"),
      /bob wrote .* 3 of l, but did not hold the lock/,
    );
    const both = worldOf([...waiters, put("k", "2 ann"), put("k", "2 bob")]).referenceStore;
    assert.throws(() => checkFencing(both, "l", "k"), /bob wrote with fencing token 2 .* did ann/);
  });
});

describe("isSameMessage", () => {
  it("detects every difference except field order and undefined fields", () => {
    const entry = { key: Uint8Array.of(1, 2), revision: 3, previous: null };
    const message = { type: "range", entries: [entry] };
    assert.ok(isSameMessage(message, { entries: [{ ...entry }], type: "range", more: undefined }));
    const others = [
      undefined,
      { type: "range", entries: [] },
      { type: "range", entries: [entry, entry] },
      { type: "range", entries: [{ ...entry, key: Uint8Array.of(1, 3) }] },
      { type: "range", entries: [{ ...entry, previous: entry }] },
      { ...message, more: false },
    ];
    for (const other of others) {
      assert.ok(!isSameMessage(message, other) && !isSameMessage(other, message));
    }
  });
});
