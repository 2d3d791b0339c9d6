/**
 * Measures the wall time of `raft get` and `etcdctl get` as processes, each against one local node.
 * The two commands alternate, so that a change in the machine's load affects both.
 *
 * Usage: npm run build && bun scripts/bench/measure_command.ts [--pairs 100] [--older BINARY]
 *
 *   --older  also measures the command and a node of another binary
 *
 * Needs `etcd` and `etcdctl` on the PATH.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { etcdSystem } from "./against/etcd_system.ts";
import { raftSystem } from "./against/raft_system.ts";
import type { Cluster, System } from "./cluster.ts";
import { exitOnSignal } from "./exit_on_signal.ts";
import { median } from "./figures.ts";
import { describeMachine } from "./machine.ts";
import { binaryPath } from "./repository.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  pairs: { type: "string", default: "100" },
  older: { type: "string" },
});
const pairs = readWholeNumber(values, "pairs");

const folder = mkdtempSync(join(tmpdir(), "raft-measure-command-"));
const clusters: Cluster[] = [];

/** Returns the wall time in milliseconds. */
function run(program: string, args: readonly string[]): number {
  const startMs = performance.now();
  const { status, stderr, error } = spawnSync(program, args, { encoding: "utf8" });
  const elapsedMs = performance.now() - startMs;
  assert(status === 0, `${program} failed: ${error?.message ?? stderr}`);
  return elapsedMs;
}

/** Starts a node and writes a key. Returns a function that times one get with `program`. */
async function prepare(system: System, program: string): Promise<() => number> {
  const missing = system.missing();
  assert(missing === null, missing ?? "");
  const cluster = await system.create({
    folder: join(folder, system.name),
    heartbeatMs: 100,
    electionTimeoutMs: 1_000,
    compaction: true,
    nodeCount: 1,
  });
  clusters.push(cluster);
  const { address } = await cluster.start();
  run(program, ["--endpoints", address, "put", "key", "value"]);
  return () => run(program, ["--endpoints", address, "get", "key"]);
}

exitOnSignal();
try {
  const raftGet = await prepare(raftSystem("raft"), binaryPath);
  const etcdGet = await prepare(etcdSystem, "etcdctl");
  const gets = new Map([["raft get", raftGet]]);
  if (values.older !== undefined) {
    const older = resolve(values.older);
    gets.set("older raft get", await prepare(raftSystem("older", [older]), older));
  }
  const times = Array.from({ length: pairs }, () => ({
    raft: Array.from(gets.values(), (get) => get()),
    etcd: etcdGet(),
  }));
  console.log(JSON.stringify(describeMachine()));
  console.log(spawnSync("etcdctl", ["version"], { encoding: "utf8" }).stdout.split("\n")[0]);
  console.log(`etcdctl get: ${median(times.map(({ etcd }) => etcd)).toFixed(1)} ms`);
  for (const [at, name] of [...gets.keys()].entries()) {
    const medianMs = median(times.map(({ raft }) => raft[at]!));
    const ratio = median(times.map(({ raft, etcd }) => raft[at]! / etcd));
    console.log(`${name}: ${medianMs.toFixed(1)} ms, median ratio ${ratio.toFixed(2)}`);
  }
} finally {
  await Promise.all(clusters.map((cluster) => cluster.dispose()));
  rmSync(folder, { recursive: true, force: true });
}
