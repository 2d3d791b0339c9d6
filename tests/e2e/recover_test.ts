/** Recovery of a cluster that has permanently lost its quorum. */
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { describe, it } from "node:test";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import {
  assertExit,
  documentOf,
  runRaft,
  type RunResult,
  timeoutVariables,
} from "./kit/run_raft.ts";
import { Workbench } from "./kit/workbench.ts";

/** A long election timeout keeps the leader in place even if the machine stalls. */
const STABLE = ["--heartbeat", "300ms", "--election-timeout", "60s"];
/** A short election timeout, because a recovered node waits that long before it leads. */
const QUICK = ["--heartbeat", "300ms", "--election-timeout", "1s"];

describe("a cluster that lost two of three nodes", () => {
  let bench: Workbench;
  let ports: readonly number[];

  /** Runs a command that must succeed. */
  async function run(...args: string[]): Promise<RunResult> {
    const environment = { RAFT_ENDPOINTS: `127.0.0.1:${ports[0]}`, ...timeoutVariables };
    const answer = await runRaft(args, { folder: bench.folder, environment });
    assertExit(answer, 0);
    return answer;
  }

  /** Creates a cluster, destroys nodes 2 and 3, and returns the cluster id. */
  async function loseQuorum(): Promise<string> {
    const peers = ports.map((port, i) => `${i + 1}=127.0.0.1:${port}`).join(",");
    const nodes = [1, 2, 3].map((id) =>
      bench.start(`old ${id}`, [
        ...["--id", String(id), "--data", `raft-data/${id}`, "--peers", peers, ...STABLE],
      ])
    );
    await run("wait", "healthy", "--voters", "3");
    // Make node 1 the leader, so that its disk has its own vote and every acknowledged write.
    await run("transfer", "1");
    await run("put", "greeting", "hello");
    await Promise.all(nodes.map((node) => node.kill()));
    for (const id of [2, 3]) renameSync(bench.path(`raft-data/${id}`), bench.path(`gone-${id}`));
    const plan = documentOf(await run("recover", "plan", "raft-data/1", "-o", "json"));
    const { clusterId, keep, hasQuorum, mayLose, missing } = plan;
    assert.deepEqual([keep, hasQuorum, mayLose, missing], [1, false, true, [2, 3]]);
    return clusterId;
  }

  /** Creates a new cluster from node 1 with the command that the plan prints, and adds two nodes. */
  async function recover(clusterId: string): Promise<void> {
    const apply = [
      "recover",
      "apply",
      "--data",
      "raft-data/1",
      "--id",
      "1",
      "--confirm",
      clusterId,
    ];
    const plan = await run("recover", "plan", "raft-data/1");
    assert.ok(plan.stdout.includes(`raft ${apply.join(" ")}`), plan.stdout);
    await run(...apply);
    bench.start("new 1", ["--id", "1", "--data", "raft-data/1", ...QUICK]);
    for (const id of [2, 3]) {
      bench.start(`new ${id}`, [
        ...["--id", String(id), "--data", `new/${id}`, "--listen", `127.0.0.1:${ports[id - 1]}`],
        ...["--join", `127.0.0.1:${ports[0]}`, ...QUICK],
      ]);
    }
    await run("wait", "healthy", "--voters", "3");
  }

  it("is recovered from the surviving node and rejects the old nodes", {
    timeout: TEST_TIMEOUT_MS,
  }, async () => {
    bench = new Workbench();
    ports = await findFreePorts(3);
    try {
      const clusterId = await loseQuorum();
      await recover(clusterId);
      assert.equal((await run("get", "greeting")).stdout, "hello");
      const status = documentOf(await run("status", "-o", "json"));
      assert.match(status.clusterId, /^[0-9a-f]{32}$/);
      assert.notEqual(status.clusterId, clusterId);
      // A node that was presumed lost returns with its old data.
      const [elsewhere] = await findFreePorts(1);
      const id = ["--id", "2", "--data", "gone-2", "--listen", `127.0.0.1:${elsewhere}`];
      const late = bench.start("late", [...id, ...QUICK]);
      assert.equal((await late.ended).code, 8);
      assert.match(bench.log("late"), /was recovered or restored from the data on node 1/);
    } finally {
      await bench.dispose();
    }
  });
});
