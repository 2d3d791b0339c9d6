/** A joining node skips an endpoint of another cluster, and stops only if no other responds. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cliFixLines, DeniedError } from "../../../../src/base/errors.ts";
import { FOREIGN_TIMEOUT_MS, ForeignReplies } from "../../../../src/server/node/cluster/join.ts";
import type { ReasonCode } from "../../../../src/base/reason_codes.ts";
import type { HelloReply } from "../../../../src/wire/messages/hello.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";

const OWN = { refusal: "none", clusterId: "own", clusterName: "raft", nodeId: 2 } as HelloReply;
const FOREIGN = { ...OWN, refusal: "wrongCluster", clusterId: "other", nodeId: 7 } as HelloReply;
const FORMER = { ...FOREIGN, refusal: "formerCluster", reason: "it was recovered" } as HelloReply;
const JOINING = { ...OWN, refusal: "notReady", clusterId: "", clusterName: "" } as HelloReply;

/** Feeds responses to a joining node of the cluster "own". */
function joinerOf(endpoints: readonly string[]) {
  const identity = { nodeId: 3, clusterId: "own", clusterName: "raft" } as Identity;
  const answers = new ForeignReplies(identity, endpoints);
  let nowMs = 1;
  return {
    after: (ms: number): void => void (nowMs += ms),
    untrusted: (endpoint: string, reasonCode: ReasonCode): void =>
      answers.onTlsFailure(endpoint, { reason: "refused", reasonCode }, nowMs),
    /** Simulates one request. A null `reply` means that the endpoint does not respond. */
    ask: (endpoint: string, reply: HelloReply | null = null): string | DeniedError | null => {
      try {
        return reply === null ? null : answers.recordReply(endpoint, reply, nowMs);
      } catch (error) {
        assert.ok(error instanceof DeniedError, String(error));
        return error;
      } finally {
        answers.markTried(endpoint);
      }
    },
  };
}

const isText = (answer: unknown): boolean => typeof answer === "string";

describe("ForeignReplies (responses from other clusters to a joining node)", () => {
  it("skips an endpoint of another cluster, and gives up if no other endpoint responds in time", () => {
    const { ask, after } = joinerOf(["n1:1", "n2:1"]);
    assert.match(String(ask("n1:1", FOREIGN)), /Cannot join cluster "raft" \(other\) at n1:1/);
    after(FOREIGN_TIMEOUT_MS);
    assert.ok(isText(ask("n1:1", FOREIGN)), "node 2 was not tried yet");
    ask("n2:1");
    const error = ask("n1:1", FOREIGN);
    assert.ok(error instanceof DeniedError);
    assert.match(error.message, /for cluster "raft" \(own\).*no member of its own cluster/);
    assert.match(error.fix.join(), /members of its own cluster: .*endpoints: \["HOST:PORT"\]/);
    assert.doesNotMatch(error.fix.join(), /n1:1/);
  });

  it("gives up on a certificate error, unless it is about the validity period", () => {
    const { untrusted, after } = joinerOf(["n1:1"]);
    const twice = (what: ReasonCode): void => {
      untrusted("n1:1", what);
      after(FOREIGN_TIMEOUT_MS);
      untrusted("n1:1", what);
    };
    const dates = [
      "certificate_not_yet_valid",
      "certificate_expired",
      "authority_expired",
    ] as const;
    for (const what of dates) twice(what);
    assert.throws(() => twice("untrusted_authority"), DeniedError);
  });

  it("never gives up because of another cluster's responses once the node has reached its own cluster", () => {
    const { ask, after } = joinerOf(["n1:1", "n2:1"]);
    assert.equal(ask("n2:1", OWN), null);
    for (let round = 0; round < 5; round += 1) {
      assert.ok(isText(ask("n1:1", FOREIGN)));
      ask("n2:1");
      after(FOREIGN_TIMEOUT_MS);
    }
  });

  it("resets the timeout after any response that is not from another cluster", () => {
    const { ask, after } = joinerOf(["n1:1", "n2:1"]);
    for (let round = 0; round < 5; round += 1) {
      assert.ok(isText(ask("n1:1", FOREIGN)));
      assert.equal(ask("n2:1", JOINING), null);
      after(FOREIGN_TIMEOUT_MS);
    }
  });

  it("fails the join if a node reports that the cluster was recovered under a new id, whatever the other nodes respond", () => {
    const { ask, after } = joinerOf(["n1:1", "n2:1"]);
    assert.equal(ask("n2:1", OWN), null);
    assert.ok(isText(ask("n1:1", FORMER)));
    after(FOREIGN_TIMEOUT_MS);
    const error = ask("n2:1", FOREIGN);
    assert.ok(error instanceof DeniedError);
    assert.equal(error.message, "it was recovered");
    assert.match(cliFixLines(error).join(), /raft start --id 3 --data NEW_DIR --join n1:1/);
  });
});
