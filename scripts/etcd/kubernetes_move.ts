/**
 * A move of Kubernetes whose controllers go on running: from an etcd to a node by `raft import`,
 * then to a cluster that is restored from a backup, with the API server started anew and without.
 *
 * Usage: npx bun scripts/etcd/kubernetes_move.ts [--programs FOLDER] [--ports PORT,…]
 *
 *   --programs   where etcd and the programs of kubernetes.ts are, if not in PATH
 *   --ports      six free ones, if not any
 *
 * The exit code is 0 where a new deployment had its pods within 10 s each time. A run takes six
 * minutes.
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
import { endOnSignal } from "../bench/end_on_signal.ts";
import { readOptions } from "../command_line.ts";
import { ControlPlane } from "./control_plane.ts";
import { readNames } from "./written_objects.ts";

const PODS = 3;
const PODS_MS_MAX = 10_000;
/** So many revisions are given out that no move gets past them by its own writes. */
const WRITES = 2_000;
/** Controllers wait twice as long after each watch that fails, until none has for two minutes. */
const CALM_MS = 125_000;

const options = { programs: { type: "string" }, ports: { type: "string" } } as const;
const { programs, ports: given } = readOptions(import.meta.url, options);
if (programs !== undefined) process.env["PATH"] = `${programs}${delimiter}${process.env["PATH"]}`;
const folder = mkdtempSync(join(tmpdir(), "kubernetes-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
endOnSignal();
const ports = given?.split(",").map(Number) ?? await findFreePorts(6);
const [old = "", oldPeers = "", own = "", served = ""] = ports.map((port) => `127.0.0.1:${port}`);
const kubernetes = new ControlPlane({
  folder,
  endpoints: [old],
  ports: ports.slice(4),
  // It would end when it cannot renew its lease, which is a write as well.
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

async function raft(...words: readonly string[]): Promise<void> {
  assertExit(await runRaft([...words, "--endpoints", own]), 0);
}

/** Lets revisions pass, and has the controllers hear of a later one. */
async function goOn(endpoint: string, name: string): Promise<void> {
  const write = async (): Promise<void> => {
    const request = { method: "POST", body: '{"key":"eA==","value":"eA=="}' };
    await (await fetch(`http://${endpoint}/v3/kv/put`, request)).arrayBuffer();
  };
  for (let at = 0; at < WRITES; at += 50) await Promise.all(Array.from({ length: 50 }, write));
  await deploy(name, 60_000);
}

async function deploy(name: string, withinMs = PODS_MS_MAX): Promise<void> {
  await kubernetes.tell("create", "deployment", name, "--image=web", `--replicas=${PODS}`);
  const startMs = performance.now();
  const pods = () => kubernetes.tell("get", "pods", "-l", `app=${name}`, "-o", "name");
  const look = async () => readNames(await pods()).size === PODS || null;
  await eventually({ what: `the pods of "${name}"`, withinMs, look });
  const tookMs = Math.round(performance.now() - startMs);
  assert.ok(tookMs <= withinMs, `The pods of "${name}" took ${tookMs} ms: want ${withinMs}`);
  console.log(`${name}: ${PODS} pods after ${tookMs} ms`);
}

/** Takes a backup, goes on, and puts a cluster of that backup in the place of the node. */
async function restore(
  node: OwnProcess,
  name: string,
  before = async () => {},
): Promise<OwnProcess> {
  await setTimeout(CALM_MS);
  const backup = join(folder, `${name}.snapshot`);
  await raft("snapshot", "save", backup);
  await goOn(served, `lost-by-${name}`);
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
  await goOn(old, "on-etcd");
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
