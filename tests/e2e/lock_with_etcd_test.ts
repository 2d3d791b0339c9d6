/**
 * `raft` and etcdctl compete for the same locks and elections. The TTL is one hour, so that no lock
 * expires on a stalled machine.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { lockPlaces } from "../../src/client/recipes/lock.ts";
import { needsTool } from "../kit/tools.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, cleanEnvironment, startRaft } from "./kit/run_raft.ts";
import { describeCluster } from "./kit/test_cluster.ts";

const skip = needsTool("etcdctl");
const [port] = await findFreePorts(1);
const etcd = `127.0.0.1:${port}`;

/** The number of workers for each of the two programs. */
const WORKERS = 3;

function startEtcdctl(...args: readonly string[]): OwnProcess {
  const environment = { ...cleanEnvironment(), ETCDCTL_API: "3" };
  return new OwnProcess({ command: ["etcdctl", "--endpoints", etcd, ...args], environment });
}

const options = { name: "locks shared by raft and etcdctl", nodeCount: 1, isPlain: true, skip };
describeCluster({ ...options, flags: ["--etcd", etcd] }, (clusterIt) => {
  clusterIt("`raft` and etcdctl never hold the same lock at the same time", async (cluster) => {
    const file = join(cluster.folder, "work");
    const work = ["sh", "-c", 'echo begin >> "$0"; sleep 0.01; echo end >> "$0"', file];
    const endpoints = ["--endpoints", cluster.endpoints[0]!];
    const workers = Array.from({ length: WORKERS }, () => [
      startRaft(["lock", "job", "--ttl", "1h", ...endpoints, "--", ...work], {
        environment: cluster.variables,
      }),
      startEtcdctl("lock", "job", "--ttl", "3600", "--", ...work),
    ]).flat();
    for (const worker of workers) assert.equal((await worker.ended).code, 0);
    const turn = ["begin", "end"];
    const turns = Array.from({ length: workers.length }, () => turn).flat();
    assert.deepEqual(readFileSync(file, "utf8").trim().split("\n"), turns);
  });

  clusterIt("`raft elect` waits for the leader that etcdctl elected", async (cluster) => {
    const { store } = await cluster.client();
    const leader = startEtcdctl("elect", "post", "10.0.0.1:80");
    await eventually({
      what: "a leader",
      look: async () => (await lockPlaces(store, "post")).length === 1 || null,
    });
    const shown = await cluster.run(["lock", "show", "post", "--field", "holder.value"]);
    assert.equal(shown.stdout.trim(), "10.0.0.1:80");
    const second = startRaft([
      ...["elect", "post", "--ttl", "1h", "--endpoints", cluster.endpoints[0]!],
      ...["--value", "10.0.0.2:80", "--", "true"],
    ], { environment: cluster.variables });
    await eventually({
      what: "two who want to lead",
      look: async () => (await lockPlaces(store, "post")).length === 2 || null,
    });
    assert.ok(second.isRunning);
    leader.signal("SIGTERM");
    assert.equal((await second.ended).code, 0);
    assertExit(await cluster.run(["lock", "show", "post"]), 3);
  });
});
