/** A follower's age token is proven only by a round that started after the leader received it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { loneLeader, loneNode, sentTo } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";

/** Creates the term 1 leader of three nodes, with its outgoing messages cleared. */
function leader(): CoreNode {
  const node = loneLeader();
  node.takeOutgoing();
  return node;
}

function respond(node: CoreNode, from: number, readSequence: number, ageToken = 0): void {
  node.receive(from, accepted({ matchIndex: 1, readSequence, ageToken }));
}

/** Sends a heartbeat and returns the proven tokens that it carries to node `to`. */
function tokensTo(node: CoreNode, to: number): number[] {
  node.fire("heartbeat");
  return sentTo(node, to).map((message) => {
    assert.ok(message.type === "appendEntriesRequest");
    return message.provenToken;
  });
}

describe("confirmation of age tokens, which nodes use to bound the staleness of their reads", () => {
  it("confirms a follower's token once a quorum acknowledges a heartbeat round that started after the token arrived", () => {
    const node = leader();
    respond(node, 2, 0, 71);
    assert.deepEqual(tokensTo(node, 2), [0], "round 1 starts");
    respond(node, 3, 0);
    assert.deepEqual(tokensTo(node, 2), [0], "a response to an older round proves nothing");
    respond(node, 3, 1);
    assert.deepEqual(tokensTo(node, 2), [71]);
  });

  it("does not confirm a token with the heartbeat round whose response carried it, only with a later round", () => {
    const node = leader();
    assert.deepEqual(tokensTo(node, 2), [0]);
    respond(node, 2, 1, 71);
    assert.deepEqual(tokensTo(node, 2), [0], "round 1 is older than the token");
    respond(node, 2, 2, 72);
    assert.deepEqual(tokensTo(node, 2), [71]);
    respond(node, 2, 3, 73);
    assert.deepEqual(tokensTo(node, 2), [72]);
  });

  it("keeps the tokens of a heartbeat round pending until a quorum acknowledges that round or a later one", () => {
    const node = leader();
    respond(node, 2, 0, 71);
    node.fire("heartbeat");
    respond(node, 2, 0, 72);
    node.fire("heartbeat");
    node.takeOutgoing();
    respond(node, 3, 2);
    assert.deepEqual(tokensTo(node, 2), [71], "72 came after that round");
    respond(node, 3, 3);
    assert.deepEqual(tokensTo(node, 2), [72]);
  });

  it("discards a node's tokens on connection loss, because it may have restarted", () => {
    const node = leader();
    respond(node, 2, 0, 71);
    node.fire("heartbeat");
    node.run({ type: "connectionLost", peer: 2 });
    node.takeOutgoing();
    respond(node, 3, 1);
    assert.deepEqual(tokensTo(node, 2), [0]);
  });

  it("confirms the leader's own token, and clears it when the leader steps down", () => {
    const node = leader();
    node.run({ type: "ageToken", token: 5 });
    node.fire("heartbeat");
    assert.equal(node.core.provenToken, 0);
    node.run({ type: "ageToken", token: 6 });
    respond(node, 3, 1);
    assert.equal(node.core.provenToken, 5);
    node.receive(2, appendEntries({ term: 2 }));
    assert.equal(node.core.provenToken, 0, "a follower proves nothing");
  });

  it("a follower includes its latest token in every successful response", () => {
    const node = loneNode();
    for (const token of [8, 9]) {
      node.run({ type: "ageToken", token });
      node.receive(2, appendEntries());
      const [sent] = sentTo(node, 2);
      assert.ok(sent?.type === "appendEntriesResponse" && sent.accepted);
      assert.equal(sent.ageToken, token);
    }
  });
});
