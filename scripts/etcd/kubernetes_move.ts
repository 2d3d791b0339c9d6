/**
 * Migrates Kubernetes while its controllers keep running: first from etcd to our node with `raft
 * import`, then twice to a restored backup, with and without an API server restart.
 *
 * Usage: npx bun scripts/etcd/kubernetes_move.ts [--programs FOLDER] [--ports PORT,…]
 *
 *   --programs   folder of etcd and the programs that kubernetes.ts needs, if not in PATH
 *   --ports      six free ports (default: chosen automatically)
 *
 * Exits with code 0 if a new deployment gets its pods within 10 s after each migration. A run takes
 * six minutes.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { healthy } from "../../tests/e2e/kit/etcd_nodes.ts";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { assertExit, raftCommand, runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { readOptions } from "../command_line.ts";
import { ControlPlane } from "./control_plane.ts";
import { readNames } from "./written_objects.ts";

const PODS = 3;
const PODS_MS_MAX = 10_000;
/** Enough revisions that the new store cannot overtake the old one just by its own writes. */
const WRITES = 2_000;
/** Controllers double their backoff after each failed watch, and reset it after two minutes. */
const BACKOFF_RESET_MS = 125_000;

const options = { programs: { type: "string" }, ports: { type: "string" } } as const;
const { programs, ports: given } = readOptions(import.meta.url, options);
if (programs !== undefined) process.env["PATH"] = `${programs}${delimiter}${process.env["PATH"]}`;
const folder = mkdtempSync(join(tmpdir(), "kubernetes-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
exitOnSignal();
const ports = given?.split(",").map(Number) ?? await findFreePorts(6);
const [old = "", oldPeers = "", own = "", served = ""] = ports.map((port) => `127.0.0.1:${port}`);
const kubernetes = new ControlPlane({
  folder,
  endpoints: [old],
  ports: ports.slice(4),
  // Otherwise the controller manager exits when it cannot write to renew its lease.
  controllerFlags: ["--leader-elect=false"],
});

async function serve(endpoint: string, command: readonly string[]): Promise<OwnProcess> {
  const server = new OwnProcess({ command, logPath: join(folder, "servers.log") });
  await healthy(endpoint);
  return server;
}

function startNode(name: string, ...flags: readonly string[]): Promise<OwnProcess> {
  return serve(served, [
    ...[...raftCommand, "start", "--id", "1", "--data", join(folder, name), "--listen", own],
    ...["--etcd", served, "--etcd-watch-progress", "5s", "--stop-with-input", ...flags],
  ]);
}

async function raft(...args: readonly string[]): Promise<void> {
  assertExit(await runRaft([...args, "--endpoints", own]), 0);
}

/** Advances the revision, then deploys so that the controllers see the new revision. */
async function advance(endpoint: string, name: string): Promise<void> {
  const write = async (): Promise<void> => {
    const request = { method: "POST", body: '{"key":"eA==","value":"eA=="}' };
    await (await fetch(`http://${endpoint}/v3/kv/put`, request)).arrayBuffer();
  };
  for (let at = 0; at < WRITES; at += 50) await Promise.all(Array.from({ length: 50 }, write));
  await deploy(name, 60_000);
}

async function deploy(name: string, withinMs = PODS_MS_MAX): Promise<void> {
  await kubernetes.kubectl("create", "deployment", name, "--image=web", `--replicas=${PODS}`);
  const startMs = performance.now();
  const pods = () => kubernetes.kubectl("get", "pods", "-l", `app=${name}`, "-o", "name");
  const look = async () => readNames(await pods()).size === PODS || null;
  await eventually({ what: `the pods of "${name}"`, withinMs, look });
  const tookMs = Math.round(performance.now() - startMs);
  assert.ok(tookMs <= withinMs, `The pods of "${name}" took ${tookMs} ms: expected ${withinMs}`);
  console.log(`${name}: ${PODS} pods after ${tookMs} ms`);
}

/** Takes a backup, writes more, and then replaces the node with one restored from the backup. */
async function restore(
  node: OwnProcess,
  name: string,
  before = async () => {},
): Promise<OwnProcess> {
  await setTimeout(BACKOFF_RESET_MS);
  const backup = join(folder, `${name}.snapshot`);
  await raft("snapshot", "save", backup);
  await advance(served, `lost-by-${name}`);
  await before();
  await node.kill();
  await raft("snapshot", "restore", backup, "--data", join(folder, name), "--id", "1");
  return await startNode(name);
}

try {
  const etcd = await serve(old, [
    ...["etcd", "--data-dir", join(folder, "etcd"), `--listen-peer-urls=http://${oldPeers}`],
    ...[`--listen-client-urls=http://${old}`, `--advertise-client-urls=http://${old}`],
  ]);
  await kubernetes.start();
  await advance(old, "on-etcd");
  const first = await startNode("imported", "--bootstrap");
  await kubernetes.stopServer();
  await raft("import", "--from-etcd", old);
  await etcd.kill();
  await kubernetes.startServer([served]);
  await deploy("imported");
  const second = await restore(first, "restored", () => kubernetes.stopServer());
  await kubernetes.startServer([served]);
  await deploy("restored");
  await restore(second, "under-the-server");
  await deploy("under-the-server");
} finally {
  await kubernetes.stop();
}
process.exit(0);
