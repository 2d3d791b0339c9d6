/** Uses strace to make a node's disk fail or hang. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { BLACK_BOX_FILE } from "../../src/core/storage/directory/data_directory.ts";
import { eventually } from "./kit/eventually.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, raftCommand, resultOf, type RunResult, startRaft } from "./kit/run_raft.ts";
import { Strace, straceSkip } from "./kit/strace.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

const CALLS = "fdatasync,fsync";

/** Whether the process has exited or is a zombie. */
function hasEnded(pid: number): boolean {
  const path = `/proc/${pid}/stat`;
  // PID (NAME) STATE …
  return !existsSync(path) || /\) [ZX] /.test(readFileSync(path, "utf8"));
}

/** Runs a node until it exits, with all reads of one file failing. */
function startUnreadable(node: TestNode, file: string): Promise<RunResult> {
  const args = ["start", "--id", String(node.id), "--data", node.dataPath];
  const inject = ["-e", "trace=pread64", "-e", "inject=pread64:error=EIO"];
  const strace = ["strace", "-f", "-qq", "-o", "/dev/null", "-P", join(node.dataPath, file)];
  const command = [...strace, ...inject, "--", ...raftCommand, ...args];
  return resultOf(new OwnProcess({ command: [...command, "--listen", node.address] }), args);
}

describeCluster({ name: "strace: a disk that fails or hangs", skip: straceSkip }, (clusterIt) => {
  for (const role of ["follower", "leader"] as const) {
    clusterIt(
      `stops the ${role} at the first failed sync while the others keep serving`,
      async (cluster) => {
        const leader = await cluster.leader();
        const node = role === "leader" ? leader : cluster.others(leader)[0]!;
        const trace = await Strace.attach(node, { calls: CALLS, inject: "fdatasync:error=EIO" });
        const { store } = await cluster.client();
        assert.equal((await store.increment(role)).value, 1);
        const ending = await node.process.ended;
        await trace.detach();

        assert.deepEqual(ending, { code: 9, signal: null }, node.log);
        // A node that has just started may first rewrite its identity file.
        const file = /error: .*Cannot sync ".*(\.segment|identity\.new)": .*EIO.*exit 9/;
        assert.match(node.log, file);
        assert.match(node.log, /fix: .*disk/);
        // Each file is checked separately, because syncs of several files can be in flight. The
        // flight recorder is exempt: no acknowledgement depends on the result of its syncs.
        const synced = trace.calls.filter(({ name }) => name === "fdatasync")
          .map((call) => call.arguments)
          .filter((file) => !file.endsWith(`/${BLACK_BOX_FILE}>`));
        assert.ok(synced.length > 0);
        const repeated = synced.filter((file, at) => synced.indexOf(file) !== at);
        assert.deepEqual(repeated, [], "A failed sync is never retried: it would seem to succeed");

        await store.put("served", role);
        const applied = await store.getText(role);
        assert.equal(applied, "1", "Applied once, even if the first leader failed");
        await cluster.start();
        await cluster.caughtUp();
      },
    );
  }

  clusterIt("stops a node whose file system becomes read-only", async (cluster) => {
    const node = cluster.others(await cluster.leader())[0]!;
    const calls = "pwrite64,pwritev";
    const trace = await Strace.attach(node, { calls, inject: `${calls}:error=EROFS` });
    await (await cluster.client()).store.put("key", "value");
    assert.deepEqual(await node.process.ended, { code: 8, signal: null }, node.log);
    await trace.detach();
    assert.match(node.log, /error: .*Cannot write ".*\.segment": read-only file system.*exit 8/);
    assert.match(node.log, /fix: .*remount the file system read-write/);

    for (const file of ["identity", "hard_state", "log/00000000000000000001.segment"]) {
      const answer = await startUnreadable(node, file);
      assertExit(answer, 9);
      assert.match(answer.stderr, new RegExp(`error: .*Cannot read ".*/${file}": .*EIO.*exit 9`));
      assert.match(answer.stderr, /fix: .*check the disk/);
      assert.doesNotMatch(answer.stderr, /^ +at /m, "no stack trace is printed");
    }
    await cluster.start();
    await cluster.caughtUp();
  });

  clusterIt("elects a new leader if the leader's disk hangs", async (cluster) => {
    const leader = await cluster.leader();
    const inject = "fdatasync:delay_enter=60000000";
    const trace = await Strace.attach(leader, { calls: CALLS, inject });
    const { store } = await cluster.client();
    assert.equal((await store.increment("hung")).value, 1);
    await cluster.leader(leader);
    assert.ok(leader.isRunning, "it waits for its disk");
    const applied = await store.getText("hung");
    assert.equal(applied, "1", "Applied once, even if the first leader hung");
    leader.signal("SIGKILL");
    await trace.abandon();
    await leader.process.ended;
    await cluster.start();
    await cluster.caughtUp();
  });
});

describeCluster(
  { name: "strace: a hanging disk", nodeCount: 1, skip: straceSkip },
  (clusterIt) => {
    clusterIt("a second SIGTERM stops the node even if a disk sync hangs", async (cluster) => {
      const node = await cluster.leader();
      const inject = "fdatasync:delay_enter=60000000";
      const trace = await Strace.attach(node, { calls: CALLS, inject });
      const put = startRaft(["put", "key", "value", "-o", "json", "-e", node.address]);
      await eventually({
        what: "the entry to be written",
        look: async () => {
          const status = await cluster.status();
          return status.members[0].matchIndex > status.commitIndex || null;
        },
      });
      node.signal("SIGTERM");
      await eventually({
        what: "the stop to begin",
        look: () => /Stopping/.test(node.log) || null,
      });
      node.signal("SIGTERM");
      // The hung thread keeps the dead process in the process table until strace releases it. If
      // the second signal had no effect, the node would exit later with a different code.
      await eventually({
        what: "the node to end",
        look: () => hasEnded(node.process.pid) || null,
      });
      await trace.abandon();
      const ending = await node.process.ended;
      await put.kill();
      assert.deepEqual(ending, { code: 143, signal: null }, node.log);
      await cluster.start();
    });
  },
);
