/** A small result is copied, so that a caller who keeps it does not retain the whole frame. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  decodeClientMessage,
  RESULT_COPIED_BYTES_MAX,
} from "../../src/wire/messages/client_codec.ts";
import type { ProposeResponse, QueryResponse } from "../../src/wire/messages/client_messages.ts";
import { encodeClient } from "./wire_samples.ts";

const small = new Uint8Array(RESULT_COPIED_BYTES_MAX).fill(1);
const large = new Uint8Array(RESULT_COPIED_BYTES_MAX + 1).fill(2);

const propose = (result: Uint8Array): ProposeResponse => (
  { type: "proposeAnswer", correlationId: 1, index: 2, term: 3, duplicate: true, result }
);
const query = (result: Uint8Array): QueryResponse => (
  { type: "queryAnswer", correlationId: 1, servedBy: 2, index: 3, ageMs: 4, result }
);

describe("decodeClientMessage", () => {
  it("copies a small result out of its frame", () => {
    for (const result of [small, small.subarray(0, 5), new Uint8Array(0)]) {
      for (const answer of [propose(result), query(result)]) {
        const frame = encodeClient(answer);
        const decoded = decodeClientMessage(frame);
        frame.fill(9);
        assert.deepEqual(decoded, answer);
      }
    }
  });

  it("returns a large result as a view of the frame", () => {
    for (const answer of [propose(large), query(large)]) {
      const frame = encodeClient(answer);
      const decoded = decodeClientMessage(frame) as ProposeResponse | QueryResponse;
      assert.deepEqual(decoded, answer);
      assert.equal(decoded.result.buffer, frame.buffer);
    }
  });
});
