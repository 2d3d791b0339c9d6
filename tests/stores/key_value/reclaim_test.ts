import assert from "node:assert/strict";
import { describe, it } from "node:test";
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
