/** Runs the node of `raft start` until it stops, handles signals and reports readiness. */
import { AbortedError, errorMessage } from "../../../base/errors.ts";
import { Raft } from "../../../server/library/raft.ts";
import type { LogtapeLogger } from "../../output/logtape_logger.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { NodeId } from "../../../base/types.ts";
import type { CommandContext, GlobalValues } from "../../command.ts";
import { withFindAdvice } from "./find_advice.ts";
import { dataPathOf, type Formation, type StartValues } from "./node_plan.ts";
import { needsAutopilot, type NodeRun, type PlannedStart, planStart } from "./plan_start.ts";
import { onStopSignals } from "../../terminal.ts";
import { hasCertificateFlag } from "../../tls_flags.ts";
import { BUILT_IN, explainMachineFailure, saveMachinePath } from "./user_machine.ts";

/** A graceful shutdown is abandoned this long before `--stop-timeout` expires. */
const GIVE_UP_AHEAD_MS = 500;

/** A SQL node keeps this much of the timeout for closing its files. Transactions can use the rest. */
const CLOSE_FILES_MS = 750;

/** The process is forced to exit this long before `--stop-timeout` expires. */
const EXIT_AHEAD_MS = 300;

/**
 * True if the node logs text instead of JSON. A text log is read by a person, so suggested next
 * commands are printed with it.
 */
export function isTextLog(context: CommandContext, { logFormat }: StartValues): boolean {
  if (logFormat === "auto") return context.host.standardError.isTerminal;
  return logFormat === "text";
}

/** Returns the step that gives another terminal access. It never contains the secret. */
function credentialSteps(globals: GlobalValues): string[] {
  const { secretFile, secret } = globals;
  if (hasCertificateFlag(globals)) {
    return ["  export RAFT_TLS_DIR=DIR    # create it with: raft tls client NAME --role ROLE"];
  }
  if (secretFile !== undefined) return [`  export RAFT_SECRET_FILE=${shellQuote(secretFile)}`];
  return secret === undefined ? [] : ["  # set RAFT_SECRET to the same value as for this node"];
}

function nextSteps(
  formation: Formation,
  node: Raft,
  { stateMachine, store, ...globals }: Pick<StartValues, "stateMachine" | "store"> & GlobalValues,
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
  const roleText = isWitness ? "witness" : "node";
  return [
    `${roleText} ${node.nodeId} is ready at ${node.address}; next, in another terminal:`,
    ...(isDefault ? [] : [`  export RAFT_ENDPOINTS=${shellQuote(endpoints)}`]),
    ...credentialSteps(globals),
    ...(isWitness
      ? ["  raft health", "  raft doctor"]
      : store === "sql"
      ? ['  raft sql "CREATE TABLE notes (id INTEGER PRIMARY KEY, body TEXT)"']
      : stateMachine === BUILT_IN
      ? ["  raft put greeting hello", "  raft get greeting"]
      : ["  raft propose COMMAND", "  raft query QUERY"]),
    "  raft status",
  ];
}

/** Reports readiness to the ready file, the service manager and (with JSON output) stdout. */
async function reportReady(
  context: CommandContext,
  { node, values, monitor }: NodeRun & { readonly node: Raft },
): Promise<void> {
  const { nodeId, address, clusterId } = node;
  const document = {
    ready: values.ready,
    nodeId,
    address,
    clusterId,
    pid: context.host.pid,
    ...(monitor && { http: monitor.address }),
    ...(node.apiAddress === null ? {} : { api: node.apiAddress }),
    ...(node.etcdAddress === null ? {} : { etcd: node.etcdAddress }),
  };
  if (values.readyFile !== undefined) {
    await context.host.files.replace(values.readyFile, `${JSON.stringify(document)}\n`);
  }
  // With systemd's `Type=notify`, this lets the units that depend on this node start.
  await context.host.notifyServiceManager(`READY=1\nSTATUS=Node ${nodeId} at ${address}`);
  if (context.isJson) await context.emitJson(document);
}

/**
 * The node itself logs a new certificate or an error, so only the unchanged case is logged here.
 */
async function reloadCertificate(node: Raft, logger: LogtapeLogger): Promise<void> {
  const isNew = await node.renewCertificate().catch(() => true);
  if (!isNew) logger.info("SIGHUP: no new certificate found", { event: "certificate_unchanged" });
}

/** Stops the node gracefully, or exits with code 1 if that takes too long. */
function stopWithinTimeout(
  context: CommandContext,
  { node, logger, values }: { node: Raft; logger: LogtapeLogger; values: StartValues },
): void {
  const timeoutMs = values.stopTimeoutMs - GIVE_UP_AHEAD_MS;
  context.runtime().then(({ clock }) => {
    const timer = clock.setTimer(() => {
      logger.error("The node did not stop within --stop-timeout", {
        event: "stop_timed_out",
        timeoutMs,
      });
      context.host.exitNow(1);
    }, timeoutMs);
    const sqlOptions = { timeoutMs: Math.max(timeoutMs - CLOSE_FILES_MS, timeoutMs / 2) };
    const runsSql = values.store === "sql" || node.status().runsSql;
    const stop = node.stop(values.leaveOnStop ? { timeoutMs } : runsSql ? sqlOptions : {});
    return stop.finally(() => clock.clearTimer(timer));
  }).catch((error) => {
    const reason = errorMessage(error);
    logger.error("The node did not stop cleanly", { event: "stop_failed", reason });
  });
}

/** Calls `stop` on SIGINT or SIGTERM. Returns a function that removes the handlers. */
function handleStopSignals(
  context: CommandContext,
  { logger, values, stopRequested }: NodeRun,
  stop: () => void,
): () => void {
  let isActive = true;
  const onStop = (): void => {
    if (!isActive) return;
    context.host.exitWithin(values.stopTimeoutMs - EXIT_AHEAD_MS);
    stop();
  };
  stopRequested?.then(onStop);
  const release = onStopSignals(context, (signal) => {
    logger.info("Stopping", { event: "stop_signal", signal });
    void context.host.notifyServiceManager("STOPPING=1");
    onStop();
  });
  return () => {
    isActive = false;
    release();
  };
}

/** Runs the node until a signal or a failure stops it. Returns its last id, or null if it has none. */
export async function runNode(context: CommandContext, run: NodeRun): Promise<NodeId | null> {
  const { values, logger } = run;
  const planned = await planStart(context, run);
  if (planned.options === null) return planned.latestPlan?.nodeId ?? null;
  const starting = new AbortController();
  let node: Raft | null = null;
  const stop = (): void =>
    node === null ? starting.abort() : stopWithinTimeout(context, { node, logger, values });
  // Only the autopilot can wait for long before the node starts, so only it needs the handlers early.
  let releaseSignals = needsAutopilot(values) ? handleStopSignals(context, run, stop) : null;
  try {
    node = await Raft.start({ ...planned.options, signal: starting.signal });
    releaseSignals ??= handleStopSignals(context, run, stop);
    await runUntilStopped(context, { ...run, node, planned });
    return node.nodeId;
  } catch (error) {
    if (starting.signal.aborted && error instanceof AbortedError) {
      return planned.latestPlan?.nodeId ?? null;
    }
    throw values.find === undefined ? error : withFindAdvice(error, dataPathOf(values));
  } finally {
    releaseSignals?.();
    await planned.trace?.close();
  }
}

interface StartedRun extends NodeRun {
  readonly node: Raft;
  readonly planned: PlannedStart;
}

/** Reports readiness after the start and after each restart, until the node stops. */
async function runUntilStopped(context: CommandContext, run: StartedRun): Promise<void> {
  const { node, values, logger } = run;
  const releaseReload = context.host.onSignal(
    "SIGHUP",
    () => void reloadCertificate(node, logger),
    { evenIfIgnored: true },
  );
  const reportFailed = new Promise<never>((_, reject) => {
    let current = new AbortController();
    const report = (): void => {
      current.abort();
      current = new AbortController();
      reportWhenReady(context, run, current.signal).catch(reject);
    };
    node.addEventListener("restart", report);
    report();
  });
  try {
    const { error } = await Promise.race([node.stopped, reportFailed]);
    if (error !== null) throw error;
  } catch (error) {
    await node.stop({ handOver: false });
    throw explainMachineFailure(values.stateMachine, error, run.planned.isTyped === true);
  } finally {
    releaseReload();
  }
}

const REPLAY_CHECK_MS = 20;

/** Resolves when the state machine has caught up, or is stuck. Rejects if the node stops. */
async function waitForReplay({ node, runtime }: StartedRun, signal: AbortSignal): Promise<void> {
  for (;;) {
    const { nodeId, applyBehind = [], stuck = [] } = node.status();
    if (!applyBehind.includes(nodeId) || stuck.some((one) => one.nodeId === nodeId)) return;
    await sleep(runtime.clock, REPLAY_CHECK_MS);
    await node.ready("leader", { signal });
  }
}

async function reportWhenReady(
  context: CommandContext,
  run: StartedRun,
  signal: AbortSignal,
): Promise<void> {
  const { node, planned, values, logger } = run;
  await saveMachinePath(context, dataPathOf(values), values.stateMachine);
  try {
    await node.ready(values.ready, { signal });
    if (values.ready === "leader") await waitForReplay(run, signal);
  } catch {
    // The node has stopped or restarted. The caller reports the reason.
    return;
  }
  logger.info("READY", {
    event: "ready",
    node: node.nodeId,
    address: node.address,
    kind: values.ready,
  });
  await reportReady(context, run);
  if (!isTextLog(context, values)) return;
  // Wait for a leader, because the cluster may still reject a node that is listening.
  await node.ready("leader", { signal }).then(() => {
    const { secretFile: given } = context.globals;
    const secretFile = given && context.host.files.absolutePath(given);
    const steps = nextSteps(planned.latestPlan!.formation, node, {
      ...values,
      ...context.globals,
      secretFile,
    });
    steps.forEach(context.info);
  }, () => {});
}
