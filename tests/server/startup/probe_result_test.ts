import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { classifyReply } from "../../../src/server/startup/probe_result.ts";
import type { StatusResponse } from "../../../src/wire/messages/client_messages.ts";
import { refuseHello } from "../../../src/wire/messages/hello.ts";

function kindOf(status: object | null): string {
  const reply = { ...refuseHello("none", ""), clusterName: "c", clusterId: "ab", nodeId: 3 };
  const prober = { clusterName: "c", address: "own:7238", instanceId: "cd" };
  return classifyReply({ reply, status: status as StatusResponse | null }, prober).kind;
}

describe("classifyReply", () => {
  it("classifies a server with a configuration, or without a status, as a member", () => {
    assert.equal(kindOf({ configurationIndex: 5, leaderId: 0, members: [] }), "member");
    assert.equal(kindOf(null), "member");
  });

  it("classifies a witness as a node that holds no cluster state, even if its status has a configuration and a leader", () => {
    assert.equal(kindOf({ configurationIndex: 5, leaderId: 1, witness: { id: 3 } }), "stateless");
  });

  it("does not classify a node without a configuration as a member", () => {
    assert.equal(kindOf({ configurationIndex: 0, role: "follower" }), "forming");
    assert.equal(kindOf({ configurationIndex: 0, role: "learner" }), "stateless");
  });
});
