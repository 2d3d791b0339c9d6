/**
 * Tests the child programs of `raft watch` and `raft lock`. No lock expires here, because the TTL
 * is one hour. For expiry, see tests/cli/commands/lock/held_lock_test.ts.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { lockPlaces } from "../../src/client/recipes/lock.ts";
import { eventually } from "./kit/eventually.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, runRaft, startRaft, timeoutVariables } from "./kit/run_raft.ts";
import { describeCluster, type TestCluster } from "./kit/test_cluster.ts";

/** A long-running script that starts a child in a separate process group. */
const WORK = "timeout 600 sleep 600 & echo at work; sleep 600";

/** The exit code of a command that lost its lock or lease. */
const LOST_EXIT = 123;

function lockLine(cluster: TestCluster, ...args: readonly string[]): string[] {
  return ["lock", "--ttl", "1h", "--endpoints", cluster.endpoints[0]!, ...args];
}

/** Runs a script under a lock. `ended` resolves only after all its descendants have exited. */
async function worker(cluster: TestCluster, name: string, work: string): Promise<OwnProcess> {
  const holder = startRaft(lockLine(cluster, name, "--", "sh", "-c", work));
  await eventually({ what: "somebody at work", look: () => holder.output.stdout[0] ?? null });
  return holder;
}

describeCluster({ name: "programs", nodeCount: 1 }, (clusterIt) => {
  clusterIt("`raft watch` runs the child program once for each change", async (cluster) => {
    const { store } = await cluster.client();
    const { revision } = await store.put("color", "red");
    await store.put("color", "blue");
    const script = 'read line; echo "$RAFT_WATCH_OP $RAFT_WATCH_VALUE $line"';
    const args = ["watch", "color", "--from", `${revision}`, "--count", "2"];
    const endpoints = ["--endpoints", cluster.endpoints.join(",")];
    const ran = await runRaft([...args, ...endpoints, "--", "sh", "-c", script], {
      environment: timeoutVariables,
    });
    assertExit(ran, 0);
    assert.match(ran.stdout, /^put red \{.*"value":"red".*\}\nput blue \{.*\}\n$/);
  });

  clusterIt("`raft lock` shares stdio and the exit code with its child", async (cluster) => {
    const script = 'cat; echo "$RAFT_LOCK_NAME"; exit 7';
    const ran = await runRaft(lockLine(cluster, "streams", "--", "sh", "-c", script), {
      input: "hello\n",
    });
    assertExit(ran, 7);
    assert.equal(ran.stdout, "hello\nstreams\n");
  });

  clusterIt(
    "the child program inherits no Bun engine settings in its environment, even if the lock is named `start`",
    async (cluster) => {
      const ran = await runRaft(lockLine(cluster, "start", "--", "env"));
      assertExit(ran, 0);
      assert.match(ran.stdout, /^RAFT_LOCK_NAME=start$/m);
      assert.doesNotMatch(ran.stdout, /^(BUN_JSC|MIMALLOC)_/m);
    },
  );

  clusterIt(
    "are killed with their children if the lock is broken, even if they trap signals",
    async (cluster) => {
      const holder = await worker(cluster, "broken", `trap "" INT TERM HUP; ${WORK}`);
      assertExit(await cluster.run(["lock", "break", "broken", "--confirm", "broken"]), 0);
      assert.deepEqual(await holder.ended, { code: LOST_EXIT, signal: null });
    },
  );

  clusterIt(
    "are killed with their children if the lock holder is killed",
    async (cluster) => {
      const holder = await worker(cluster, "killed", WORK);
      holder.signal("SIGKILL");
      assert.deepEqual(await holder.ended, { code: null, signal: "SIGKILL" });
    },
  );

  clusterIt("`raft lock` without a child holds the lock until stdin closes", async (cluster) => {
    const holder = startRaft(lockLine(cluster, "pipe"));
    await eventually({ what: "the lock", look: () => holder.output.stdout[0] ?? null });
    // Closing the pipe releases the lock.
    holder.endInput();
    assert.equal((await holder.ended).code, 0);
    assert.deepEqual(await lockPlaces((await cluster.client()).store, "pipe"), []);
  });

  clusterIt("`raft lock` also waits for its child's background processes", async (cluster) => {
    const end = join(cluster.folder, "end");
    assert.equal(spawnSync("mkfifo", [end]).status, 0);
    const args = ["left", "--", "sh", "-c", 'cat "$0" & exit 3', end];
    const holder = startRaft(lockLine(cluster, ...args));
    await eventually({ what: "word of that", look: () => holder.output.stderr[0] ?? null });
    assert.equal((await lockPlaces((await cluster.client()).store, "left")).length, 1);
    await writeFile(end, "");
    assert.equal((await holder.ended).code, 3);
  });
});
