/**
 * Reason codes between versions. The sentences here are those of released versions: never reword
 * them. Messages that need a cluster or a certificate are checked where they are produced; search
 * the tests for `legacyHandshakeCode` and `legacyErrorCode`.
 */
import { Message } from "capnp-ts";
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { CodedReason } from "../../../src/base/reason_codes.ts";
import { sealFrame } from "../../../src/wire/format/frame.ts";
import { decodeClientMessage } from "../../../src/wire/messages/client_codec.ts";
import type { ClientMessage, ErrorResponse } from "../../../src/wire/messages/client_messages.ts";
import { type HelloReply, refuseHello } from "../../../src/wire/messages/hello.ts";
import { isBlockedInput } from "../../../src/base/message_text.ts";
import { ClientMessage as ClientStruct } from "../../../examples/protocol_client/generated/client.ts";
import { clientMessages, encodeClient } from "../wire_samples.ts";
import { BLOCKED_REASON } from "../../../src/stores/typed/agenda_commands.ts";

/** Sends a message. `code` replaces the field on the wire; "" is what an older version sends. */
function transmit(message: ClientMessage, code?: string): ClientMessage {
  const frame = encodeClient(message).slice();
  if (code === undefined) return decodeClientMessage(frame);
  const copy = new Message();
  copy.setRoot(new Message(frame, false).getRoot(ClientStruct));
  const root = copy.getRoot(ClientStruct);
  (message.type === "helloReply" ? root.getHelloReply() : root.getErrorAnswer()).setReasonCode(
    code,
  );
  root.setChecksum(0);
  const changed = new Uint8Array(copy.toArrayBuffer());
  sealFrame(changed);
  return decodeClientMessage(changed);
}

function replyCode(fields: Partial<HelloReply>, code?: string): string | undefined {
  const reply = { ...refuseHello("notReady", ""), ...fields };
  const received = transmit({ type: "helloReply", reply }, code);
  assert.ok(received.type === "helloReply");
  return received.reply.reasonCode;
}

function errorReason(fields: Partial<ErrorResponse>, code?: string): CodedReason {
  const sample = clientMessages.find((message) => message.type === "errorAnswer")!;
  const received = transmit({ ...sample, ...fields }, code);
  assert.ok(received.type === "errorAnswer");
  return { reasonCode: received.reasonCode, reasonArgs: received.reasonArgs };
}

const NO_REASON: CodedReason = { reasonCode: undefined, reasonArgs: undefined };

describe("reason codes on the wire", () => {
  it("are used as sent even if the message is reworded, and are not inferred from a known phrase inside a quoted name", () => {
    assert.equal(replyCode({ reason: "reworded", reasonCode: "tls_required" }), "tls_required");
    const stuck: CodedReason = { reasonCode: "node_stuck", reasonArgs: ["failure", "advice"] };
    assert.deepEqual(errorReason({ message: "reworded", ...stuck }), stuck);
    assert.equal(replyCode({ reason: 'the cluster "expired at" is wanted' }), undefined);
    assert.deepEqual(errorReason({ message: 'key "with another data directory"' }), NO_REASON);
  });

  it("are ignored if they come from a newer version, or if only the dialing side could know them (connection_refused)", () => {
    for (const code of ["from_the_future", "connection_refused"]) {
      assert.equal(replyCode({ reason: "expired at" }, code), undefined);
      assert.deepEqual(errorReason({ message: "with another data directory" }, code), NO_REASON);
    }
  });
});

it("recognizes the error of a timer or effect whose input no version accepts", () => {
  assert.ok(isBlockedInput(`The timer must wait: ${BLOCKED_REASON}`));
  assert.ok(!isBlockedInput("The handler failed"));
});
