import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { buildClusterView, voteLabel } from "../../../src/cli/cluster/cluster_view.ts";
import { DeniedError } from "../../../src/base/errors.ts";
import { downNode, memberOf, statusOf } from "../fake_status.ts";
import { survey } from "../../client/health/sample_states.ts";
import { runLine } from "../run_line.ts";
import { allHealthy, clusterOf, follower, leader, members } from "../sample_cluster.ts";

describe("buildClusterView", () => {
  it("merges each member's own status with the leader's view", () => {
    const view = buildClusterView([leader, follower, downNode(3)]);
    assert.deepEqual(view.leader, { id: 1, address: "127.0.0.1:7238" });
    assert.deepEqual(
      view.members.map(({ id, role, reachable, matchIndex, lag, version }) =>
        [id, role, reachable, matchIndex, lag, version].join(" ")
      ),
      [
        "1 leader true 100 0 1.2.3",
        "2 follower true 90 10 1.2.3",
        "3 unknown false 50 50 1.0.0",
      ],
    );
    assert.equal(view.voterCount, 3);
  });

  it("picks the leader with the highest term", () => {
    const old = statusOf({ nodeId: 1, role: "leader", members, term: 3 });
    const fresh = statusOf({ nodeId: 2, role: "leader", members, term: 4 });
    assert.equal(buildClusterView([old, fresh]).leader?.id, 2);
    assert.equal(buildClusterView([old, fresh]).term, 4);
  });

  it("ignores a leader if another node has a higher term", () => {
    const old = statusOf({ nodeId: 1, role: "leader", members, term: 3 });
    const candidate = statusOf({ nodeId: 2, role: "candidate", members, term: 4 });
    assert.equal(buildClusterView([old, candidate]).leader, null);
  });

  it("reports a leader that a follower knows but the client cannot reach", () => {
    const view = buildClusterView([downNode(1), follower, downNode(3)]);
    assert.deepEqual(view.leader, { id: 1, address: "127.0.0.1:7238" });
    assert.deepEqual(view.members.map(({ role }) => role), ["leader", "follower", "unknown"]);
  });

  it("shows a node that is not in any configuration", () => {
    const stranger = statusOf({ nodeId: 9, role: "learner", members: [], term: 0 });
    const view = buildClusterView([...allHealthy, stranger]);
    assert.deepEqual(view.members.map(({ id }) => id), [1, 2, 3, 9]);
    assert.equal(view.voterCount, 3);
  });

  it("shows no lag for a member that the leader has not reached in its term", () => {
    const listed = [memberOf(1), memberOf(2, { reachable: false, matchIndex: 0 })];
    const view = buildClusterView([statusOf({ nodeId: 1, role: "leader", members: listed })]);
    assert.deepEqual([view.members[1]!.matchIndex, view.members[1]!.lag], [null, null]);
  });

  it("shows the vote of a voter that has not yet received any configuration as `soon` instead of `yes`", () => {
    const waiting = statusOf({ nodeId: 2, role: "follower", configurationIndex: 0, term: 0 });
    assert.deepEqual(buildClusterView([leader, waiting]).members.map(voteLabel), [
      "yes",
      "soon",
      "yes",
    ]);
  });

  it("fails with the reason for each endpoint if none responds", () => {
    const silence = {
      message: "no endpoint responded",
      why: ["127.0.0.1:7238  connection refused"],
    };
    assert.throws(() => buildClusterView([downNode(1)]), silence);
    const denied = { ...downNode(1), error: new DeniedError("Wrong cluster") };
    assert.throws(() => buildClusterView([denied]), /refused by every endpoint/);
  });
});

describe("raft status", () => {
  it("has the documented JSON fields", async () => {
    const { output } = await runLine("status -o json", { cluster: clusterOf(allHealthy) });
    const document = JSON.parse(output);
    assert.deepEqual(
      Object.keys(document).slice(0, 6),
      ["cluster", "clusterId", "leader", "term", "commitIndex", "members"],
    );
    assert.deepEqual(Object.keys(document.members[0]).slice(0, 8), [
      "id",
      "address",
      "role",
      "voter",
      "reachable",
      "matchIndex",
      "lag",
      "version",
    ]);
  });

  it("marks unreachable members, and exits with code 5 if none responds", async () => {
    const { output } = await runLine("status", { cluster: clusterOf(survey({ down: [3] })) });
    assert.match(output, /3 +127\.0\.0\.1:7258 +unknown +yes +NO/);
    assert.equal((await runLine("status", { cluster: clusterOf([downNode(1)]) })).exit, 5);
  });

  it("shows the age of the newest backup, and the time left until an unreachable voter is replaced", async () => {
    const everyMs = 600_000;
    const replacements = [{ id: 3, dueInMs: 44_100, hasSpare: true }];
    const cluster = clusterOf(survey({
      down: [3],
      fields: {
        1: { replacements, backup: { ageMs: null, everyMs } },
        2: { backup: { ageMs: 180_400, everyMs } },
      },
    }));
    const { output } = await runLine("status", { cluster });
    assert.match(output, /^last backup: 3m ago/m);
    assert.match(output, /node 3 in 45s/);
    const document = JSON.parse((await runLine("status --json", { cluster })).output);
    assert.deepEqual([document.backup.ageMs, document.replacements], [180_400, replacements]);
  });
});
