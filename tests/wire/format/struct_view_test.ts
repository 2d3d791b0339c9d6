/** Reads messages in place, in layouts that this build does not write. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { putUint32 } from "../../../src/base/bytes.ts";
import { sealFrame } from "../../../src/wire/format/frame.ts";
import { ClientMessage_Which } from "../../../src/wire/format/generated/tags.ts";
import { clientClientMessageLayout } from "../../../src/wire/format/generated/layouts.ts";
import { viewFramed } from "../../../src/wire/format/struct_view.ts";
import { decodeClientMessage } from "../../../src/wire/messages/client_codec.ts";
import type { StatusResponse } from "../../../src/wire/messages/client_messages.ts";
import { clientMessages, encodeClient } from "../wire_samples.ts";

const { STATUS_ANSWER } = ClientMessage_Which;

/** A frame with these words after the segment table. Each word is given as two 32-bit halves. */
function frameOf(...words: readonly (readonly [low: number, high: number])[]): Uint8Array {
  const frame = new Uint8Array(8 + 8 * words.length);
  putUint32(frame, 4, words.length);
  for (const [i, [low, high]] of words.entries()) {
    putUint32(frame, 8 + 8 * i, low);
    putUint32(frame, 12 + 8 * i, high);
  }
  return frame;
}

function decodeSealed(frame: Uint8Array): StatusResponse {
  sealFrame(frame);
  return decodeClientMessage(frame) as StatusResponse;
}

const isStatus = (message: { readonly type: string }) => message.type === "statusAnswer";
const sample = clientMessages.find(isStatus) as StatusResponse;

function roundTrip(answer: StatusResponse): StatusResponse {
  return decodeClientMessage(encodeClient(answer)) as StatusResponse;
}

describe("StructView", () => {
  it("reads fields that an older build did not send as 0 or empty", () => {
    // The struct has two words, nodeId and role, and no pointers.
    const short = frameOf([0, 2 | (1 << 16)], [0, STATUS_ANSWER], [7, 0], [0, 2], [3, 0], [2, 0]);
    const answer = decodeSealed(short);
    assert.equal(answer.correlationId, 7);
    assert.deepEqual([answer.nodeId, answer.role, answer.term], [3, "leader", 0]);
    assert.deepEqual([answer.leaderAddress, answer.clusterId, answer.joint], ["", "", false]);
    assert.deepEqual([answer.members, answer.notes, answer.promotions], [[], [], []]);
    // The struct pointer is null.
    const none = frameOf([0, 2 | (1 << 16)], [0, STATUS_ANSWER], [7, 0], [0, 0]);
    assert.deepEqual({ ...answer, nodeId: 0, role: "follower" }, decodeSealed(none));
  });

  it("follows pointers in any order, and skips fields that a newer build added", () => {
    // The root has four data words, of which two are known. The nested struct precedes the root.
    const root = viewFramed(
      frameOf(
        ...[[5 << 2, 4 | (1 << 16)], [3, 0], [2, 0], [0, 0], [0, 0], [0, 0]] as const,
        ...[[0, STATUS_ANSWER], [8, 0], [99, 0], [99, 0], [-10 << 2, 2]] as const,
      ),
      clientClientMessageLayout,
    );
    assert.equal(root.integer(8), 8);
    assert.deepEqual([root.struct(0).integer(0), root.struct(0).uint16(8)], [3, 2]);
    assert.deepEqual([root.struct(1).integer(0), root.text(1), root.structs(1)], [0, "", []]);
  });

  it("reads ASCII and non-ASCII text of any length", () => {
    for (const text of ["", "a", "é", "\ufeffmark", "x".repeat(64), "y".repeat(65), "日本語"]) {
      const answer = { ...sample, clusterName: text, notes: [text, "", text] };
      assert.deepEqual(roundTrip(answer), answer);
    }
  });

  it("reads lists of any length", () => {
    for (let count = 0; count < 9; count += 1) {
      const members = Array.from({ length: count }, (_, i) => ({ ...sample.members[0]!, id: i }));
      const answer = { ...sample, members, promotions: members.map(({ id }) => id) };
      assert.deepEqual(roundTrip(answer), answer);
    }
  });
});
