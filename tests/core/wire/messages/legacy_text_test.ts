/**
 * Reason codes between versions. The sentences here are those of released versions: never reword
 * them. Messages that need a cluster or a certificate are checked where they are produced; search
 * the tests for `legacyHandshakeCode` and `legacyErrorCode`.
 */
import { Message } from "capnp-ts";
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { idInUseMessage, TLS_ONLY } from "../../../../src/base/advice.ts";
import { UNREACHABLE } from "../../../../src/core/driver/requests/upgrade_advice.ts";
import {
  stuckAdvice,
  stuckMessage,
} from "../../../../src/core/state_machine/state_machine_advice.ts";
import type { CodedReason } from "../../../../src/base/reason_codes.ts";
import { sealFrame } from "../../../../src/core/wire/format/frame.ts";
import { decodeClientMessage } from "../../../../src/core/wire/messages/client_codec.ts";
import type {
  ClientMessage,
  ErrorResponse,
} from "../../../../src/core/wire/messages/client_messages.ts";
import { type HelloReply, refuseHello } from "../../../../src/core/wire/messages/hello.ts";
import {
  isBlockedInput,
  legacyErrorArgs,
  legacyErrorCode,
  legacyHandshakeCode,
  legacyWaitCode,
  NEWER_COMMAND,
  UNKNOWN_QUERY,
  withUninitializedPrefix,
} from "../../../../src/base/legacy_text.ts";
import { ClientMessage as ClientStruct } from "../../../../examples/protocol_client/generated/client.ts";
import { clientMessages, encodeClient } from "../wire_samples.ts";
import { BLOCKED_REASON } from "../../../../src/stores/typed/agenda_commands.ts";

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

const RELEASED_TLS_ONLY =
  "this node takes encrypted connections only: give a certificate (--tls-dir, option tls)";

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

  it("are inferred from the message text if an older version rejects a handshake without sending a code", () => {
    const of = 'the certificate of "a"';
    const cases = [
      ["This node has no id yet: its cluster has no leader", "uninitialized"],
      ['Of the clusters that share this port "a" is wanted, and node 1', "cluster_not_on_port"],
      [RELEASED_TLS_ONLY, "tls_required"],
      [`${of} comes from "b", which is none of the trusted authorities; an`, "untrusted_authority"],
      [
        `${of} is not valid before 2030: is the clock of a machine wrong?`,
        "certificate_not_yet_valid",
      ],
      [`${of} is refused (CERT_NOT_YET_VALID)`, "certificate_not_yet_valid"],
      [`${of} comes from an authority whose own certificate has expired`, "authority_expired"],
      [`${of} expired at 2020-01-01T00:00:00Z`, "certificate_expired"],
      ["it serves no clients", undefined],
    ] as const;
    for (const [reason, code] of cases) assert.equal(replyCode({ reason }, ""), code, reason);
  });

  it("are derived from the text in which an older version explains why a format upgrade is delayed", () => {
    const status = clientMessages.find((message) => message.type === "statusAnswer")!;
    const formatWaits = [
      { id: 1, reason: "it is not connected: start it; remove it only if it is gone for good" },
      { id: 2, reason: "reworded", code: "holds_format" },
      { id: 3, reason: "it runs an older raft: upgrade it" },
    ] as const;
    const received = transmit({ ...status, formatWaits });
    assert.ok(received.type === "statusAnswer");
    const codes = received.formatWaits.map(({ code }) => code);
    assert.deepEqual(codes, ["unreachable", "holds_format", undefined]);
  });

  it("are derived from the errors of older versions", () => {
    const cases = [
      ["Node 2 runs at a:1 and is up; it is a member with another data directory", "id_in_use"],
      ["Cannot make node 9 a server as it is the witness: remove it first", "member_is_witness"],
      ["Cannot make node 2 a witness as it is a server: remove it first", "member_is_server"],
      ["Cannot apply the command as its request id was used for another one", "request_id_reused"],
      ["Cannot remove member 3", undefined],
    ] as const;
    for (const [message, code] of cases) {
      assert.equal(errorReason({ message }, "").reasonCode, code, message);
    }
    const advice = "No node has got past that entry: start one node after another";
    assert.deepEqual(errorReason({ message: `Node 1 is stuck. It threw. ${advice}` }, ""), {
      reasonCode: "node_stuck",
      reasonArgs: ["It threw", advice],
    });
  });
});

describe("the messages of this version", () => {
  it("still contain the text fragments by which older versions recognize them", () => {
    assert.ok(TLS_ONLY.includes(RELEASED_TLS_ONLY));
    assert.equal(legacyHandshakeCode(withUninitializedPrefix("waiting")), "uninitialized");
    assert.equal(legacyWaitCode(UNREACHABLE), "unreachable");
    assert.equal(UNKNOWN_QUERY, "The query cannot be decoded");
    assert.equal(NEWER_COMMAND, "This version of the program does not know the command");
    for (const isUp of [true, false]) {
      assert.equal(legacyErrorCode(idInUseMessage({ id: 2, address: "a:1", isUp })), "id_in_use");
    }
    for (const passed of [[], [2], [2, 3]]) {
      for (const unknown of [[], [2], [2, 3]]) {
        const message = stuckMessage([1], { reason: "It threw", passed, unknown });
        assert.deepEqual(legacyErrorArgs(message), ["It threw", stuckAdvice({ passed, unknown })]);
      }
    }
  });
});

it("recognizes the error of a timer or effect whose input no version accepts", () => {
  assert.ok(isBlockedInput(`The timer must wait: ${BLOCKED_REASON}`));
  assert.ok(!isBlockedInput("The handler failed"));
});
