/**
 * Runs Kubernetes with three of our nodes as its store. The script creates and scales a deployment,
 * and then kills the Raft leader while it writes objects.
 *
 * Usage: npx bun scripts/etcd/kubernetes.ts [--programs FOLDER] [--endpoints HOST:PORT,…]
 *
 *   --programs   folder of kube-apiserver, kube-controller-manager and kubectl, if not in PATH
 *   --endpoints  use running servers instead, such as etcd for comparison; none is killed
 *
 * Needs Kubernetes 1.34, as in the conda-forge packages kubernetes-server and kubernetes-client.
 * Everything runs on loopback, in a temporary folder. Exits with code 0 if no object was lost and
 * the watch reported every object.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";
import { type EtcdNode, killLeader, startEtcdNodes } from "../../tests/e2e/kit/etcd_nodes.ts";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import type { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { readOptions } from "../command_line.ts";
import { ControlPlane } from "./control_plane.ts";
import { readNames, violationsOf } from "./written_objects.ts";

const OBJECTS = 400;
const OBJECT_BYTES = 10_000;
const PODS = 3;

const options = { programs: { type: "string" }, endpoints: { type: "string" } } as const;
const { programs, endpoints: given } = readOptions(import.meta.url, options);
if (programs !== undefined) {
  process.env["PATH"] = `${programs}${delimiter}${process.env["PATH"]}`;
}
const folder = mkdtempSync(join(tmpdir(), "kubernetes-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
exitOnSignal();
const startMs = performance.now();

function log(line: string): void {
  console.log(`${((performance.now() - startMs) / 1000).toFixed(1).padStart(6)} s  ${line}`);
}

/** The object names that a running `kubectl` has printed so far. */
function namesOf({ output }: OwnProcess): ReadonlySet<string> {
  return readNames(new TextDecoder().decode(Buffer.concat(output.stdout)));
}

/** Waits until a running `kubectl` has printed more than `count` names. */
async function exceeds(command: OwnProcess, count: number): Promise<void> {
  const look = () => namesOf(command).size > count || null;
  await eventually({ what: `kubectl to list more than ${count} objects`, look });
}

/** Checks that pods follow a deployment as it is created, scaled and deleted. */
async function deploy(kubernetes: ControlPlane): Promise<void> {
  await kubernetes.kubectl("create", "deployment", "web", "--image=web", `--replicas=${PODS}`);
  const hasPods = async (count: number): Promise<void> => {
    await eventually({
      what: `${count} pods`,
      look: async () =>
        readNames(await kubernetes.kubectl("get", "pods", "-o", "name")).size === count || null,
    });
    log(`the deployment has ${count} pods`);
  };
  await hasPods(PODS);
  await kubernetes.kubectl("scale", "deployment", "web", `--replicas=${PODS + 1}`);
  await hasPods(PODS + 1);
  await kubernetes.kubectl("delete", "deployment", "web", "--cascade=foreground");
  await hasPods(0);
}

/** Writes objects under a watch, and kills the leader during the writes. */
async function write(kubernetes: ControlPlane, nodes: readonly EtcdNode[]): Promise<void> {
  const items = Array.from({ length: OBJECTS }, (_, index) => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: `object-${index}` },
    data: { value: "x".repeat(OBJECT_BYTES) },
  }));
  const path = join(folder, "objects.json");
  writeFileSync(path, JSON.stringify({ apiVersion: "v1", kind: "List", items }));

  const watch = kubernetes.run("get", "configmaps", "--watch", "-o", "name");
  const isWatched = async (name: string): Promise<void> => {
    await kubernetes.kubectl("create", "configmap", name);
    const look = () => namesOf(watch).has(`configmap/${name}`) || null;
    await eventually({ what: `a watch to report "${name}"`, look });
  };
  await isWatched("first");
  const writer = kubernetes.run("create", "-f", path);
  await exceeds(writer, OBJECTS / 4);
  if (nodes.length > 0) {
    const killed = await killLeader(nodes);
    log(`the leader at ${killed} was killed`);
    const killedMs = performance.now();
    // Wait for two more objects, because one response may already have been in flight.
    await exceeds(writer, namesOf(writer).size + 1);
    log(`writes resumed after ${Math.round(performance.now() - killedMs)} ms`);
  }
  await writer.ended;

  await isWatched("last");

  const acknowledged = namesOf(writer);
  const pages = await kubernetes.kubectl("get", "configmaps", "--chunk-size=100", "-o", "name");
  const written = { acknowledged, listed: readNames(pages), watched: namesOf(watch) };
  await watch.kill();
  assert.deepEqual(violationsOf(written), []);
  log(
    `${acknowledged.size} of ${OBJECTS} objects were acknowledged: none is lost, all were watched`,
  );
}

const nodes = given === undefined ? await startEtcdNodes(folder, await findFreePorts(3)) : [];
const kubernetes = new ControlPlane({
  folder,
  endpoints: given?.split(",") ?? nodes.map(({ endpoint }) => endpoint),
  ports: await findFreePorts(2),
});
try {
  await kubernetes.start();
  log("the API server is ready");
  await deploy(kubernetes);
  await write(kubernetes, nodes);
} finally {
  for (const line of kubernetes.errors) console.log(line);
  await kubernetes.stop();
}
process.exit(0);
