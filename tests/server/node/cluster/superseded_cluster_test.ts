/** A node stops if peers report that its cluster was replaced, but not while it has a leader. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cliFixLines } from "../../../../src/base/errors.ts";
import { SupersededCluster } from "../../../../src/server/node/cluster/superseded_cluster.ts";
import { type Configuration, configurationOf } from "../../../../src/base/types.ts";
import type { HelloReply } from "../../../../src/wire/messages/hello.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";

const TIMEOUT_MS = 900;
const REPLY = {
  reason: "it was recovered",
  address: "n1:7238",
  refusal: "formerCluster",
  clusterId: "restored",
  clusterName: "new",
} as HelloReply;
const FOREIGN = { ...REPLY, refusal: "wrongCluster" } as HelloReply;
const REPLACED = {
  ...REPLY,
  refusal: "wrongInstance",
  reason: "Node 3 is known with another data directory",
} as HelloReply;
const VOTERS: Configuration = configurationOf(
  [1, 2, 3].map((id) => ({ id, address: `n${id}:7238`, instanceId: String(id) })),
  1,
);

function setUp(hasLeader: () => boolean) {
  const clock = new DriverClock();
  const former = new SupersededCluster(
    {
      clock,
      directory: { identity: { nodeId: 3, clusterId: "old", clusterName: "raft" } as Identity },
      driver: () => ({ leaderContact: { leader: hasLeader() ? { id: 1 } : null, ageMs: 0 } }),
      timing: { electionTimeoutMs: TIMEOUT_MS / 3 },
    } as unknown as ConstructorParameters<typeof SupersededCluster>[0],
  );
  const report = (peer = 1, reply = REPLY) => former.onRejectedBy(peer, reply, VOTERS);
  return { clock, former, tell: report };
}

describe("SupersededCluster", () => {
  it("stops the node, with a suggested fix, if peers report that its cluster was replaced and it stays leaderless until a timeout", () => {
    const { clock, tell: report } = setUp(() => false);
    assert.equal(report(), null);
    clock.atMs += TIMEOUT_MS - 1;
    assert.equal(report(), null);
    clock.atMs += 1;
    const error = report();
    assert.match(
      error?.message ?? "",
      /Node 3 belongs to a former cluster that has been replaced: it was recov/,
    );
    assert.match(error?.fix.join("\n") ?? "", /keep the old data directory/);
    assert.match(cliFixLines(error!).join("\n"), /raft start --id 3 --data NEW --join n1:7238/);
  });

  it("starts the timeout when a peer first reports that the cluster was replaced, not at startup", () => {
    const { clock, tell: report } = setUp(() => false);
    clock.atMs += 10 * TIMEOUT_MS;
    assert.equal(report(), null);
  });

  it("does not stop a node that peers reject as long as it has a leader, and restarts the stop timeout when the leader is lost", () => {
    let hasLeader = false;
    const { clock, tell: report } = setUp(() => hasLeader);
    report();
    clock.atMs += TIMEOUT_MS;
    hasLeader = true;
    assert.equal(report(), null);
    hasLeader = false;
    clock.atMs += TIMEOUT_MS;
    assert.equal(report(), null, "the time before the leader does not count");
    clock.atMs += TIMEOUT_MS;
    assert.notEqual(report(), null);
  });

  it("stops only if so many peers are in another cluster that no quorum remains", () => {
    const { clock, former, tell: report } = setUp(() => false);
    const after = (ms: number): void => void (clock.atMs += ms);
    assert.equal(report(1, FOREIGN), null);
    after(TIMEOUT_MS);
    assert.equal(report(1, FOREIGN), null, "one peer is not enough");
    assert.equal(report(2, FOREIGN), null);
    after(TIMEOUT_MS - 1);
    assert.equal(report(2, FOREIGN), null);
    former.onAcceptedBy(1);
    after(1);
    assert.equal(report(2, FOREIGN), null, "node 1 is a member again");
    assert.equal(report(1, FOREIGN), null);
    after(TIMEOUT_MS);
    const error = report(1, FOREIGN);
    assert.match(error?.message ?? "", /Node 3 .*"raft" \(old\).* nodes 1, 2 .*"new" \(restored\)/);
    assert.match(cliFixLines(error!).join("\n"), /raft start --id 3 --data NEW --join n1:7238/);
  });

  it("does not stop a node unless at least two peers that reject it report the same foreign cluster id", () => {
    const { clock, former, tell: report } = setUp(() => false);
    const pair = { ...VOTERS, voters: VOTERS.voters.slice(1) };
    for (let round = 0; round < 5; round += 1) {
      assert.equal(former.onRejectedBy(2, FOREIGN, pair), null, "one peer of two is not enough");
      clock.atMs += TIMEOUT_MS;
    }
    former.onAcceptedBy(2);
    for (let round = 0; round < 5; round += 1) {
      assert.equal(report(1, FOREIGN), null);
      assert.equal(
        report(2, { ...FOREIGN, clusterId: "another" }),
        null,
        "their clusters differ",
      );
      clock.atMs += TIMEOUT_MS;
    }
  });

  it("stops a leaderless node only if so many peers reject its data directory (wrongInstance) that it cannot reach a quorum", () => {
    let hasLeader = true;
    const { clock, former, tell: report } = setUp(() => hasLeader);
    const after = (ms: number): void => void (clock.atMs += ms);
    for (const peer of [1, 2, 1, 2]) {
      assert.equal(report(peer, REPLACED), null, "it has a leader");
      after(TIMEOUT_MS);
    }
    hasLeader = false;
    assert.equal(report(1, REPLACED), null);
    after(TIMEOUT_MS);
    assert.equal(report(1, REPLACED), null, "one peer is not enough");
    assert.equal(report(2, REPLACED), null, "node 2 may be wrong for a moment");
    former.onAcceptedBy(1);
    after(TIMEOUT_MS);
    assert.equal(report(2, REPLACED), null, "node 1 accepts it");
    assert.equal(report(1, REPLACED), null);
    after(TIMEOUT_MS);
    const error = report(2, REPLACED);
    assert.match(
      error?.message ?? "",
      /Nodes 1, 2 rejected this node, .*no quorum without them: Node 3 is known with/,
    );
    const fix = cliFixLines(error!).join("\n");
    assert.match(
      fix,
      /^first check .*: raft status -e n1:7238[^]*only if .*replace 3 NEW HOST:PORT/,
    );
    assert.doesNotMatch(fix, /raft member remove/);
    assert.match(
      fix,
      /directories of nodes 1, 2 were mixed up, restart those nodes with their own/,
    );
  });

  it("does not add up `replaced` and `foreign cluster` rejections from different peers when it decides whether a quorum remains", () => {
    const { clock, tell: report } = setUp(() => false);
    for (let round = 0; round < 3; round += 1) {
      assert.equal(report(1, REPLACED), null);
      assert.equal(report(2, FOREIGN), null);
      clock.atMs += TIMEOUT_MS;
    }
  });

  it("does not stop a node that peers reject as having the wrong data directory if the node's own log lists no voters", () => {
    const { clock, former } = setUp(() => false);
    for (let round = 0; round < 3; round += 1) {
      assert.equal(former.onRejectedBy(1, REPLACED, { ...VOTERS, voters: [] }), null);
      clock.atMs += TIMEOUT_MS;
    }
  });

  it("ignores a peer's rejection from long ago when it decides whether the node's cluster was replaced", () => {
    const { clock, tell: report } = setUp(() => false);
    report(1, FOREIGN);
    clock.atMs += 60_000;
    report(2, FOREIGN);
    clock.atMs += TIMEOUT_MS;
    assert.equal(report(2, FOREIGN), null);
  });
});
