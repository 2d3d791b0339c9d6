import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  LIST_BYTES_MAX,
  LIST_ITEMS_MAX,
  TRANSACTION_PARTS_MAX,
  TRANSACTION_STEPS_MAX,
} from "../../../src/base/limits.ts";
import { WHOLE_RANGE_FORMAT } from "../../../src/base/types.ts";
import { prefixRange, singleKeyRange } from "../../../src/client/key_value/key_range.ts";
import { KeyValueLeases } from "../../../src/stores/key_value/key_value_leases.ts";
import { runToCompletion } from "../../../src/core/state_machine/long_work.ts";
import { KeyValueSettings } from "../../../src/stores/key_value/key_value_settings.ts";
import { KeyValueTable } from "../../../src/stores/key_value/key_value_table.ts";
import { applyTransaction } from "../../../src/stores/key_value/key_value_transaction.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCompare,
  type KvDeleteOperation,
  type KvOperation,
  type KvOperationResult,
  type KvPutOperation,
  type KvRange,
  type KvResult,
  type KvTransaction,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../../src/wire/key_value/kv_messages.ts";
import { StoreReplica } from "./store_replica.ts";
import { bytes } from "./watched_replica.ts";

const text = (value: Uint8Array): string => new TextDecoder().decode(value);
const NONE = new Uint8Array(0);

const PUT = { type: "put", returnPrevious: false, keepValue: false, keepLease: false } as const;
const put = (key: string, value: string, more: Partial<KvPutOperation> = {}): KvPutOperation => ({
  ...PUT,
  key: bytes(key),
  value: bytes(value),
  ...more,
});
const del = (key: string, more: Partial<KvDeleteOperation> = {}): KvDeleteOperation => ({
  type: "delete",
  keys: singleKeyRange(bytes(key)),
  returnPrevious: false,
  ...more,
});
const range = (key: string, more: Partial<KvRange> = {}): KvRange => ({
  ...PLAIN_RANGE,
  keys: singleKeyRange(bytes(key)),
  ...more,
});
const all = (more: Partial<KvRange> = {}): KvRange =>
  range("", { keys: prefixRange(NONE), ...more });
const is = (key: string, value: string): KvCompare => ({
  keys: singleKeyRange(bytes(key)),
  target: "value",
  relation: "=",
  operand: bytes(value),
});
const transaction = (
  then: readonly KvOperation[],
  { compares = [], otherwise = [] }: {
    readonly compares?: readonly KvCompare[];
    readonly otherwise?: readonly KvOperation[];
  } = {},
): KvTransaction => ({ type: "transaction", compares, then, else: otherwise });

class World extends StoreReplica {
  constructor() {
    super();
    this.store.useFormat(3);
  }

  put(...pairs: readonly string[]): void {
    for (const pair of pairs) {
      const [key, value] = pair.split("=").map(bytes) as [Uint8Array, Uint8Array];
      this.apply({ type: "put", key, value, condition: NO_CONDITION, returnPrevious: false });
    }
  }

  /** Formats all keys at a revision, e.g. "a=1 b=2". */
  content(revision = 0): string {
    return summary(this.query(all({ revision })));
  }
}

/** Formats a result as short text. */
function summary(result: KvResult | KvOperationResult): string {
  switch (result.type) {
    case "range":
      return result.entries.map(({ key, value }) => `${text(key)}=${text(value)}`).join(" ");
    case "put":
      return result.previous === null ? "put" : `put over ${text(result.previous.value)}`;
    case "delete":
      return `deleted ${result.count}`;
    case "transaction":
      return `${result.succeeded ? "then" : "else"}: ${result.results.map(summary).join(", ")}`;
    default:
      return result.type;
  }
}

describe("transactions", () => {
  it("run one of two branches, and each step sees the earlier steps", () => {
    const world = new World();
    world.put("a=1", "b=2");
    const command = transaction(
      [put("a", "3", { returnPrevious: true }), all(), del("b"), all()],
      { compares: [is("a", "1"), is("b", "2")], otherwise: [range("a")] },
    );
    assert.equal(summary(world.apply(command)), "then: put over 1, a=3 b=2, deleted 1, a=3");
    assert.equal(summary(world.apply(command)), "else: a=3");
  });

  it("create one revision, or none if they change nothing", () => {
    const world = new World();
    world.put("a=1");
    const revisionOf = (command: KvTransaction): number => {
      const result = world.apply(command);
      assert.ok(result.type === "transaction");
      return result.revision;
    };
    assert.equal(revisionOf(transaction([put("b", "1"), put("c", "1"), del("a")])), 2);
    const found = world.query(all());
    assert.ok(found.type === "range");
    assert.deepEqual(found.entries.map(({ revision }) => revision), [2, 2]);
    assert.equal(revisionOf(transaction([del("zz"), all()])), 2);
    assert.equal(revisionOf(transaction([put("b", "2")])), 4);
  });

  it("evaluate all compares, including nested ones, before any write", () => {
    const world = new World();
    world.put("a=1");
    const inner = transaction([put("b", "saw the old")], {
      compares: [is("a", "1")],
      otherwise: [put("b", "saw the new")],
    });
    world.apply(transaction([put("a", "2"), inner]));
    assert.equal(world.content(), "a=2 b=saw the old");
  });

  it("abort without changes if a step of the chosen branch fails, and ignore such a step in the other branch", () => {
    const world = new World();
    world.put("a=1");
    const lifetime = { type: "lease", leaseId: 99 } as const;
    const impossible: readonly (readonly [KvOperation, string])[] = [
      [put("x", "1", { lifetime }), "leaseNotFound"],
      [put("x", "", { keepValue: true }), "keyNotFound"],
      [put("x", "1", { keepLease: true }), "keyNotFound"],
      [all({ revision: 1000 }), "futureRevision"],
    ];
    for (const [step, type] of impossible) {
      const otherwise = [transaction([step])];
      assert.equal(world.apply(transaction([put("a", "2"), transaction([step])])).type, type);
      assert.equal(world.content(), "a=1");
      assert.equal(world.apply(transaction([], { otherwise })).type, "transaction");
    }
  });

  it("keep a key's current value on a put with keepValue, and its current TTL on a put with keepLease", () => {
    const world = new World();
    const lifetime = { type: "ttl", ttlMs: 50 } as const;
    world.apply(transaction([put("a", "1", { lifetime }), put("b", "1", { lifetime })]));
    world.apply(
      transaction([put("a", "2", { keepLease: true }), put("b", "", { keepValue: true })]),
    );
    assert.equal(world.content(), "a=2 b=1");
    world.nowMs = 60;
    world.apply(transaction([]));
    assert.equal(world.content(), "b=1");
  });

  it("are rejected before they are appended to the log if they write a key twice, have too many steps or are otherwise invalid", () => {
    const { store } = new World();
    const refusal = (command: KvTransaction) => store.refusal(encodeKvCommand(command));
    const puts = (count: number) => Array.from({ length: count }, (_, i) => put(`key ${i}`, ""));
    const prefix = prefixRange(bytes("a"));
    const refused: readonly (readonly [KvTransaction, RegExp])[] = [
      [transaction([put("a", "1"), put("a", "2")]), /writes the key "a" twice/],
      [transaction([put("ab", "1"), del("", { keys: prefix })]), /writes the key "ab" twice/],
      [transaction([transaction([del("a")]), transaction([put("a", "1")])]), /twice/],
      [transaction([transaction([put("a", "1")]), transaction([del("a")])]), /twice/],
      [transaction(puts(TRANSACTION_STEPS_MAX + 1)), /too many compares or steps/],
      [transaction([...puts(TRANSACTION_STEPS_MAX - 1), transaction([del("a")])]), /too many/],
      [transaction([put("", "1")]), /The key has 0 bytes/],
      [transaction([], { compares: [is("", "1")] }), /The key has 0 bytes/],
      [transaction([put("a", "1", { keepValue: true })]), /keep the current value/],
    ];
    for (const [command, reason] of refused) assert.match(refusal(command) ?? "", reason);
    const fine = [
      transaction(puts(TRANSACTION_STEPS_MAX)),
      transaction([put("b", "1"), del("", { keys: prefix }), del("ab")]),
      transaction([put("a", "1")], { otherwise: [del("a")] }),
      transaction([transaction([put("a", "1")], { otherwise: [put("a", "2")] })]),
    ];
    for (const command of fine) assert.equal(refusal(command), null);
    // Besides the limit per nesting path, there is a limit on the total number of parts.
    const wide = transaction(
      Array.from({ length: 40 }, () => transaction(new Array(40).fill(all()))),
    );
    assert.match(refusal(wide) ?? "", new RegExp(`at most ${TRANSACTION_PARTS_MAX}`));
  });

  it("change nothing if they are invalid but reach the log anyway", () => {
    const world = new World();
    assert.equal(world.apply(transaction([put("a", "1"), put("a", "2")])).type, "invalid");
    assert.equal(world.content(), "");
  });

  it("can run as queries if they contain no writes", () => {
    const world = new World();
    world.put("a=1", "b=2");
    const reads = transaction([range("b")], { compares: [is("a", "1")] });
    assert.equal(summary(world.query(reads)), "then: b=2");
    assert.equal(world.query(transaction([], { otherwise: [del("a")] })).type, "invalid");
  });

  it("are rejected if the previous values to return are too large, whereas oversized range reads are truncated", () => {
    const world = new World();
    const large = "x".repeat(4 * 1024 * 1024);
    world.put(`a=${large}`, `b=${large}`, `c=${large}`, "d=1");
    const keys = prefixRange(NONE);
    assert.equal(
      world.apply(transaction([del("", { keys, returnPrevious: true })])).type,
      "invalid",
    );
    // Oversized reads are truncated and set `more`.
    const result = world.apply(transaction([range("a"), range("b"), range("c"), range("d")]));
    assert.ok(result.type === "transaction");
    const cut = result.results.map((step) => step.type === "range" && step.more);
    assert.deepEqual(cut, [false, false, true, false]);
  });
});

describe("ranges", () => {
  const world = new World();
  world.put("a=3", "b=1", "c=2", "a=4", "d=0", "b=5");

  it("are filtered, then sorted, then limited", () => {
    const find = (more: Partial<KvRange>) => summary(world.query(all(more)));
    assert.equal(find({ limit: 2 }), "a=4 b=5");
    assert.equal(find({ limit: 2, order: { by: "key", descending: true } }), "d=0 c=2");
    assert.equal(find({ order: { by: "value", descending: false } }), "d=0 c=2 a=4 b=5");
    assert.equal(find({ order: { by: "revision", descending: true }, limit: 1 }), "b=5");
    assert.equal(find({ order: { by: "version", descending: true } }), "a=4 b=5 c=2 d=0");
    assert.equal(find({ createRevisionMin: 2, createRevisionMax: 3, limit: 1 }), "b=5");
    assert.equal(find({ revisionMax: 5 }), "a=4 c=2 d=0");
  });

  it("count all keys in the range, regardless of limits and filters", () => {
    const count = (more: Partial<KvRange>) => {
      const result = world.query(all(more));
      assert.ok(result.type === "range");
      return [result.count, result.entries.length, result.more];
    };
    assert.deepEqual(count({ withCount: true, limit: 1, revisionMax: 5 }), [4, 1, true]);
    assert.deepEqual(count({ countOnly: true }), [4, 0, false]);
    assert.deepEqual(count({ limit: 1 }), [0, 1, true]);
  });

  it("return the content at a past revision until it is compacted", () => {
    const was = ["", "a=3", "a=3 b=1", "a=3 b=1 c=2", "a=4 b=1 c=2", "a=4 b=1 c=2 d=0"];
    for (const [revision, content] of was.entries()) {
      if (revision > 0) assert.equal(world.content(revision), content);
    }
    assert.equal(summary(world.query(range("a", { revision: 3 }))), "a=3");
    // "b" did not exist yet, and the range must not return a neighboring key.
    assert.equal(summary(world.query(range("b", { revision: 1 }))), "");
    assert.equal(summary(world.query(range("aa", { revision: 5 }))), "");
    assert.equal(summary(world.query(range("0", { revision: 5 }))), "");
    assert.equal(world.content(7), "futureRevision");
    const history = world.apply({ type: "compact", revision: 4 });
    assert.ok(history.type === "history");
    assert.equal(history.keptFrom, 4);
    assert.equal(history.changes, 3);
    assert.equal(world.content(4), was[4]);
    const refused = world.query(all({ revision: 2 }));
    assert.ok(refused.type === "compacted");
    assert.equal(refused.keptFrom, 4);
    assert.equal(world.apply({ type: "compact", revision: 4 }).type, "compacted");
    assert.equal(world.apply({ type: "compact", revision: 100 }).type, "futureRevision");
  });

  it("can read only the history that keepHistory retains", () => {
    world.apply({ type: "keepHistory", changesMax: 1, bytesMax: 1000 });
    const history = world.query({ type: "history" });
    assert.ok(history.type === "history");
    assert.deepEqual([history.changes, history.changesMax, history.keptFrom], [1, 1, 6]);
    // A transaction can read a revision that its own writes push out of the history.
    const command = transaction([put("a", "5"), put("b", "6"), all({ revision: 5 }), all()]);
    assert.equal(
      summary(world.apply(command)),
      "then: put, put, a=4 b=1 c=2 d=0, a=5 b=6 c=2 d=0",
    );
    assert.equal(
      world.apply({ type: "keepHistory", changesMax: 1e12, bytesMax: 0 }).type,
      "invalid",
    );
  });

  it("are limited in how many keys they visit within one transaction", () => {
    const [table, leases] = [new KeyValueTable(), new KeyValueLeases()];
    const data = { table, leases, settings: new KeyValueSettings() };
    data.table.history.begin(0);
    const keysMax = 10;
    const apply = (revision: number, ...then: KvOperation[]) =>
      runToCompletion(applyTransaction(data, transaction(then), revision, { keysMax }));
    for (let i = 1; i <= 5; i += 1) apply(i, put(`key-${i}`, ""));
    const count = all({ countOnly: true });
    assert.equal(apply(6, count, count).type, "transaction");
    const everyKey = { type: "delete", keys: prefixRange(NONE), returnPrevious: false } as const;
    for (const last of [count, all({ revision: 5, withCount: true }), everyKey]) {
      assert.equal(apply(7, put("new", ""), count, count, last).type, "invalid");
      assert.equal(data.table.count, 5);
    }
    const compares = Array.from({ length: 3 }, (): KvCompare => ({
      keys: prefixRange(NONE),
      target: "version",
      relation: "=",
      operand: 1,
    }));
    const compared = applyTransaction(data, transaction([], { compares }), 7, { keysMax });
    assert.equal(runToCompletion(compared).type, "invalid");
  });
});

describe("a range whose keys the transaction then overwrites", () => {
  const deleteAll = del("", { keys: prefixRange(NONE) });

  function worldWith(count: number, valueBytes: number, format = WHOLE_RANGE_FORMAT): World {
    const world = new World();
    world.store.useFormat(format);
    for (let at = 0; at < count; at += 1) {
      world.apply(transaction([put(`k${at}`, "", { value: new Uint8Array(valueBytes) })]));
    }
    return world;
  }

  /** Returns the number of entries of the first range, or else the type of the result. */
  function returned(world: World, ...steps: KvOperation[]): number | string {
    const result = world.apply(transaction(steps));
    if (result.type !== "transaction") return result.type;
    return result.results.find((one) => one.type === "range")!.entries.length;
  }

  it("has more than one page from format 14 on, and other ranges keep their page", () => {
    const count = LIST_ITEMS_MAX + 1;
    const older = worldWith(count, 0, WHOLE_RANGE_FORMAT - 1);
    assert.equal(returned(older, all(), deleteAll), LIST_ITEMS_MAX);
    const world = worldWith(count, 0);
    assert.equal(returned(world, all(), put("k0", "")), count);
    assert.equal(returned(world, all(), put("new", "")), LIST_ITEMS_MAX);
    const descending = all({ order: { by: "revision", descending: true } });
    assert.equal(returned(world, descending, deleteAll), count + 1);
  });

  it("rejects the transaction if the result would be too large", () => {
    const world = worldWith(10, LIST_BYTES_MAX);
    const keys = Array.from({ length: 10 }, (_, at) => `k${at}`);
    const singleKeys = [...keys.map((key) => range(key)), ...keys.map((key) => put(key, ""))];
    for (const steps of [[all(), deleteAll], singleKeys]) {
      assert.equal(returned(world, ...steps), "invalid");
    }
    assert.equal(returned(world, del("k0"), all({ limit: 7 }), del("k1")), 7);
    assert.equal(returned(world, all(), deleteAll), 8);
  });
});
