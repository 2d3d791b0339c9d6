/** Compares the key table with a plain `Map`. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../src/base/bytes.ts";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { countKeys, deleteKeys } from "../../../src/stores/key_value/key_value_data.ts";
import {
  createAttachment,
  KeyValueLeases,
} from "../../../src/stores/key_value/key_value_leases.ts";
import {
  type KeyValueEntry,
  KeyValueTable,
  type KeyValueView,
  NO_ENTRY,
} from "../../../src/stores/key_value/key_value_table.ts";
import { runToCompletion } from "../../../src/core/state_machine/long_work.ts";
import { KeyValueSettings } from "../../../src/stores/key_value/key_value_settings.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { bytesOf, textOf } from "./latin1.ts";

interface Expected {
  readonly value: string;
  readonly createRevision: number;
  readonly revision: number;
  readonly version: number;
}

const NO_BYTES = new Uint8Array(0);

function beginningOf(value: Uint8Array): string {
  return textOf(value.length > 50 ? value.subarray(0, 50) : value);
}

/** A value derived from `revision`. It is usually short and occasionally very long. */
function valueOf(prng: Prng, revision: number): Uint8Array {
  const length = prng.chance(0.002) ? prng.range(16_000, 40_000) : prng.range(0, 40);
  const value = new Uint8Array(length);
  for (let at = 0; at < length; at += 1) value[at] = revision + at;
  return value;
}

/** A table and a model of its expected content. */
class Pair {
  table = new KeyValueTable();
  held = new Map<string, Expected>();
  revision = 0;

  put(key: string, value: Uint8Array): void {
    this.revision += 1;
    const { revision } = this;
    const keyBytes = bytesOf(key);
    const found = this.table.find(keyBytes);
    const before = this.held.get(key);
    assert.equal(found === NO_ENTRY, before === undefined, key);
    this.table.put(keyBytes, { found, value, revision, attachment: null });
    this.held.set(key, {
      value: beginningOf(value),
      createRevision: before?.createRevision ?? revision,
      revision,
      version: (before?.version ?? 0) + 1,
    });
  }

  remove(key: string): void {
    const found = this.table.find(bytesOf(key));
    assert.equal(this.held.delete(key), found !== NO_ENTRY, key);
    if (found !== NO_ENTRY) this.table.delete(found, { op: "delete", revision: this.revision });
  }

  removePrefix(prefix: string): void {
    const keys = [...this.held.keys()].filter((key) => key.startsWith(prefix));
    const leases = new KeyValueLeases();
    const data = { table: this.table, leases, settings: new KeyValueSettings() };
    const range = prefixRange(bytesOf(prefix));
    assert.equal(runToCompletion(countKeys(data, range)), keys.length);
    assert.equal(runToCompletion(deleteKeys(data, range, this.revision)), keys.length);
    for (const key of keys) this.held.delete(key);
  }

  /** Lists up to 20 keys with the prefix, starting at `from`. */
  list(prefix: string, from: string): [string, Expected][] {
    const items: [string, Expected][] = [];
    const range = {
      key: bytesOf(from < prefix ? prefix : from),
      end: prefixRange(bytesOf(prefix)).end,
    };
    for (const id of this.table.walk(range)) {
      if (id === NO_ENTRY) continue;
      const { key, value, createRevision, revision, version } = this.table.entryOf(id);
      const held = { value: beginningOf(value), createRevision, revision, version };
      items.push([textOf(key), held]);
      if (items.length === 20) break;
    }
    return items;
  }

  /** Asserts that a table rebuilt from a view has the same hash, and continues with that table. */
  check(): void {
    assert.equal(this.table.count, this.held.size);
    const other = new KeyValueTable();
    const view = this.table.view();
    other.beginRestore(view.count);
    for (let entry = nextOf(view); entry !== null; entry = nextOf(view)) {
      const bytes = joinBytes([entry.key, entry.value]);
      const keyEnd = entry.key.length;
      const offsets = { keyStart: 0, keyEnd, valueStart: keyEnd, valueEnd: bytes.length };
      other.restore(bytes, { ...entry, ...offsets }, entry.attachment);
    }
    other.endRestore();
    assert.equal(other.hash, this.table.hash);
    this.table = other;
  }
}

function nextOf(view: KeyValueView): KeyValueEntry | null {
  const id = view.next();
  if (id === NO_ENTRY) return null;
  return view.pages.entry(id);
}

function sorted(held: ReadonlyMap<string, Expected>): [string, Expected][] {
  return [...held].sort(([one], [other]) => one < other ? -1 : 1);
}

/** Reads a view incrementally and compares it with the expected entries. */
class ViewReader {
  readonly view: KeyValueView;
  readonly #wanted: [string, Expected][];
  #at = 0;

  constructor({ table, held }: Pair) {
    this.view = table.view();
    this.#wanted = sorted(held);
    assert.equal(this.view.count, held.size);
  }

  /** Reads up to `count` entries. Returns true at the end of the view. */
  read(count: number): boolean {
    for (let i = 0; i < count; i += 1) {
      const entry = nextOf(this.view);
      if (entry === null) {
        assert.equal(this.#at, this.#wanted.length);
        return true;
      }
      const { value, createRevision, revision, version } = entry;
      const [key, wanted] = this.#wanted[this.#at]!;
      assert.equal(textOf(entry.key), key);
      assert.equal(beginningOf(value), wanted.value, key);
      assert.equal(createRevision, wanted.createRevision, key);
      assert.equal(revision, wanted.revision, key);
      assert.equal(version, wanted.version, key);
      this.#at += 1;
    }
    return false;
  }
}

/** Keys may share a prefix, differ in the first byte, or be a prefix of another key. */
function keyOf(prng: Prng, keys: number): string {
  const number = prng.range(0, keys - 1);
  const begin = ["", "a", "\u0000", "\u00ff", "the same 16 bytes"][number % 5]!;
  return `${begin}${"x".repeat(number % 3)}${number * 7919 % keys}`;
}

function run(seed: string, { keys, steps }: { readonly keys: number; readonly steps: number }) {
  const prng = new Prng(seed);
  const pair = new Pair();
  let views: ViewReader[] = [];
  for (let step = 0; step < steps; step += 1) {
    const key = keyOf(prng, keys);
    if (prng.chance(0.7)) pair.put(key, valueOf(prng, step));
    else pair.remove(key);
    if (prng.chance(0.0002)) pair.removePrefix(key.slice(0, prng.range(2, 4)));
    if (prng.chance(0.00001)) pair.removePrefix("");
    if (views.length < 3 && prng.chance(0.0005)) views.push(new ViewReader(pair));
    if (prng.chance(0.01)) views = views.filter((view) => !view.read(prng.range(1, keys / 8)));
    if (views.length > 0 && prng.chance(0.0002)) views.pop()!.view.close();
    if (prng.chance(0.001)) {
      const wanted = sorted(pair.held);
      const at = prng.range(0, wanted.length);
      const from = wanted[at]?.[0] ?? "\u00ff\u00ff";
      assert.deepEqual(pair.list("", from), wanted.slice(at, at + 20));
    }
  }
  for (const view of views) assert.ok(view.read(Infinity));
  pair.check();
}

describe("the table of keys", () => {
  it("matches a sorted map, and its views are not affected by later writes", () => {
    run("few", { keys: 40, steps: 6_000 });
    run("some", { keys: 1_600, steps: 12_000 });
  });

  it("matches a sorted map with more keys than fit in one sort batch", () => {
    const prng = new Prng("many");
    const pair = new Pair();
    for (let i = 0; i < 16_000; i += 1) pair.put(keyOf(prng, 1_000_000), valueOf(prng, i));
    const view = new ViewReader(pair);
    let count = 0;
    for (const key of [...pair.held.keys()]) {
      if (prng.chance(0.8)) pair.remove(key);
      else if (prng.chance(0.5)) pair.put(key, valueOf(prng, count));
      if (count % 5_000 === 0) assert.deepEqual(pair.list("", key), listed(pair, key));
      count += 1;
    }
    for (let i = 0; i < 10_000; i += 1) pair.put(keyOf(prng, 1_000_000), NO_BYTES);
    assert.ok(view.read(Infinity));
    assert.deepEqual(pair.list("the same", "a"), listed(pair, "the same"));
    pair.removePrefix("the same");
    pair.check();
  });

  it("matches a sorted map if keys are inserted in ascending or descending order", () => {
    const prng = new Prng("ascending");
    const pair = new Pair();
    for (let i = 0; i < 10_000; i += 1) pair.put(`k${199_999 - i}`, NO_BYTES);
    for (let i = 0; i < 60_000; i += 1) pair.put(`k${200_000 + i}`, NO_BYTES);
    const wanted = sorted(pair.held);
    assert.ok(new ViewReader(pair).read(Infinity));
    for (const [key] of wanted) if (prng.chance(0.3)) pair.remove(key);
    for (let i = 0; i < 9_000; i += 1) pair.put(`k${300_000 + i}`, NO_BYTES);
    assert.ok(new ViewReader(pair).read(Infinity));
    pair.check();
  });

  it("matches a sorted map after a restore of any size", () => {
    for (const count of [0, 129, 4_095, 4_096, 9_000]) {
      const prng = new Prng(count);
      const pair = new Pair();
      while (pair.held.size < count) pair.put(keyOf(prng, 1_000_000), NO_BYTES);
      pair.check();
      assert.ok(new ViewReader(pair).read(Infinity));
      for (const key of [...pair.held.keys()]) {
        if (prng.chance(0.7)) pair.remove(key);
        pair.put(keyOf(prng, 1_000_000), NO_BYTES);
      }
      assert.ok(new ViewReader(pair).read(Infinity));
    }
  });

  it("a snapshot view returns the expiry deadlines that entries had when the view was created", () => {
    const table = new KeyValueTable();
    const put = (name: string, revision: number, deadlineMs: number) => {
      const found = table.find(bytesOf(name));
      const attachment = deadlineMs === 0 ? null : createAttachment(name, { deadlineMs });
      table.put(bytesOf(name), { found, value: NO_BYTES, revision, attachment });
    };
    put("a", 1, 0);
    put("b", 2, 20);
    put("c", 3, 30);
    put("d", 4, 40);
    const view = table.view();
    put("a", 5, 50);
    put("b", 6, 60);
    put("c", 7, 0);
    const deadlines: (number | undefined)[] = [];
    for (let entry = nextOf(view); entry !== null; entry = nextOf(view)) {
      deadlines.push(entry.attachment?.deadlineMs);
      if (deadlines.length === 2) {
        table.delete(table.find(bytesOf("d")), { op: "delete", revision: 8 });
      }
    }
    assert.deepEqual(deadlines, [undefined, 20, 30, 40]);
    assert.equal(table.attachmentOf(table.find(bytesOf("b")))?.deadlineMs, 60);
  });

  it("uses copy-on-write only for entries that a snapshot view has not read yet, and frees the copies afterwards", () => {
    const pair = new Pair();
    const putAll = () => {
      for (let i = 0; i < 9_000; i += 1) pair.put(`key ${i}`, new Uint8Array(100));
    };
    putAll();
    const { pageBytes } = pair.table;
    let most = 0;
    for (let i = 0; i < 5; i += 1) {
      const view = new ViewReader(pair);
      view.read(8_000);
      putAll();
      most = Math.max(most, pair.table.pageBytes);
      if (i === 0) view.view.close();
      else assert.ok(view.read(Infinity));
    }
    assert.ok(most < 1.3 * pageBytes, `${most} bytes after ${pageBytes}`);
  });

  it(
    "reuses the space of removed keys and frees empty pages",
    () => {
      const pair = new Pair();
      const cycle = (): void => {
        for (let i = 0; i < 6_000; i += 1) pair.put(`key ${i}`, new Uint8Array(100));
        for (let i = 0; i < 6_000; i += 1) pair.remove(`key ${i}`);
      };
      for (let i = 0; i < 300; i += 1) pair.put(`key ${i}`, new Uint8Array(20_000));
      const largeBytes = pair.table.pageBytes;
      cycle();
      const { pageBytes } = pair.table;
      for (let i = 0; i < 6; i += 1) cycle();
      assert.ok(
        pair.table.pageBytes <= 2 * pageBytes,
        `${pair.table.pageBytes} bytes after ${pageBytes}`,
      );
      assert.ok(pair.table.pageBytes < largeBytes / 2, `${pair.table.pageBytes} of ${largeBytes}`);
    },
  );
});

function listed({ held }: Pair, from: string): [string, Expected][] {
  return sorted(held).filter(([key]) => key >= from).slice(0, 20);
}
