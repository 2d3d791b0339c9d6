/**
 * Release check: performs a rolling upgrade from the previous release, rolls back, and upgrades
 * again, while the old and the new client both write.
 *
 * Usage: bun scripts/cluster/upgrade.ts --older BINARY [--held] [--past restored|recovered]
 *          [--pause DURATION]
 *
 *   --held     starts from a cluster that the older binary holds in an earlier format
 *   --past     starts from a cluster that the older binary has restored from a backup, or has
 *              recovered from one node
 *   --pause    makes each writer wait between writes, for a slow machine
 *
 * Old clients run throughout: a write load, a lease, a lock, a watch and etcdctl. Nodes stop
 * without draining, so that requests see leader changes.
 *
 * Exits with code 0 if no request failed, no acknowledged write was lost or applied twice,
 * --hold-format kept the old format, and old nodes are rejected after the upgrade while old clients
 * still work. The new binary is dist/raft; see tests/e2e/kit/run_raft.ts to use another one.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import { KeyWriter } from "../../tests/e2e/kit/key_writer.ts";
import type { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import {
  assertExit,
  documentOf,
  raftCommand,
  runRaft,
  type RunResult,
  startRaft,
} from "../../tests/e2e/kit/run_raft.ts";
import { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";
import type { TestNode } from "../../tests/e2e/kit/test_node.ts";
import { FORMAT_MAX } from "../../src/base/types.ts";
import type { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { readDuration, readOptions, refuse } from "../command_line.ts";

const options = readOptions(import.meta.url, {
  "older": { type: "string" },
  "held": { type: "boolean" },
  "past": { type: "string" },
  "pause": { type: "string", default: "0ms" },
});
const { older: binary, past } = options;
const pauseMs = readDuration(options, "pause");
assert(binary !== undefined, "--older is missing: the path of an older raft");
if (past !== undefined && past !== "restored" && past !== "recovered") {
  refuse(`--past: expected restored or recovered, not "${past}"`);
}
const older = [resolve(binary)];

/** Concurrent writes of the new client. */
const WRITES = 8;
/** Prefix of the keys that the older client watches, and writes at each step. */
const USES = "open/use/";
/** Writes per second of the older client. */
const OLDER_RATE = Math.min(100, Math.ceil(1000 / pauseMs));

const cluster = await TestCluster.create();
const endpoints = ["--endpoints", cluster.endpoints.join(",")];
const acknowledged = `${cluster.folder}/acknowledged.txt`;

/** Runs a command of the older client, with a long timeout, and asserts that it succeeds. */
async function runOlder(args: readonly string[]): Promise<RunResult> {
  const allArgs = [...args, ...endpoints, "--timeout", "60s"];
  const answer = await runRaft(allArgs, { command: older });
  assertExit(answer, 0);
  return answer;
}

/** Starts a write load with the older client. Returns a function that stops it. */
function startOlderLoad(): () => Promise<void> {
  let isStopping = false;
  const load = (async () => {
    while (!isStopping) {
      const args = ["bench", "put", "--for", "2s", "--rate", String(OLDER_RATE)];
      await runOlder([...args, "--acknowledged", acknowledged]);
    }
  })();
  // Prevent an unhandled rejection. The caller awaits the promise at the end.
  load.catch(() => {});
  return () => {
    isStopping = true;
    return load;
  };
}

/** Starts increments with the new client. Returns a function that stops and verifies them. */
function startIncrements(store: KeyValueClient): () => Promise<void> {
  let isStopping = false;
  const counts = Promise.all(Array.from({ length: WRITES }, async (_, at) => {
    let count = 0;
    while (!isStopping) {
      const { value } = await store.increment(`counter/${at}`, { timeoutMs: 60_000 });
      assert.equal(value, count += 1, "an increment was lost or applied twice");
      if (pauseMs > 0) await setTimeout(pauseMs);
    }
    return count;
  }));
  counts.catch(() => {});
  return async () => {
    isStopping = true;
    const total = (await counts).reduce((sum, count) => sum + count);
    console.log(`${total} increments were each applied once`);
  };
}

/** The clients of the older version that keep running during the upgrade. */
class OpenPrograms {
  readonly #lease: string;
  readonly #etcd: readonly string[];
  readonly #locks: OwnProcess[] = [];
  readonly #watches: OwnProcess[] = [];
  #uses = 0;

  private constructor(lease: string, etcd: readonly string[]) {
    this.#lease = lease;
    this.#etcd = etcd;
  }

  static async open(etcd: readonly string[]): Promise<OpenPrograms> {
    const { id } = documentOf(await runOlder(["lease", "grant", "2m", "-o", "json"]));
    const programs = new OpenPrograms(String(id), etcd);
    await runOlder(["put", "open/lease", "kept", "--lease", programs.#lease]);
    const start = (args: readonly string[]) =>
      startRaft([...args, ...endpoints], { command: older });
    programs.#locks.push(start(["lock", "upgrade"]));
    programs.#watches.push(start(["watch", "--prefix", USES]));
    const etcdWatch = ["--endpoints", etcd.join(","), "watch", "--prefix", USES];
    programs.#watches.push(startRaft(etcdWatch, { command: ["etcdctl"] }));
    await eventually({
      what: "the watches to begin",
      look: async () => {
        await runOlder(["put", `${USES}first`, "again"]);
        return programs.#watches.every((watch) => textOf(watch).includes("first")) || null;
      },
    });
    return programs;
  }

  /** Exercises each client once. */
  async use(): Promise<void> {
    const [key, value] = [`${USES}${this.#uses}`, String(this.#uses)];
    await runOlder(["put", key, value]);
    assert.equal((await runOlder(["get", key])).stdout.trim(), value);
    await runOlder(["lease", "keep", this.#lease]);
    assert.equal((await runOlder(["get", "open/lease"])).stdout.trim(), "kept");
    const args = ["--endpoints", this.#etcd.join(","), "--command-timeout", "60s", "get", key];
    assertExit(await runRaft(args, { command: ["etcdctl"] }), 0);
    // Retry the writes of the first step and the previous step, which other releases have applied.
    for (const use of new Set([0, Math.max(0, this.#uses - 1), this.#uses])) {
      await runOlder(["incr", "open/count", "--request-id", `count-${use}`]);
      await runOlder(["put", `open/empty/${use}`, "", "--request-id", `empty-${use}`]);
    }
    this.#uses += 1;
    assert.equal((await runOlder(["get", "open/count"])).stdout.trim(), String(this.#uses));
  }

  /** Checks that no client exited and that each watch saw every write, then stops the clients. */
  async close(): Promise<void> {
    const programs = [...this.#locks, ...this.#watches];
    for (const program of programs) {
      assert(program.isRunning, `ended early: ${textOf(program)}`);
    }
    const all = Array.from({ length: this.#uses }, (_, use) => `${USES}${use}`);
    for (const watch of this.#watches) {
      const seen = () => textOf(watch).match(/open\/use\/\d+/g) ?? [];
      await eventually({ what: "the watch", look: () => seen().length >= all.length || null });
      assert.deepEqual(seen(), all);
    }
    for (const program of programs) {
      program.signal("SIGINT");
      await program.ended;
    }
  }
}

function textOf({ output: { stdout, stderr } }: OwnProcess): string {
  return [...stdout, ...stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
}

type FlagsOf = (node: TestNode) => readonly string[];

/** Restores or recovers the first node with the older binary, and joins the other nodes to it. */
async function rebuildCluster(flagsOf: FlagsOf): Promise<void> {
  const first = cluster.node(1);
  const backup = `${cluster.folder}/backup.snapshot`;
  await runOlder(["put", "past", "kept"]);
  await runOlder(["snapshot", "save", backup]);
  await cluster.caughtUp();
  await Promise.all(cluster.nodes.map((node) => node.kill()));

  const lostNodes = past === "restored" ? cluster.nodes : cluster.others(first);
  for (const { dataPath } of lostNodes) rmSync(dataPath, { recursive: true });
  const rebuild = past === "restored"
    ? ["snapshot", "restore", backup, "--cluster", "e2e"]
    : ["recover", "apply", "--confirm", "e2e"];
  const target = ["--data", first.dataPath, "--id", String(first.id)];
  assertExit(await runRaft([...rebuild, ...target], { command: older }), 0);

  for (const node of cluster.nodes) {
    const join = node === first ? [] : ["--join", first.address];
    await node.startAgain([
      "--listen",
      node.address,
      "--cluster",
      "e2e",
      ...join,
      ...flagsOf(node),
    ]);
  }
  assertExit(await cluster.run(["wait", "healthy", "--voters", "3", "-t", "60s"]), 0);
  console.log(`the older release has ${past} the cluster`);
}

/** Restarts the nodes one at a time with another binary. */
async function roll(
  programs: OpenPrograms,
  command: readonly string[],
  flagsOf: FlagsOf,
): Promise<void> {
  for (const node of cluster.nodes) {
    await node.stop();
    node.command = command;
    await node.start(flagsOf(node));
    assertExit(await cluster.run(["wait", "healthy", "-t", "60s"]), 0);
    await programs.use();
  }
}

async function formatIs(format: number): Promise<void> {
  const look = async () => (await cluster.status()).format === format || null;
  await eventually({ what: `the data to have format ${format}`, look });
  console.log(`the data has format ${format}`);
}

/** Asserts that the older binary can neither open upgraded data nor join the cluster. */
async function assertRefused(node: TestNode): Promise<void> {
  await node.stop();
  const args = ["start", "--id", String(node.id), "--data", node.dataPath];
  const opened = await runRaft(args, { command: older });
  assertExit(opened, 9);
  console.log(opened.stderr.trim());
  await node.start();
  const [port] = await findFreePorts(1);
  const joined = await runRaft([
    ...["start", "--id", "9", "--data", `${cluster.folder}/9`, "--listen", `127.0.0.1:${port}`],
    ...["--cluster", "e2e", "--join", cluster.endpoints.join(",")],
  ], { command: older });
  assertExit(joined, 8);
  console.log(joined.stderr.trim().split("\n").slice(-2).join("\n"));
}

try {
  const olderFormat =
    documentOf(await runRaft(["version", "-o", "json"], { command: older })).format;
  const etcd = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const etcdFlags = ({ id }: TestNode) => ["--etcd", etcd[id - 1]!];
  for (const node of cluster.nodes) node.command = older;
  const firstFlags: FlagsOf = (
    node,
  ) => [...etcdFlags(node), ...options.held ? ["--hold-format"] : []];
  await Promise.all(cluster.nodes.map((node) => node.start(firstFlags(node))));
  await cluster.leader();
  if (past !== undefined) await rebuildCluster(firstFlags);
  const programs = await OpenPrograms.open(etcd);
  console.log(`the older release runs in format ${(await cluster.status()).format}`);
  const stopLoad = startOlderLoad();
  const { store } = await cluster.client();
  const writer = new KeyWriter(store, { prefix: "newer/", count: WRITES, pauseMs });
  const stopIncrements = startIncrements(store);
  console.log("upgrading, with --hold-format");
  await roll(programs, raftCommand, (node) => ["--hold-format", ...etcdFlags(node)]);
  await formatIs(olderFormat);
  console.log("rolling back");
  await roll(programs, older, etcdFlags);
  console.log("upgrading");
  await roll(programs, raftCommand, etcdFlags);
  await formatIs(FORMAT_MAX);
  if (olderFormat < FORMAT_MAX) await assertRefused(cluster.nodes[0]!);
  else {
    console.log("rolling back, because the format has not changed");
    await roll(programs, older, etcdFlags);
  }
  await programs.use();
  await programs.close();
  await Promise.all([writer.stop(), stopLoad(), stopIncrements()]);
  await writer.assertKept(store);
  assert.deepEqual([...writer.refused, ...writer.unknown], [], "writes have failed");
  if (past !== undefined) assert.equal((await runOlder(["get", "past"])).stdout.trim(), "kept");
  assert.match((await runOlder(["export"])).stdout, /open\/count/);
  const verified = await runOlder(["bench", "get", "--verify", acknowledged]);
  console.log(`${writer.acknowledged.size} acknowledged writes exist, and no write failed`);
  console.log(`the older client's writes: ${verified.stdout.trim()}`);
} catch (error) {
  cluster.showLogs();
  throw error;
} finally {
  await cluster.dispose();
}
