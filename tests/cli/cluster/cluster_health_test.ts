import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError, NoQuorumError } from "../../../src/base/errors.ts";
import { note, survey } from "../../client/health/sample_states.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { memberOf, statusOf } from "../fake_status.ts";
import { runLine } from "../run_line.ts";
import { allHealthy, clusterOf } from "../sample_cluster.ts";

describe("raft health", () => {
  it("prints only `healthy` for a healthy cluster, and starts its JSON output with status and reasons", async () => {
    const cluster = clusterOf(allHealthy);
    assert.equal((await runLine("health", { cluster })).output, "healthy\n");
    const { output } = await runLine("health --json", { cluster });
    assert.deepEqual(Object.keys(JSON.parse(output)).slice(0, 2), ["status", "reasons"]);
  });

  it("checks for a quorum by reading through a follower if the CLI cannot reach the leader", async () => {
    const cluster = clusterOf(survey({ hidden: [1, 3] }));
    assert.equal((await runLine("health", { cluster })).exit, 4);
    cluster.query = () => Promise.reject(new NoQuorumError("No quorum"));
    assert.equal((await runLine("health", { cluster })).exit, 6);
  });

  it("reports a node whose state machine differs from the leader's", async () => {
    const members = [memberOf(1), memberOf(2)];
    const cluster = new FakeCluster();
    cluster.statuses = [
      statusOf({ nodeId: 1, role: "leader", members, version: "1.2.3+bank.0badcafe" }),
      statusOf({ nodeId: 2, role: "follower", members }),
    ];
    const { exit, output } = await runLine("health", { cluster });
    assert.equal(exit, 4);
    assert.match(output, /node 2 runs the key-value store, but node 1 runs bank\.0badcafe: /);
  });

  it("exits with 6 if there is a leader but a linearizable read fails for lack of a quorum", async () => {
    const cluster = clusterOf(allHealthy);
    cluster.query = () => Promise.reject(new NoQuorumError("No quorum"));
    const { exit, output } = await runLine("health --json", { cluster });
    assert.equal(exit, 6);
    assert.match(JSON.parse(output).reasons[0], /a linearizable read failed/);
    // If the client may not read, the check uses the applied index of a confirmed leader.
    cluster.query = () => Promise.reject(new DeniedError("Cannot read every key"));
    assert.equal((await runLine("health", { cluster })).exit, 0);
  });
});

describe("raft wait safe-to-stop", () => {
  const exitOf = async (statuses: typeof allHealthy, words: string[], advertise?: string) => {
    const host = new FakeHost();
    host.environment = { "RAFT_ADVERTISE": advertise };
    const line = ["wait", "safe-to-stop", ...words, "-t", "40ms"];
    return (await runLine(line, { cluster: clusterOf(statuses), host })).exit;
  };

  it("succeeds even if a node reports that a backup is overdue", async () => {
    assert.equal(await exitOf(survey({ fields: { 1: note("backup_late") } }), ["2"]), 0);
  });

  it("succeeds for a node that is already out of service (disk full), and fails for the healthy nodes", async () => {
    const statuses = survey({ fields: { 3: note("disk_full") } });
    const { address } = memberOf(3);
    assert.equal(await exitOf(statuses, ["3"]), 0);
    assert.equal(await exitOf(statuses, [address]), 0);
    assert.equal(await exitOf(statuses, [], address), 0);
    assert.equal(await exitOf(statuses, ["2"], address), 4);
    assert.equal(await exitOf(statuses, []), 4);
    assert.equal(await exitOf(statuses, ["33"]), 4, "an unknown id must not pass");
  });

  it("does not count a member that the CLI cannot reach towards the quorum that would remain", async () => {
    assert.equal(await exitOf(survey({ hidden: [3] }), ["2"]), 4);
  });
});
