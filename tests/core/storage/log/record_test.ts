import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  encodeEntry,
  recordHeader,
  recordPayload,
  verifyRecords,
} from "../../../../src/core/storage/log/record.ts";
import { EntryKind } from "../../../../src/base/types.ts";

describe("encodeEntry", () => {
  it("encodes a no-op or a configuration as one valid record", () => {
    for (
      const [kind, payloadBytes] of [[EntryKind.noop, 0], [EntryKind.configuration, 77]] as const
    ) {
      const payload = new Uint8Array(payloadBytes).fill(5);
      const batch = encodeEntry(kind, payload, { firstIndex: 9, term: 3, timestampMs: 4 });
      assert.deepEqual([batch.firstIndex, batch.lastIndex], [9, 9]);
      assert.deepEqual(verifyRecords(batch.bytes, 9).offsets, [0]);
      assert.deepEqual(recordHeader(batch.bytes, 0), { index: 9, term: 3, timestampMs: 4, kind });
      assert.deepEqual(recordPayload(batch.bytes, 0), payload);
    }
  });
});
