import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { classifyReply } from "../../../src/server/startup/probe_result.ts";
import type { StatusResponse } from "../../../src/core/wire/messages/client_messages.ts";
import { refuseHello } from "../../../src/core/wire/messages/hello.ts";

function kindOf(status: object | null): string {
  const reply = { ...refuseHello("none", ""), clusterName: "c", clusterId: "ab", nodeId: 3 };
  const prober = { clusterName: "c", address: "own:7238", instanceId: "cd" };
  return classifyReply({ reply, status: status as StatusResponse | null }, prober).kind;
}

describe("classifyReply", () => {
  it("takes a server with a configuration, or one without a status, for a member", () => {
    assert.equal(kindOf({ configurationIndex: 5, leaderId: 0 }), "member");
    assert.equal(kindOf(null), "member");
  });

  it("does not take a witness for a member with data, even if it still names a leader", () => {
    assert.equal(kindOf({ configurationIndex: 5, leaderId: 1, witness: { id: 3 } }), "stateless");
  });

  it("does not take a directory that never took part for a cluster", () => {
    assert.equal(kindOf({ configurationIndex: 0, role: "follower" }), "forming");
    assert.equal(kindOf({ configurationIndex: 0, role: "learner" }), "stateless");
  });
});
