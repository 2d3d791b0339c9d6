import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { runToCompletion } from "../../../src/core/state_machine/long_work.ts";
import { deleteKeys, type KeyValueData } from "../../../src/stores/key_value/key_value_data.ts";
import { KeyValueTable, NO_ENTRY } from "../../../src/stores/key_value/key_value_table.ts";

const keyOf = (number: number) => new TextEncoder().encode(String(number).padStart(6, "0"));

/** Returns a table in which every third key is deleted, and has left the history. */
function thinnedTable(count: number, valueBytes: number) {
  const table = new KeyValueTable();
  table.history.begin(0);
  let revision = 0;
  const put = (number: number) => {
    const write = { found: NO_ENTRY, value: new Uint8Array(valueBytes), attachment: null };
    table.put(keyOf(number), { ...write, revision: ++revision });
  };
  for (let number = 0; number < count; number += 1) put(number);
  const view = table.view();
  for (let number = 0; number < count; number += 3) {
    table.delete(table.find(keyOf(number)), { op: "delete", revision: ++revision });
  }
  table.history.compact(revision + 1);
  const reclaim = () => {
    while (table.reclaimSome());
  };
  return { table, view, put, reclaim };
}

/** Returns a table with the default history, and a function that deletes all keys at once. */
function filledTable(count: number, valueBytes: number) {
  const table = new KeyValueTable();
  table.history.begin(0);
  for (let number = 0; number < count; number += 1) {
    const write = { found: NO_ENTRY, value: new Uint8Array(valueBytes), attachment: null };
    table.put(keyOf(number), { ...write, revision: number + 1 });
  }
  const allKeys = prefixRange(new Uint8Array(0));
  const deleteAll = () =>
    runToCompletion(deleteKeys({ table } as KeyValueData, allKeys, count + 1));
  return { table, deleteAll };
}

describe("A deletion of all keys", () => {
  it("copies no value for a snapshot in progress, which still reads every key", () => {
    const { table, deleteAll } = filledTable(500, 16_384);
    const { pageBytes } = table;
    const view = table.view();
    deleteAll();
    table.history.compact(table.history.lastRevision + 1);
    while (table.reclaimSome());
    assert.equal(table.pageBytes, pageBytes);
    for (let number = 0; number < 500; number += 1) {
      const { key, value } = view.pages.entry(view.next());
      assert.deepEqual([key, value.length], [keyOf(number), 16_384]);
    }
    assert.equal(view.next(), NO_ENTRY);
  });

  it("needs no memory that the table has not counted, and returns it with the history", () => {
    const { table, deleteAll } = filledTable(200_000, 1);
    const { memoryBytes, history: { ringBytes } } = table;
    assert.equal(deleteAll(), 200_000);
    assert.ok(table.memoryBytes <= memoryBytes, `${table.memoryBytes} > ${memoryBytes}`);
    assert.deepEqual(table.history.keyOf(table.history.end - 1), keyOf(199_999));
    table.history.compact(table.history.lastRevision + 1);
    while (table.reclaimSome());
    assert.equal(table.history.ringBytes, ringBytes);
  });
});

describe("KeyValueTable.reclaimSome", () => {
  for (const [count, valueBytes] of [[90, 100_000], [12_000, 1_000]] as const) {
    it(`lets new keys use the memory of deleted values of ${valueBytes} bytes`, () => {
      const { table, view, put, reclaim } = thinnedTable(count, valueBytes);
      view.close();
      const { pageBytes, hash } = table;
      reclaim();
      assert.equal(table.hash, hash);
      for (let number = 0; number < count / 4; number += 1) put(count + number);
      assert.ok(table.pageBytes <= pageBytes, `${table.pageBytes} > ${pageBytes}`);
    });
  }

  it("keeps what a snapshot still reads, and frees it afterwards", () => {
    const { table, view, reclaim } = thinnedTable(90, 100_000);
    reclaim();
    for (let number = 0; number < 90; number += 1) {
      assert.deepEqual(view.pages.key(view.next()), keyOf(number));
    }
    view.close();
    reclaim();
    assert.ok(table.pageBytes < 61 * 100_000, String(table.pageBytes));
  });
});
