import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { toBytes } from "../../../../src/base/checks.ts";
import { streamChunkCopies } from "../../../../src/core/state_machine/machine_reuse.ts";
import { PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import { PendingReceipts, ReceiptRing } from "../../../../src/stores/sql/pages/receipts.ts";
import { ENTRY, PageHost } from "./page_host.ts";

const [A, B, C, D] = ["aaaaaaaaaaa", "bbbbbbbbbbb", "ccccccccccc", "ddddddddddd"];
const FIXTURE = new URL("../../../testdata/sql_with_keys/v13.change", import.meta.url);

const ok = (type: string, result?: object) => ({ type: "ok", response: { type, result } });
const resultOf = (cols: object[], rows: object[][]) => ({
  cols,
  rows,
  affected_row_count: 1,
  last_insert_rowid: "7",
});
const responseOf = (baton: string | null, ...results: object[]) =>
  toBytes(JSON.stringify({ baton, base_url: null, results }));

/** Together, these two replies contain every phrase of the format. */
const INSERT = responseOf(null, ok("execute", resultOf([], [])), ok("close"));
const ROW = [{ type: "integer", value: "7" }, { type: "text", value: `é\x10\n${D}` }];
const BATCH = responseOf(
  "0.0.0,0,7,1,1",
  ok("store_sql"),
  ok("batch", {
    step_results: [resultOf([{ name: "a", decltype: null }], [ROW])],
    step_errors: Array(5).fill(null),
  }),
  ok("close_sql"),
);
const LARGE = toBytes(`"${"x".repeat(200_000)}"`);

function receiptsOf(...receipts: [string, Uint8Array | null][]): Uint8Array {
  const pending = new PendingReceipts();
  for (const [id, reply] of receipts) pending.add(id, reply);
  return pending.take();
}

function changeWith(receipts: Uint8Array | null): Uint8Array {
  const encoder = new PartEncoder();
  encoder.add(2, new Uint8Array(4096), new Uint8Array(4096).fill(7, 8, 16));
  return encoder.finish({ version: 0, changeId: 9, part: 0, pageCount: 2 }, receipts);
}

async function applied(change: Uint8Array) {
  const [host, machine] = [new PageHost(), new PageMachine()];
  await host.open(machine);
  machine.apply(change, ENTRY);
  await host.run(host.save());
  const snapshot = [...{ [Symbol.iterator]: () => machine.takeSnapshot() }];
  const record = host.host.disk.content("data/record");
  return { host, machine, state: { snapshot, record, hash: machine.stateHash() } };
}

describe("a change with receipts", () => {
  it("matches the fixture of format 13", async () => {
    const receipts = receiptsOf([A, INSERT], [B, BATCH], [C, new Uint8Array(300_000)], [D, null]);
    const fixture = new Uint8Array(readFileSync(FIXTURE));
    assert.deepEqual(changeWith(receipts), fixture);
    for (let code = 0x10; code <= 0x1f; code += 1) assert.ok(receipts.includes(code), `${code}`);
    const { machine } = await applied(fixture);
    const outcomes = [A, B, C, D].map((id) => machine.receipts.find(id, 0, 1));
    assert.deepEqual(outcomes, [INSERT, BATCH, "too_large", "unfinished"]);
  });

  it("leaves no trace in a hash, a save or a snapshot", async () => {
    const { host, machine, state } = await applied(changeWith(receiptsOf([A, INSERT])));
    assert.deepEqual(state, (await applied(changeWith(null))).state);
    await host.run(machine.restoreSnapshot(streamChunkCopies(state.snapshot)));
    assert.equal(machine.receipts.find(A, 0, 1), "forgotten");
  });

  it("yields no receipt if it is void", async () => {
    const { machine } = await applied(changeWith(receiptsOf()));
    machine.apply(changeWith(receiptsOf([A, INSERT])), ENTRY);
    assert.equal(machine.receipts.find(A, 0, 1), "not_run");
  });
});

describe("the ring of receipts", () => {
  it("lets a full receipt override an empty one, and finds no receipt inside a reply", () => {
    const ring = new ReceiptRing();
    ring.add(0, receiptsOf([A, null], [B, null], [A, INSERT]));
    ring.add(1, receiptsOf([B, BATCH]));
    assert.deepEqual([A, B, D].map((id) => ring.find(id, 0, 2)), [INSERT, BATCH, "not_run"]);
  });

  it("knows nothing about the time before a skipped version", () => {
    const ring = new ReceiptRing();
    ring.add(0, receiptsOf());
    ring.add(2, receiptsOf([B, INSERT]));
    assert.deepEqual([ring.find(A, 1, 3), ring.find(A, 2, 3)], ["forgotten", "not_run"]);
    assert.deepEqual(ring.find(B, 0, 3), INSERT);
    assert.deepEqual([ring.find(A, 3, 4), ring.find(A, 4, 4)], ["forgotten", "not_run"]);
    assert.equal(ring.find(A, 5, 4), "forgotten");
  });

  it("keeps 16,384 changes or 8 MiB", () => {
    for (const [reply, kept] of [[INSERT, 16_384], [LARGE, 41]] as const) {
      const [ring, receipts] = [new ReceiptRing(), receiptsOf([B, reply])];
      for (let version = 0; version <= kept; version += 1) ring.add(version, receipts);
      const outcomes = [0, 1].map((version) => ring.find(A, version, kept + 1));
      assert.deepEqual(outcomes, ["forgotten", "not_run"]);
    }
  });

  it("has at most 256 KiB of replies for one change", () => {
    const ring = new ReceiptRing();
    ring.add(0, receiptsOf([A, LARGE], [B, LARGE], [C, INSERT]));
    assert.deepEqual([B, C].map((id) => ring.find(id, 0, 1)), ["too_large", INSERT]);
  });
});

describe("the budget for receipts", () => {
  /** Returns a function that adds one change, and returns true if that has stored the reply. */
  function newBudget() {
    const pending = new PendingReceipts();
    return (bytes: number): boolean => {
      pending.add(A, new Uint8Array(bytes).fill(0x78));
      return pending.take().length > bytes;
    };
  }
  const countStored = (stores: (bytes: number) => boolean, count: number, bytes: number) =>
    Array.from({ length: count }, () => stores(bytes)).filter(Boolean).length;

  it("allows 4 KiB for each reply and a reserve of 4 MiB, which unused bytes cannot exceed", () => {
    const stores = newBudget();
    countStored(stores, 500, 100);
    const allowedBytes = 4 * 1024 * 1024 + 299 * 4096;
    assert.equal(countStored(stores, 300, 50_000), Math.floor(allowedBytes / 50_000));
  });

  it("never refuses a reply of 4 KiB, and lets small replies refill the reserve", () => {
    const stores = newBudget();
    for (const bytes of [200_000, 20_000, 8_000]) countStored(stores, 25, bytes);
    assert.equal(countStored(stores, 50, 4096), 50);
    assert.equal(stores(50_000), false);
    countStored(stores, 13, 100);
    assert.equal(stores(50_000), true);
  });
});
