import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FORMAT_FLOOR } from "../../../src/base/types.ts";
import { refuseUnsupportedRelease } from "../../../src/wire/connection/unsupported_release.ts";
import { type HelloReply, refuseHello } from "../../../src/wire/messages/hello.ts";

function codeOf(fields: Partial<HelloReply>) {
  const reply = { ...refuseHello("noCommonVersion", "text"), nodeId: 2, ...fields };
  const { refusal, reasonCode } = refuseUnsupportedRelease(reply);
  return [refusal, reasonCode];
}

describe("the handshake reply", () => {
  it("of release 0.11.0, which has no common protocol, gets a reason code", () => {
    assert.deepEqual(codeOf({ formatMax: 13 }), ["noCommonVersion", "release_unsupported"]);
  });

  it("that accepts the connection with protocol 12 becomes a refusal", () => {
    assert.deepEqual(
      codeOf({ refusal: "none", protocol: 12, formatMax: 13 }),
      ["noCommonVersion", "release_unsupported"],
    );
  });

  it("of the previous release is accepted", () => {
    const accepted = { refusal: "none", protocol: 13, formatMax: FORMAT_FLOOR } as const;
    assert.deepEqual(codeOf(accepted), ["none", undefined]);
  });

  it("keeps a refusal that has another cause", () => {
    assert.deepEqual(codeOf({ refusal: "notReady" }), ["notReady", undefined]);
    const reasonCode = "machine_kind_differs";
    assert.deepEqual(codeOf({ reasonCode }), ["noCommonVersion", reasonCode]);
  });
});
