/** Runs one node for `raft start` until it stops, handles signals and reports readiness. */
import type { NodeOverrides } from "../../../../server/autopilot/autopilot_options.ts";
import { parseAddress } from "../../../../core/config/address.ts";
import { nodeSettings } from "../../../../core/config/start_settings.ts";
import type { HttpPages } from "../../../../server/pages/http_pages.ts";
import { leaveOnStop } from "../../../../server/library/leave_on_stop.ts";
import { Raft } from "../../../../server/library/raft.ts";
import { RemovedError } from "../../../../server/node/cluster/removed_error.ts";
import type { NodeOptions } from "../../../../server/node/options/node_options.ts";
import type { LogtapeLogger } from "../../../../core/observability/logtape_logger.ts";
import { TraceWriter } from "../../../../core/observability/trace_writer.ts";
import { sleep } from "../../../../base/runtime/next_turn.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import { readMembership } from "../../../../core/storage/directory/identity_file.ts";
import type { NodeId } from "../../../../base/types.ts";
import { awaitValidCertificate } from "../../certificate_dates.ts";
import type { CommandContext, GlobalValues } from "../../command.ts";
import {
  commandLineOf,
  dataPathOf,
  hasFixedId,
  listenOf,
  type NodePlan,
  planNode,
  planWithFind,
  type StartValues,
} from "./node_plan.ts";
import { onStopSignals } from "../../terminal.ts";
import { tlsFilesOf } from "../../tls_flags.ts";
import { BUILT_IN, explainMachineFailure, openMachine, saveMachinePath } from "./user_machine.ts";

/** A graceful shutdown is abandoned this long before `--stop-timeout` expires. */
const GIVE_UP_AHEAD_MS = 500;

/** The process is forced to exit this long before `--stop-timeout` expires. */
export const EXIT_AHEAD_MS = 300;

/** A text log is read by a person, so suggested next commands are printed with it. */
export function isTextLog(context: CommandContext, { logFormat }: StartValues): boolean {
  if (logFormat === "auto") return context.host.standardError.isTerminal;
  return logFormat === "text";
}

function nextSteps(
  { formation }: NodePlan,
  node: Raft,
  { stateMachine, ...globals }: Pick<StartValues, "stateMachine"> & GlobalValues,
): string[] {
  const { witness, members } = node.status();
  const isWitness = witness?.id === node.nodeId;
  const known = isWitness && formation.kind === "existing" && members.length > 0
    ? members.map(({ address }) => address)
    : formation.kind === "peers"
    ? formation.peers.map(({ address }) => address)
    : formation.kind === "join"
    ? [...formation.endpoints, node.address]
    : [node.address];
  const endpoints = known.join(",");
  const isDefault = endpoints === "127.0.0.1:7238";
  return [
    `${
      isWitness ? "witness" : "node"
    } ${node.nodeId} is ready at ${node.address}; next, in another terminal:`,
    ...(isDefault ? [] : [`  export RAFT_ENDPOINTS=${endpoints}`]),
    ...(tlsFilesOf(globals) === undefined
      ? []
      : ["  export RAFT_TLS_DIR=DIR    # create it with: raft tls client NAME"]),
    ...(isWitness
      ? ["  raft health", "  raft doctor"]
      : stateMachine === BUILT_IN
      ? ["  raft put greeting hello", "  raft get greeting"]
      : ["  raft propose COMMAND", "  raft query QUERY"]),
    "  raft status",
  ];
}

/** Reports readiness to the ready file, the service manager and (with JSON output) stdout. */
async function reportReady(
  context: CommandContext,
  { node, values, http }: { node: Raft; values: StartValues; http: HttpPages },
): Promise<void> {
  const { nodeId, address, clusterId } = node;
  const document = {
    ready: values.ready,
    nodeId,
    address,
    clusterId,
    pid: context.host.pid,
    ...(http.address === null ? {} : { http: http.address }),
    ...(node.etcdAddress === null ? {} : { etcd: node.etcdAddress }),
  };
  if (values.readyFile !== undefined) {
    await context.host.files.replace(values.readyFile, `${JSON.stringify(document)}\n`);
  }
  // With systemd's `Type=notify`, this lets the units that depend on this node start.
  await context.host.notifyServiceManager(`READY=1\nSTATUS=Node ${nodeId} at ${address}`);
  if (context.isJson) await context.emit(document);
}

/**
 * The node itself logs a new certificate or an error, so only the unchanged case is logged here.
 */
async function reloadCertificate(node: Raft, logger: LogtapeLogger): Promise<void> {
  const isNew = await node.renewCertificate().catch(() => true);
  if (!isNew) logger.info("SIGHUP: no new certificate found");
}

/** Stops the node gracefully, or exits with code 1 if that takes too long. */
function stopInTime(
  context: CommandContext,
  { node, logger, values }: { node: Raft; logger: LogtapeLogger; values: StartValues },
): void {
  context.host.exitWithin(values.stopTimeoutMs - EXIT_AHEAD_MS);
  const timeoutMs = values.stopTimeoutMs - GIVE_UP_AHEAD_MS;
  context.runtime().then(({ clock }) => {
    const timer = clock.setTimer(() => {
      logger.error("The node did not stop within --stop-timeout", { timeoutMs });
      context.host.exitNow(1);
    }, timeoutMs);
    const stop = values.leaveOnStop ? leaveOnStop(node, { clock, logger, timeoutMs }) : node.stop();
    return stop.finally(() => clock.clearTimer(timer));
  }).catch((error) => {
    const reason = error instanceof Error ? error.message : String(error);
    logger.error("The node did not stop cleanly", { reason });
  });
}

type NodeSettingName = keyof typeof nodeSettings;

/** Returns the flags that are passed to the node unchanged. */
export function nodeSettingsOf(values: StartValues): Pick<NodeOptions, NodeSettingName> {
  const names = Object.keys(nodeSettings) as NodeSettingName[];
  const chosen = Object.fromEntries(names.map((name) => [name, values[name]]));
  return chosen as Pick<StartValues, NodeSettingName>;
}

function etcdOptionsOf(values: StartValues): NodeOptions["etcd"] {
  return values.etcd === undefined ? undefined : {
    ...parseAddress(values.etcd),
    watchProgressMs: values.etcdWatchProgressMs,
    maxRequestBytes: values.etcdMaxRequestBytes,
  };
}

async function planStart(
  runtime: Runtime,
  { values, logger, place: overrides }: Pick<NodeRun, "values" | "logger" | "place">,
): Promise<NodePlan> {
  const known = await readMembership(runtime, dataPathOf(values));
  if (!hasFixedId(values)) {
    return { ...planWithFind(values, known), otherAddresses: [], ...overrides } as NodePlan;
  }
  const plan = planNode(values, known);
  if (known !== null && (values.bootstrap || values.peers || values.join)) {
    logger.info(
      "The data directory already belongs to a cluster: --bootstrap, --peers and " +
        "--join do not change its membership",
    );
  }
  const listen = await listenOf(plan, { values, routes: runtime.network.routes });
  return { ...plan, listen, ...overrides };
}

export interface NodeRun {
  readonly values: StartValues;
  readonly logger: LogtapeLogger;
  readonly http: HttpPages;
  readonly runtime: Runtime;
  /** The node stops when this promise resolves. */
  readonly released?: Promise<void> | undefined;
  /** The node options that the autopilot determines, such as the id. */
  readonly place?: NodeOverrides;
  readonly started?: (node: Raft) => void;
}

/** Calls `stop` on the first SIGINT or SIGTERM. Returns a function that removes the handlers. */
export function handleStopSignals(
  context: CommandContext,
  { logger, stop }: { readonly logger: LogtapeLogger; readonly stop: () => void },
): () => void {
  return onStopSignals(context, (signal) => {
    logger.info("Stopping", { signal });
    void context.host.notifyServiceManager("STOPPING=1");
    stop();
  });
}

/** Runs the node until a signal or a failure stops it. */
export async function runNode(context: CommandContext, run: NodeRun): Promise<NodeId> {
  const { host, program } = context;
  const { values, logger, http, runtime, released } = run;
  const plan = await planStart(runtime, run);
  const { nodeId } = plan;
  if (!await awaitValidCertificate(context, { nodeId, logger, http, released })) return nodeId;
  const trace = values.trace === undefined
    ? null
    : await TraceWriter.open(runtime, values.trace, logger);
  const { stateMachine: path } = values;
  const machine = await openMachine(context, { dataPath: plan.dataPath, path });
  let [isStopped, isLeaving] = [false, false];
  const node = await Raft.start({
    runtime,
    ...plan,
    commandLine: commandLineOf(values, context.resolved),
    listen: parseAddress(plan.listen),
    etcd: etcdOptionsOf(values),
    usage: () => context.host.usage(),
    isLeaving: () => isLeaving,
    ...nodeSettingsOf(values),
    savesBlackBox: true,
    tls: tlsFilesOf(context.globals),
    tlsOptional: values.tlsOptional,
    insecure: values.insecure,
    logger,
    version: program.version,
    ...machine,
    ...(trace === null ? {} : { tracer: trace.tracer }),
  });
  http.attach(node);
  run.started?.(node);
  await saveMachinePath(context, plan.dataPath, path);
  const stop = (): void => {
    isLeaving = values.leaveOnStop;
    if (!isStopped) stopInTime(context, { node, logger, values });
  };
  // With the autopilot, run_autopilot.ts handles the stop signals, even between node restarts.
  const releaseSignals = run.place === undefined
    ? handleStopSignals(context, { logger, stop })
    : null;
  const releaseReload = host.onSignal("SIGHUP", () => void reloadCertificate(node, logger));
  released?.then(stop);
  try {
    // The node may stop before it becomes ready.
    await Promise.race([reportWhenReady(context, { ...run, node, plan }), node.stopped]);
    const { error } = await node.stopped;
    if (error !== null) throw error;
    return nodeId;
  } catch (error) {
    await node.stop({ handOver: false });
    if (isLeaving && error instanceof RemovedError) return nodeId;
    throw explainMachineFailure(path, error);
  } finally {
    isStopped = true;
    releaseSignals?.();
    releaseReload();
    await trace?.close();
  }
}

const REPLAY_CHECK_MS = 20;

/** Resolves when the state machine has caught up, or is stuck. Rejects if the node stops. */
async function waitForReplay(context: CommandContext, node: Raft): Promise<void> {
  const { clock } = await context.runtime();
  for (;;) {
    const { nodeId, applyBehind = [], stuck = [] } = node.status();
    if (!applyBehind.includes(nodeId) || stuck.some((one) => one.nodeId === nodeId)) return;
    await sleep(clock, REPLAY_CHECK_MS);
    await node.ready("leader");
  }
}

function reportWhenReady(
  context: CommandContext,
  { node, plan, values, logger, http }: NodeRun & { readonly node: Raft; readonly plan: NodePlan },
): Promise<void> {
  const ready = node.ready(values.ready).then(async () => {
    if (values.ready === "leader") await waitForReplay(context, node);
    logger.info("READY", { node: node.nodeId, address: node.address, kind: values.ready });
    return reportReady(context, { node, values, http });
  });
  if (isTextLog(context, values)) {
    // Wait for a leader, because the cluster may still reject a node that is listening.
    ready.then(() => node.ready("leader"))
      .then(() => nextSteps(plan, node, { ...values, ...context.globals }).forEach(context.info))
      // The caller handles a failure of `ready`.
      .catch(() => {});
  }
  return ready;
}
