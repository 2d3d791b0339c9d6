import { Buffer } from "node:buffer";
import type { LoadDocument } from "../../src/cli/commands/bench/load_generator.ts";
import { elapse } from "../../tests/e2e/kit/eventually.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { cleanEnvironment } from "../../tests/e2e/kit/run_raft.ts";
import type { Cluster } from "./cluster.ts";
import type { LoadPlan } from "./load_plan.ts";
import { machineBusySeconds, memoryMebibytes, processorSeconds } from "./processes.ts";
import { checkWarmUp } from "./warm_up.ts";

const SAMPLE_PAUSE_MS = 100;
const OPERATIONS_PER_FIGURE = 100_000;

/** The results of a load, with its CPU and memory cost. */
export interface LoadResult extends LoadDocument {
  /** CPU seconds of all nodes together, per 100,000 operations. */
  readonly serverSecondsPer100k: number;
  /** CPU seconds of the load generator per 100,000 operations. */
  readonly clientSecondsPer100k: number;
  /** Each share is CPU use as a fraction of one core. */
  readonly clientShare: number;
  /** In the order of `cluster.nodes`. */
  readonly nodeShares: readonly number[];
  readonly busiestShare: number;
  /** CPU use of all other processes. If it is high, only ratios are reliable. */
  readonly othersShare: number;
  /** The highest peak resident memory of any node. */
  readonly mostMebibytes: number;
}

/** Cumulative CPU seconds at one moment. */
interface Sample {
  readonly atMs: number;
  readonly client: number;
  readonly nodes: readonly number[];
  readonly machine: number;
}

/** Returns null if the load generator or a node exits while it is sampled. */
function takeSample(cluster: Cluster, clientPid: number): Sample | null {
  const client = processorSeconds(clientPid);
  const nodes = cluster.nodes.map(({ pid, isRunning }) => isRunning ? processorSeconds(pid) : 0);
  if (client === null || nodes.includes(null)) return null;
  return {
    atMs: performance.now(),
    client,
    nodes: nodes as number[],
    machine: machineBusySeconds(),
  };
}

/** Returns the first sample after the warm-up and the last one before the client exits. */
async function sample(
  cluster: Cluster,
  { client, warmUpMs }: { readonly client: OwnProcess; readonly warmUpMs: number },
): Promise<[Sample, Sample]> {
  const startedMs = performance.now();
  let first: Sample | null = null;
  let last: Sample | null = null;
  while (client.isRunning) {
    const isMeasuring = client.output.stderr.length > 0;
    const now = isMeasuring ? takeSample(cluster, client.pid) : null;
    if (now !== null && first === null) {
      checkWarmUp({ warmUpMs, startedMs, measuringMs: now.atMs });
    }
    if (now !== null) {
      first ??= now;
      last = now;
    }
    await elapse(SAMPLE_PAUSE_MS);
  }
  if (first === null || last === null || first === last) {
    const stderr = Buffer.concat(client.output.stderr).toString();
    throw new Error(`The load generator ended before it measured: ${stderr}`);
  }
  return [first, last];
}

function round(value: number): number {
  return Math.round(value * 1000) / 1000;
}

export async function runLoad(cluster: Cluster, plan: LoadPlan): Promise<LoadResult> {
  const command = cluster.loadCommand(plan);
  const environment = { ...cleanEnvironment(), ...cluster.clientVariables };
  const client = new OwnProcess({ command, environment });
  const [first, last] = await sample(cluster, { client, warmUpMs: plan.warmUpMs });
  const { code } = await client.ended;
  const stderr = Buffer.concat(client.output.stderr).toString();
  if (code !== 0) throw new Error(`${command.join(" ")} ended with ${code}: ${stderr}`);
  const document: LoadDocument = JSON.parse(Buffer.concat(client.output.stdout).toString());
  const seconds = (last.atMs - first.atMs) / 1000;
  const share = (from: number, to: number): number => (to - from) / seconds;
  const nodes = last.nodes.map((used, position) => share(first.nodes[position]!, used));
  const nodesShare = nodes.reduce((sum, node) => sum + node, 0);
  const clientShare = share(first.client, last.client);
  const per100k = (used: number): number =>
    round((used / Math.max(1, document.opsPerSecond)) * OPERATIONS_PER_FIGURE);
  return {
    ...document,
    serverSecondsPer100k: per100k(nodesShare),
    clientSecondsPer100k: per100k(clientShare),
    clientShare: round(clientShare),
    nodeShares: nodes.map(round),
    busiestShare: round(Math.max(...nodes)),
    othersShare: round(share(first.machine, last.machine) - nodesShare - clientShare),
    mostMebibytes: Math.max(
      ...cluster.nodes.filter(({ isRunning }) => isRunning)
        .map(({ pid }) => memoryMebibytes(pid).most),
    ),
  };
}
