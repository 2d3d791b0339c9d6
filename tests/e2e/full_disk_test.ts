/** Tests disks that are full, out of inodes or read-only. */
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { RaftError } from "../../mod.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit, errorOf, runRaft } from "./kit/run_raft.ts";
import { mountSkip, SmallDisk } from "./kit/small_disk.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";
import { Workbench } from "./kit/workbench.ts";

const SEGMENT_BYTES = 2 ** 20;
/** Sixteen values fill one segment. */
const VALUE = "v".repeat(64 * 1024);
const FLAGS = ["--segment-bytes", `${SEGMENT_BYTES / 2 ** 20}MiB`];
/** More puts than all reserved disk space can hold. */
const PUTS_MAX = 400;

interface Load {
  readonly acknowledged: string[];
  refusal: RaftError | null;
}

/** Puts values until one is refused or `count` are written. */
async function load(cluster: TestCluster, prefix: string, count = PUTS_MAX): Promise<Load> {
  const { store } = await cluster.client();
  const result: Load = { acknowledged: [], refusal: null };
  for (let i = 0; i < count && result.refusal === null; i += 1) {
    const key = `${prefix}-${i}`;
    try {
      await store.put(key, VALUE);
      result.acknowledged.push(key);
    } catch (error) {
      assert.ok(error instanceof RaftError, String(error));
      result.refusal = error;
    }
  }
  return result;
}

async function assertHeld(cluster: TestCluster, keys: readonly string[]): Promise<void> {
  const { items } = await cluster.document(["ls", "--limit", "1000"]);
  const held = new Set(items.map(({ key }: { key: string }) => key));
  assert.deepEqual(keys.filter((key) => !held.has(key)), [], "lost acknowledged writes");
}

/** Grows the segments to full size, then waits until each node has preallocated the next one. */
async function warmUp(cluster: TestCluster): Promise<void> {
  const { refusal } = await load(cluster, "first", 16);
  assert.equal(refusal, null);
  const isPrepared = (dataPath: string): boolean => {
    const spares = readdirSync(join(dataPath, "spare"));
    return spares.some((name) => statSync(join(dataPath, "spare", name)).size === SEGMENT_BYTES);
  };
  await eventually({
    what: "each node to prepare its next segment",
    look: async () => cluster.nodes.every(({ dataPath }) => isPrepared(dataPath)) || null,
  });
}

/** Defines a test on a running cluster in which each node has its own small disk. */
function itOnDisks(
  name: string,
  body: (cluster: TestCluster, disks: ReadonlyMap<number, SmallDisk>) => Promise<void>,
): void {
  if (mountSkip !== false) {
    it(name, { skip: mountSkip }, () => {});
    return;
  }
  itWithCluster({ name, flags: FLAGS }, async (cluster) => {
    const disks = new Map<number, SmallDisk>();
    try {
      for (const { id, dataPath } of cluster.nodes) {
        disks.set(id, SmallDisk.mount(dataPath, { mebibytes: 48 }));
      }
      await cluster.start();
      await warmUp(cluster);
      await body(cluster, disks);
    } finally {
      for (const node of cluster.nodes) if (node.isRunning) await node.kill();
      for (const disk of disks.values()) disk.unmount();
    }
  });
}

describe("a full disk", () => {
  itOnDisks("on the leader moves leadership and fails no write", async (cluster, disks) => {
    const leader = await cluster.leader();
    disks.get(leader.id)!.fill();
    // These writes make the leader need two more segments.
    const { acknowledged, refusal } = await load(cluster, "leader", 60);
    assert.equal(refusal, null, "a voter with space takes over");
    assert.notEqual((await cluster.leader()).id, leader.id);
    assert.match(leader.log, /No space left for the log.*No space|no space left/);

    const health = await cluster.run(["health"]);
    assertExit(health, 4);
    assert.match(health.stdout, new RegExp(`node ${leader.id}: no room for more of the log`));
    const status = await cluster.status();
    const { matchIndex } = status.members[leader.id - 1];
    assert.ok(matchIndex < status.commitIndex, "it lags and acknowledges nothing");

    disks.get(leader.id)!.free();
    await cluster.caughtUp();
    await assertHeld(cluster, acknowledged);
    assertExit(await cluster.run(["wait", "healthy"]), 0);
    assert.ok(cluster.nodes.every((node) => node.isRunning));
  });

  itOnDisks("on every node refuses writes but serves reads", async (cluster, disks) => {
    // A node restricts writes as soon as it has measured its full disk, which can be at once.
    const before = await load(cluster, "before", 11);
    assert.equal(before.refusal, null);
    for (const disk of disks.values()) disk.fill();
    const { acknowledged: after, refusal } = await load(cluster, "all");
    const acknowledged = [...before.acknowledged, ...after];
    assert.equal(refusal?.code, "refused");
    assert.equal(refusal?.applied, "no");

    const put = await cluster.run(["put", "key", "value", "-o", "json"]);
    assertExit(put, 10);
    const { code, applied, message, why, fix } = errorOf(put);
    assert.deepEqual([code, applied], ["refused", "no"]);
    assert.match(message, /no space|have space/);
    // The full log refuses first. Shortly afterwards, the restriction of writes refuses instead.
    const advisesSpace = (line: string) => /free space|remove other files/.test(line);
    assert.ok(why.length > 0 && fix.some(advisesSpace), put.stderr);
    const read = await cluster.run(["get", acknowledged[0]!]);
    assert.equal(read.stdout, VALUE, "reads still work");
    assert.equal((await cluster.run(["get", "key"])).exit, 3, "it was not applied");
    assertExit(await cluster.run(["health"]), 4);
    const trigger = await cluster.run(["snapshot", "trigger", "-o", "json"]);
    assertExit(trigger, 10);
    const refused = errorOf(trigger);
    assert.match(refused.message, /node \d is out of disk space/);
    assert.match(refused.why.join(), /ENOSPC/);
    assert.match(refused.fix.join(), /free space on the disk of node \d/);
    // With --rate, the first put is counted however late its response arrives.
    const measured = await cluster.run(["bench", "put", "--rate", "1", "--for", "1s"]);
    assertExit(measured, 10);
    assert.ok(cluster.nodes.every((node) => node.isRunning), "no node exits");

    for (const disk of disks.values()) disk.free();
    await eventually({
      what: "the cluster to take writes again",
      look: async () => (await cluster.run(["put", "key", "value"])).exit === 0 || null,
    });
    await cluster.caughtUp();
    await assertHeld(cluster, [...acknowledged, "key"]);
    assertExit(await cluster.run(["wait", "healthy"]), 0);
  });
});

describe("a disk without inodes", () => {
  const options = {
    name: "is reported as out of inodes, not as out of space",
    nodeCount: 1,
    flags: FLAGS,
    skip: mountSkip,
  };
  itWithCluster(options, async (cluster) => {
    const node = cluster.node(1);
    const disk = SmallDisk.mount(node.dataPath, { mebibytes: 16 });
    try {
      await cluster.start();
      await warmUp(cluster);
      disk.takeInodes();
      assert.notEqual((await load(cluster, "key")).refusal, null);
      for (const words of [["put", "key", "value"], ["status"], ["snapshot", "trigger"]]) {
        const { stdout, stderr } = await cluster.run(words);
        assert.match(stdout + stderr, /no inodes are left/);
        assert.doesNotMatch(stdout + stderr, /are free|free (?:room|(?:disk )?space)/);
      }
      disk.free();
      const look = async () => (await load(cluster, "later", 1)).refusal === null || null;
      await eventually({ what: "the node to take writes again", look });
    } finally {
      if (node.isRunning) await node.kill();
      disk.unmount();
    }
  });
});

describe("raft start on an unwritable disk", () => {
  const skip = mountSkip;
  const start = (path: string) =>
    runRaft([
      ...["start", "--id", "1", "--data", join(path, "data"), "--listen", "127.0.0.1:0"],
      ...["--bootstrap", "-o", "json", "--log-level", "error"],
    ]);

  it("reports a full disk and how to fix it", { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    const bench = new Workbench();
    const disk = SmallDisk.mount(join(bench.folder, "disk"), { mebibytes: 1 });
    try {
      const answer = await start(join(bench.folder, "disk"));
      assertExit(answer, 10);
      assert.match(errorOf(answer).message, /disk\/data\/.*no space left on the device/);
      assert.match(errorOf(answer).fix[0], /free space on that disk/);
    } finally {
      disk.unmount();
      await bench.dispose();
    }
  });

  it("reports a read-only disk and a fix", { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    const bench = new Workbench();
    const disk = SmallDisk.mount(join(bench.folder, "disk"), { mebibytes: 8 });
    try {
      disk.makeReadOnly();
      const answer = await start(join(bench.folder, "disk"));
      assertExit(answer, 8);
      assert.match(errorOf(answer).message, /disk\/data".*read-only file system/);
      assert.match(errorOf(answer).fix[0], /remount the file system read-write/);
    } finally {
      disk.unmount();
      await bench.dispose();
    }
  });
});
