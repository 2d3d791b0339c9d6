import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../../src/wire/messages/command_id.ts";
import {
  PAGE_SLOTS,
  ResultPage,
} from "../../../../src/core/state_machine/exactly_once/result_page.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import {
  SNAPSHOT_FRAME_HEADER_BYTES,
  SnapshotFrameWriter,
} from "../../../../src/core/state_machine/snapshot_frames.ts";
import { encodePlainPut, encodePutResult } from "../../../../src/wire/key_value/kv_codec.ts";
import { fc } from "../../../kit/fast_check.ts";

const idOf = (number: number) => makeRequestId(7, new Uint8Array(10).fill(number));

/** Returns the concatenated bodies of the frames that `write` produces. */
function written(write: (writer: SnapshotFrameWriter) => void): number[] {
  const writer = new SnapshotFrameWriter({ name: "test", kind: 9, version: 1 });
  write(writer);
  writer.finish();
  const frames = [];
  for (let frame = writer.takeReady(); frame; frame = writer.takeReady()) frames.push(frame);
  return frames.flatMap((frame) => [...frame.subarray(SNAPSHOT_FRAME_HEADER_BYTES)]);
}

describe("ResultPage", () => {
  it("needs at most 33 bytes for each result in a run of puts", () => {
    const page = new ResultPage();
    const first = 2 ** 32 - 100;
    for (let index = first; page.hasSpace; index += 1) {
      const result = encodePutResult(index + 12_345, false);
      page.append(idOf(index), 0, { idHash: 1, index, term: 3, sinceMs: 7, digest: index, result });
    }
    assert.equal(page.count, PAGE_SLOTS);
    assert.ok(page.allocatedBytes <= 33 * PAGE_SLOTS, `${page.allocatedBytes} bytes`);
    for (let slot = 0; slot < PAGE_SLOTS; slot += 1) {
      assert.deepEqual(page.result(slot), encodePutResult(first + slot + 12_345, false));
    }
  });

  it("allocates no unused bytes once it is full", () => {
    for (const length of [24, 64]) {
      const page = new ResultPage();
      for (let index = 1; page.hasSpace; index += 1) {
        const result = new Uint8Array(length).fill(index);
        page.append(idOf(index), 0, { idHash: 1, index, term: 3, sinceMs: 7, digest: 1, result });
      }
      assert.equal(page.allocatedBytes, 32 * PAGE_SLOTS + (16 + length) * page.count);
      assert.deepEqual(page.result(page.count - 1), new Uint8Array(length).fill(page.count));
    }
  });

  it("stores each record exactly, even if adjacent records differ in only one field", async () => {
    // Few distinct values make neighbors equal in all fields but one.
    const integer = fc.constantFrom(1, 2, 2 ** 31, 2 ** 32 + 1, 2 ** 53 - 1);
    const result = fc.tuple(
      fc.constantFrom(0, 1, 11, 12, 13, 16, 129, 600),
      fc.constantFrom(0, 255),
      fc.constantFrom(0, 1),
    ).map(([length, fill, last]) => new Uint8Array(length).fill(fill).fill(last, -1));
    const records = fc.array(
      fc.record({
        isChosen: fc.boolean(),
        index: integer,
        term: integer,
        sinceMs: integer,
        digest: fc.constantFrom(0, -1),
        result: fc.option(result),
      }),
      { minLength: 20, maxLength: 60 },
    );
    await fc.assert(fc.property(records, (records) => {
      const page = new ResultPage();
      const ids = records.map(({ isChosen }, slot) => idOf(slot).fill(0, 0, isChosen ? 6 : 0));
      records.forEach((record, slot) => page.append(ids[slot]!, 0, { ...record, idHash: 1 }));
      records.forEach(({ isChosen, index, term, sinceMs, result }, slot) => {
        assert.deepEqual(
          [page.index(slot), page.term(slot), page.issuedAtMs(slot), page.result(slot)],
          [index, term, isChosen ? sinceMs : 7, result],
        );
      });
      assert.deepEqual(
        written((writer) => records.forEach((_, slot) => page.writeTo(writer, slot))),
        records.flatMap(({ digest, result }, slot) => [
          ...ids[slot]!,
          ...digest === 0 ? [] : [255, 255, 255, 255],
          ...result ?? [],
        ]),
      );
    }));
  });
});

describe("the result buffer of a put", () => {
  it("is not overwritten by a later put if apply or applyEntry returned it", () => {
    const put = encodePlainPut(Uint8Array.of(1), Uint8Array.of(2));
    const contexts = [1, 2, 3].map((index) => ({ index, term: 1, logTimeMs: 7 }));
    const expected = contexts.map(({ index }) => encodePutResult(index, index === 1));
    const store = new KeyValueStore();
    assert.deepEqual(contexts.map((context) => store.apply(put, context)), expected);
    const gate = new CommandGate(new KeyValueStore());
    assert.deepEqual(
      contexts.map((context) =>
        gate.applyEntry(encodeCommandPayload(idOf(context.index), put), context)
      ),
      expected.map((result) => ({ type: "applied", result })),
    );
  });
});
