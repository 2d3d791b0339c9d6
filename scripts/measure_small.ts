/**
 * Measures the memory and disk needs of nodes on small machines. The nodes (default: 3) run as
 * processes on loopback. Needs Linux and root.
 *
 * Usage: bun scripts/measure_small.ts [--binary BIN] [--only PART,…] [--for DURATION]
 *                                     [--memory MIB] [--rate N] [--nodes N]
 *
 *   memory  limits each node, including its executable, to --memory (192) with cgroup v1; writes
 *           100,000 keys of 200 bytes, then --rate (1000) puts per second for --for (1m); then
 *           kills and restarts one node, a follower if there is one
 *   behind  uses the same limit with a full history; a follower is frozen, and later killed, until
 *           it needs the leader's snapshot, and must then catch up within --for
 *   disk    gives each node its own ext4 loop device; counts bytes and syncs on the busiest one
 *           at 10 and 100 puts per second, and extrapolates them to a day
 *   etcd    repeats the disk measurement with the etcd in PATH, if there is one
 *
 * The script fails on a failed put, an OOM kill, an election, or a follower that does not catch up.
 * --binary (dist/raft) applies to the nodes. The load always comes from dist/raft.
 */
import { Buffer } from "node:buffer";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { detectRuntime, RaftClient } from "../mod.ts";
import type { LoadDocument } from "../src/tools/cli/commands/bench/load_generator.ts";
import {
  ELECTION_TIMEOUT_MS_DEFAULT,
  HEARTBEAT_MS_DEFAULT,
  SEGMENT_BYTES_DEFAULT,
  SNAPSHOT_BYTES_APART_MIN,
  SNAPSHOT_BYTES_LARGE,
  SNAPSHOT_EVERY_DEFAULT,
} from "../src/base/limits.ts";
import { unitBytes } from "../src/core/storage/log/unit.ts";
import { elapse, eventually } from "../tests/e2e/kit/eventually.ts";
import { OwnProcess } from "../tests/e2e/kit/own_process.ts";
import { cleanEnvironment } from "../tests/e2e/kit/run_raft.ts";
import { SmallDisk } from "../tests/e2e/kit/small_disk.ts";
import { etcdSystem } from "./bench/against/etcd_system.ts";
import { raftSystem } from "./bench/against/raft_system.ts";
import type { Cluster, ClusterNode, System } from "./bench/cluster.ts";
import { exitOnSignal } from "./bench/exit_on_signal.ts";
import type { LoadPlan } from "./bench/load_plan.ts";
import { MemoryGroup } from "./bench/memory_group.ts";
import { anonMebibytes, memoryMebibytes } from "./bench/processes.ts";
import { binaryPath } from "./bench/repository.ts";
import { printRow } from "./bench/print_row.ts";
import { readDuration, readOptions, readWholeNumber, refuse } from "./command_line.ts";

const DAY_SECONDS = 86_400;
const WAIT_MS = 600_000;
const POLL_MS = 250;
/** The run is split into this many intervals to show whether memory grows. */
const ROWS = 12;
const MANY_KEYS = { keys: 100_000, valueBytes: 200 };
const FEW_KEYS = { keys: 10_000, valueBytes: 128 };
/** The log bytes of one `FEW_KEYS` put. */
const RECORD_BYTES = 224;
/** Enough puts to fill the history and grow the log segments to full size. */
const AGEING_PUTS = 110_000;
/** The file system flushes remaining data within five seconds. */
const SETTLE_MS = 6_000;

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: binaryPath },
  "only": { type: "string", default: "memory,behind,disk,etcd" },
  "for": { type: "string", default: "1m" },
  "memory": { type: "string", default: "192" },
  "nodes": { type: "string", default: "3" },
  "rate": { type: "string", default: "1000" },
});
const binary = resolve(values.binary);
const forMs = readDuration(values, "for");
const mebibytes = readWholeNumber(values, "memory");
const rate = readWholeNumber(values, "rate");
const nodeCount = readWholeNumber(values, "nodes");

/** Prints counts that should be zero, and fails the script if any is not. */
function printFaults(name: string, ...counts: readonly number[]): void {
  printRow(name, ...counts);
  if (counts.some((count) => count !== 0)) process.exitCode = 1;
}

/** Runs `body` with a cluster that is not started yet, and a client for it. */
async function withCluster(
  system: System,
  body: (cluster: Cluster, client: RaftClient) => Promise<void>,
): Promise<void> {
  const cluster = await system.create({
    folder: mkdtempSync(join(folder, `${system.name}-`)),
    heartbeatMs: HEARTBEAT_MS_DEFAULT,
    electionTimeoutMs: ELECTION_TIMEOUT_MS_DEFAULT,
    compaction: true,
    nodeCount,
  });
  const endpoints = cluster.nodes.map(({ address }) => address);
  const client = new RaftClient(await detectRuntime(), { endpoints, timeoutMs: WAIT_MS });
  try {
    await body(cluster, client);
  } finally {
    client.close();
    await Promise.all(cluster.nodes.map((_, position) => cluster.kill(position)));
    unmountAll();
    await cluster.dispose();
  }
}

/** Runs a put load to completion, even if some puts fail. */
async function put(
  cluster: Cluster,
  plan: Pick<LoadPlan, "keys" | "valueBytes"> & Partial<LoadPlan>,
): Promise<LoadDocument> {
  const endpoint = plan.endpoint ?? (await cluster.leader()).address;
  const command = cluster.loadCommand({
    operation: "put",
    endpoint,
    clients: 8,
    inFlight: 256,
    warmUpMs: 0,
    durationMs: WAIT_MS,
    count: null,
    rate: null,
    skipPreload: false,
    ...plan,
  });
  const load = new OwnProcess({ command, environment: cleanEnvironment() });
  await load.ended;
  const { stdout, stderr } = load.output;
  if (stdout.length === 0) throw new Error(`The load has no result: ${Buffer.concat(stderr)}`);
  return JSON.parse(Buffer.concat(stdout).toString());
}

/** Returns each node's peak RssAnon in MiB until `during` settles. */
async function peakAnon(cluster: Cluster, during: Promise<unknown>): Promise<number[]> {
  const most = cluster.nodes.map(() => 0);
  let isOver = false;
  const end = (): void => void (isOver = true);
  during.then(end, end);
  while (!isOver) {
    cluster.nodes.forEach(({ pid }, at) => most[at] = Math.max(most[at]!, anonMebibytes(pid) || 0));
    await elapse(POLL_MS);
  }
  await during;
  return most;
}

/** Restarts a follower, or the only node, and waits until it has caught up. */
async function restartOne(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  const position = Math.max(0, cluster.nodes.findIndex((node) => node !== leader));
  const node = cluster.nodes[position]!;
  const index = await cluster.appliedIndex(leader) ?? 0;
  await cluster.kill(position);
  cluster.spawn(position);
  const look = async () =>
    !node.isRunning || (await cluster.appliedIndex(node) ?? -1) >= index || null;
  await eventually({ what: "a restart", withinMs: WAIT_MS, look });
}

/** Creates one cgroup per node, and a system that starts each node in its cgroup. */
function confined(part: string): { groups: MemoryGroup[]; system: System } {
  const groups = Array.from({ length: nodeCount }, (_, at) => {
    const id = at + 1;
    // Use an uncached copy, because file pages are charged to the cgroup that reads them first.
    const copy = join(folder, `raft${id}`);
    execFileSync("install", [binary, copy]);
    execFileSync("sync", [copy]);
    execFileSync("dd", [`if=${copy}`, "iflag=nocache", "count=0", "status=none"]);
    return new MemoryGroup(`raft-small-${process.pid}-${part}-${id}`, mebibytes);
  });
  // The arguments are `start --id ID …`, so $3 is the node id.
  const cases = groups.map(({ procsPath }, at) => `${at + 1}) echo $$ > "${procsPath}";;`);
  const enter = `set -e; case $3 in ${cases.join(" ")} esac; exec "$0/raft$3" "$@"`;
  return { groups, system: raftSystem("raft", ["sh", "-c", enter, folder]) };
}

async function memory(): Promise<void> {
  const { groups, system } = confined("memory");
  await withCluster(system, async (cluster, client) => {
    const leader = await cluster.start();
    const { term } = await client.status({ endpoint: leader.address });
    const roles = cluster.nodes.map((node) => node === leader ? "leader" : "follower");
    printRow(`in ${mebibytes} MiB: most RssAnon, MiB`, ...roles);
    try {
      const filled = put(cluster, { ...MANY_KEYS, count: MANY_KEYS.keys, eachKeyOnce: true });
      printRow("while the keys are written", ...await peakAnon(cluster, filled));
      const endpoint = cluster.nodes.map(({ address }) => address).join(",");
      const steady = put(cluster, { ...MANY_KEYS, endpoint, rate, durationMs: forMs });
      for (let row = 1; row <= ROWS; row += 1) {
        const most = await peakAnon(cluster, row === ROWS ? steady : elapse(forMs / ROWS));
        printRow(`up to ${Math.round(row * forMs / ROWS / 1000)} s`, ...most);
      }
      const load = await steady;
      const peaks = cluster.nodes.map(({ pid }) => memoryMebibytes(pid).most);
      printRow("peak with the pages of the program", ...peaks);
      printRow("pages waited for", ...groups.map(({ majorFaults }) => majorFaults));
      printRow(`puts a second, of ${rate}`, load.opsPerSecond);
      const waits = [load.p50Micros, load.p99Micros, load.maxMicros];
      printRow("wait of a put, ms: median, p99, longest", ...waits.map((micros) => micros / 1000));
      printFaults("failed puts", (await filled).errors + load.errors);
      const last = await client.status({ endpoint: (await cluster.leader()).address });
      printFaults("elections", last.term - term);
      printRow("while a node starts again", ...await peakAnon(cluster, restartOne(cluster)));
    } finally {
      printFaults("kills by the kernel", ...groups.map(({ kills }) => kills));
    }
  });
}

/** Returns the seconds until a node has caught up with the leader, or null on timeout. */
async function catchUp(cluster: Cluster, node: ClusterNode): Promise<number | null> {
  const startMs = performance.now();
  const leader = await cluster.leader();
  while (node.isRunning && performance.now() - startMs < forMs) {
    const index = await cluster.appliedIndex(leader) ?? Infinity;
    await elapse(POLL_MS);
    const isThere = (await cluster.appliedIndex(node) ?? 0) >= index;
    if (isThere) return (performance.now() - startMs) / 1000;
  }
  return null;
}

async function behind(): Promise<void> {
  if (nodeCount < 3) return console.log("Stopping a follower requires at least 3 nodes");
  const { groups, system } = confined("behind");
  await withCluster(system, async (cluster, client) => {
    const leader = await cluster.start();
    const position = cluster.nodes.findIndex((node) => node !== leader);
    const node = cluster.nodes[position]!;
    const group = groups[position]!;
    const endpoint = leader.address;
    const all = { ...MANY_KEYS, endpoint, count: MANY_KEYS.keys, eachKeyOnce: true };
    let errors = (await put(cluster, all)).errors + (await put(cluster, all)).errors;
    await client.triggerSnapshot({ endpoint: node.address });
    printRow(`a follower in ${mebibytes} MiB`, "caught up, s", "most RssAnon", "pages waited");
    let missed = 0;
    for (const how of ["frozen", "killed"]) {
      if (how === "frozen") cluster.freeze(position);
      else await cluster.kill(position);
      errors += (await put(cluster, all)).errors;
      await client.triggerSnapshot({ endpoint });
      const steady = put(cluster, { ...MANY_KEYS, endpoint, rate, durationMs: forMs });
      const { majorFaults } = group;
      if (how === "frozen") process.kill(node.pid, "SIGCONT");
      else cluster.spawn(position);
      const seconds = catchUp(cluster, node);
      const most = await peakAnon(cluster, steady);
      printRow(how, await seconds ?? "never", most[position]!, group.majorFaults - majorFaults);
      if (await seconds === null) missed += 1;
      errors += (await steady).errors;
    }
    const log = readFileSync(`${node.dataPath}.log`, "utf8");
    printRow("snapshots that it has installed", log.split("Installed a snapshot").length - 1);
    printFaults("times that it did not catch up", missed);
    printFaults("failed puts", errors);
    printFaults("kills by the kernel", ...groups.map(({ kills }) => kills));
  });
}

type Wear = SmallDisk["counters"];

const mounted: string[] = [];

function unmountAll(): void {
  for (const path of mounted.splice(0)) spawnSync("umount", ["--lazy", path]);
}

/** Returns the bytes and flushes on each disk while `during` runs and shortly after. */
async function wearOf(
  disks: readonly SmallDisk[],
  during: () => Promise<unknown>,
): Promise<Wear[]> {
  const before = disks.map(({ counters }) => counters);
  await during();
  await elapse(SETTLE_MS);
  return disks.map(({ counters }, at) => ({
    writtenBytes: counters.writtenBytes - before[at]!.writtenBytes,
    flushes: counters.flushes - before[at]!.flushes,
  }));
}

/** Lists a subfolder of the data directory in ascending order. */
function namesIn({ dataPath }: ClusterNode, name: string): string[] {
  return readdirSync(join(dataPath, name)).sort((one, other) => one.localeCompare(other));
}

/**
 * Estimates the bytes per put that a short run misses: snapshots, and the zeros that pre-fill log
 * segments. Their syncs are ignored, because there are fewer than one per thousand puts.
 */
async function rareBytes(node: ClusterNode, client: RaftClient): Promise<number> {
  await client.triggerSnapshot({ endpoint: node.address });
  const { size } = statSync(join(node.dataPath, "snapshots", namesIn(node, "snapshots").at(-1)!));
  const apartBytes = size < SNAPSHOT_BYTES_LARGE ? 0 : Math.max(size, SNAPSHOT_BYTES_APART_MIN);
  const share = size / Math.max(SNAPSHOT_EVERY_DEFAULT, apartBytes / RECORD_BYTES);
  const zeros = unitBytes({ recordBytes: RECORD_BYTES, mapBytes: 0 });
  printRow("bytes a put: of zeros, of snapshots", zeros, Math.round(share));
  return zeros + share;
}

async function disk(system: System): Promise<void> {
  const missing = system.missing();
  if (missing !== null) return console.log(missing);
  await withCluster(system, async (cluster, client) => {
    const disks = cluster.nodes.map(({ dataPath }) => {
      mounted.push(dataPath);
      return SmallDisk.mount(dataPath, { mebibytes: 2048, isOrdinary: true });
    });
    const leader = await cluster.start();
    console.log(system.describe());
    let { errors } = await put(cluster, { ...FEW_KEYS, count: AGEING_PUTS });
    const rare = system.isOwn ? await rareBytes(leader, client) : 0;
    const segments = () => cluster.nodes.map((node) => system.isOwn ? namesIn(node, "log") : []);
    await elapse(SETTLE_MS);
    printRow("puts a second", "reached", "bytes a put", "syncs a put", "GB a day", "syncs a day");
    for (const rate of [10, 100]) {
      const before = segments();
      let load!: LoadDocument;
      const wears = await wearOf(disks, async () => {
        // Send one put at a time. After a stall, batched puts would share a sync and look cheaper.
        load = await put(cluster, {
          ...FEW_KEYS,
          clients: 1,
          inFlight: 1,
          rate,
          durationMs: forMs,
        });
      });
      // Subtract the zeros of new segments, because `rare` already includes them.
      const zeros = segments().map((names, at) =>
        SEGMENT_BYTES_DEFAULT * names.filter((name) => !before[at]!.includes(name)).length
      );
      const written = Math.max(...wears.map(({ writtenBytes }, at) => writtenBytes - zeros[at]!));
      const bytes = written / load.operations + rare;
      const flushes = Math.max(...wears.map((wear) => wear.flushes)) / load.operations;
      const puts = rate * DAY_SECONDS;
      const day = [bytes * puts / 1e9, flushes * puts];
      printRow(`${rate}`, load.opsPerSecond, bytes, flushes.toFixed(2), ...day);
      errors += load.errors;
    }
    printFaults("failed puts", errors);
  });
}

const parts: Readonly<Record<string, () => Promise<void>>> = {
  memory,
  behind,
  disk: () => disk(raftSystem("raft", [binary])),
  etcd: () => disk(etcdSystem),
};
const chosen = values.only.split(",").map((name) =>
  parts[name] ?? refuse(`--only: expected some of ${Object.keys(parts).join(", ")}, not "${name}"`)
);
const folder = mkdtempSync(join(tmpdir(), "raft-small-"));
process.on("exit", () => {
  unmountAll();
  rmSync(folder, { recursive: true, force: true });
});
exitOnSignal();
for (const part of chosen) {
  await part();
  console.log();
}
process.exit();
