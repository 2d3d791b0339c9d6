/**
 * `raft start`: runs a node to its end, with its log lines, its pages and the signals it heeds.
 * What the flags mean together is decided in cli/commands/start/node_plan.ts.
 *
 * @module
 */
import type { Place } from "../../../autopilot/autopilot_options.ts";
import { parseAddress } from "../../../config/address.ts";
import { settings } from "../../../config/settings.ts";
import { nodeSettings, startSettings } from "../../../config/start_settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { type HttpPages, openHttpPages } from "../../../pages/http_pages.ts";
import { Raft } from "../../../library/raft.ts";
import { type NodeOptions, programWordOf } from "../../../node/raft_options.ts";
import {
  createLogtapeLogger,
  LogOutput,
  type LogtapeLogger,
} from "../../../observability/logtape_logger.ts";
import { TraceWriter } from "../../../observability/trace_writer.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { checkUsable } from "../../../storage/directory/foreign_files.ts";
import { readKnownAs } from "../../../storage/directory/identity_file.ts";
import { directoryHolder } from "../../../storage/inspection/directory_contents.ts";
import { Credentials } from "../../../transport/credentials.ts";
import type { NodeId } from "../../../types.ts";
import { awaitValidCertificate } from "../../certificate_dates.ts";
import { type CommandContext, declareCommand, type GlobalValues } from "../../command.ts";
import {
  readConfigurationFile,
  readTextFile,
  readVariable,
  resolveSettings,
} from "../../line/resolve_settings.ts";
import {
  commandLineOf,
  dataPathOf,
  isNamed,
  listenOf,
  type NodePlan,
  planFound,
  planNode,
  type StartValues,
} from "./node_plan.ts";
import { findingOf } from "./find_flags.ts";
import { styleFor } from "../../output/style.ts";
import { onStopSignals } from "../../terminal.ts";
import { tlsFilesOf } from "../../tls_flags.ts";
import { BUILT_IN, explainMachineFailure, noteMachine, openMachine } from "./user_machine.ts";

/** So long before the end of --stop-timeout a stop in good order is given up, in milliseconds. */
const GIVE_UP_AHEAD_MS = 500;

/**
 * How long the process lives on once its node has stopped, in milliseconds: for last answers that
 * wait for a client, and last lines that wait for whoever reads the log.
 */
const LEFTOVERS_TIMEOUT_MS = 2_000;

/** So long before it the process ends, whatever is left, in milliseconds. */
const END_AHEAD_MS = 300;

/** Whether people read the log: then the next commands to type are printed between its lines. */
function isTextLog(context: CommandContext, { logFormat }: StartValues): boolean {
  if (logFormat === "auto") return context.host.standardError.isTerminal;
  return logFormat === "text";
}

function createLogger(context: CommandContext, values: StartValues): LogtapeLogger {
  const { standardError, environment } = context.host;
  const { isColored } = styleFor(standardError, { color: context.globals.color, environment });
  const output = new LogOutput({
    write: (line) => standardError.write(line),
    lost: (count) => logger.warn("Lines of this log are missing: nobody read it", { count }),
  });
  const logger = createLogtapeLogger({
    level: values.logLevel,
    format: isTextLog(context, values) ? "text" : "json",
    isColored,
    write: (line) => output.write(line),
  });
  return logger;
}

/** What to type next, for a person who has just started a node. */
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
      : ["  export RAFT_TLS_DIR=DIR    # that of a client: raft tls client NAME"]),
    ...(isWitness
      ? ["  raft health", "  raft doctor"]
      : stateMachine === BUILT_IN
      ? ["  raft put greeting hello", "  raft get greeting"]
      : ["  raft propose COMMAND", "  raft query QUERY"]),
    "  raft status",
  ];
}

/** Tells whoever waits for it that the node is ready. */
async function announce(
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
  // One that waits in a unit file may start what needs this node.
  await context.host.notifyServiceManager(`READY=1\nSTATUS=Node ${nodeId} at ${address}`);
  if (context.isJson) await context.emit(document);
}

/**
 * Removes the file that tells readiness, as the last run left it: who waits for it would take this
 * node for ready. That of a node that runs on the same data stays, for this start will be refused.
 */
async function clearReadyFile(context: CommandContext, values: StartValues): Promise<void> {
  if (values.readyFile === undefined) return;
  if (await directoryHolder(await context.runtime(), dataPathOf(values)) !== null) return;
  await context.host.files.remove(values.readyFile);
}

/** SIGHUP: reads the level from the configuration file again. */
async function reloadLogLevel(context: CommandContext, logger: LogtapeLogger): Promise<void> {
  const { host, globals } = context;
  const path = globals.config ?? readVariable(host.environment, "RAFT_CONFIG");
  if (path === undefined || path === "") {
    logger.info("SIGHUP: there is no configuration file to read again");
    return;
  }
  try {
    const file = await readConfigurationFile(host.files, path);
    const { logLevel } = startSettings.shape;
    const values = resolveSettings(settings({ logLevel }), { flags: {}, environment: {}, file });
    logger.setLevel(values.logLevel);
    logger.info("SIGHUP: log level read again", { logLevel: values.logLevel });
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    logger.error("SIGHUP: cannot read the configuration again", { reason });
  }
}

/** SIGHUP: takes a new certificate. What is new or wrong is in the log already. */
async function reloadCertificate(node: Raft, logger: LogtapeLogger): Promise<void> {
  const isNew = await node.renewCertificate().catch(() => true);
  if (!isNew) logger.info("SIGHUP: there is no new certificate");
}

/** Stops the node in good order, and the process anyway when that takes too long. */
function stopInTime(
  context: CommandContext,
  { node, logger, values }: { node: Raft; logger: LogtapeLogger; values: StartValues },
): void {
  context.host.endWithin(values.stopTimeoutMs - END_AHEAD_MS);
  const timeoutMs = values.stopTimeoutMs - GIVE_UP_AHEAD_MS;
  context.runtime().then(({ clock }) => {
    const timer = clock.setTimer(() => {
      logger.error("The node did not stop in time", { timeoutMs });
      context.host.exitNow(1);
    }, timeoutMs);
    return node.stop().finally(() => clock.clearTimer(timer));
  }).catch((error) => {
    const reason = error instanceof Error ? error.message : String(error);
    logger.error("The node did not stop cleanly", { reason });
  });
}

type NodeSettingName = keyof typeof nodeSettings;

/** What the node does as it is told, word by word. */
function nodeSettingsOf(values: StartValues): Pick<NodeOptions, NodeSettingName> {
  const names = Object.keys(nodeSettings) as NodeSettingName[];
  const chosen = Object.fromEntries(names.map((name) => [name, values[name]]));
  return chosen as Pick<StartValues, NodeSettingName>;
}

/** Where and how clients of etcd are answered; undefined for nowhere. */
function etcdOptionsOf(values: StartValues): NodeOptions["etcd"] {
  return values.etcd === undefined ? undefined : {
    ...parseAddress(values.etcd),
    watchProgressMs: values.etcdWatchProgressMs,
    maxRequestBytes: values.etcdMaxRequestBytes,
  };
}

/** What the pages are encrypted with; undefined where they are not. */
async function pageCredentials(
  context: CommandContext,
  { http, httpTls }: StartValues,
): Promise<Credentials | undefined> {
  if (!httpTls) return undefined;
  if (http === undefined) throw new UsageError("Cannot use --http-tls without --http");
  const source = tlsFilesOf(context.globals);
  if (source === undefined) {
    throw new UsageError("Cannot use --http-tls without a certificate: want --tls-dir DIR");
  }
  return new Credentials(source, { ...await context.runtime(), holder: "node" });
}

/** The world around the node; where a parent runs it, also when that one lets go of it. */
async function worldOf(
  { host, runtime }: CommandContext,
  { stopWithInput }: StartValues,
): Promise<{ readonly runtime: Runtime; readonly released?: Promise<void> }> {
  if (!stopWithInput) return { runtime: await runtime() };
  const { heedParent } = await import("../demo/parent_line.ts");
  return heedParent(host.standardInput, await runtime());
}

/** What the flags mean for the data directory as it is, and with what the autopilot has found out. */
async function planStart(
  runtime: Runtime,
  { values, logger, place }: Pick<NodeRun, "values" | "logger" | "place">,
): Promise<NodePlan> {
  const known = await readKnownAs(runtime, dataPathOf(values));
  if (!isNamed(values)) {
    return { ...planFound(values, known), otherAddresses: [], ...place } as NodePlan;
  }
  const plan = planNode(values, known);
  if (known !== null && (values.bootstrap || values.peers || values.join)) {
    logger.info("The data directory has a cluster: --bootstrap, --peers and --join decide nothing");
  }
  const listen = await listenOf(plan, { values, routes: runtime.network.routes });
  return { ...plan, listen, ...place };
}

/** What one node is run with. */
interface NodeRun {
  readonly values: StartValues;
  readonly logger: LogtapeLogger;
  readonly http: HttpPages;
  readonly runtime: Runtime;
  /** Resolves when it is to stop. */
  readonly released?: Promise<void> | undefined;
  /** What the autopilot has found out, and hears; left out where there is none. */
  readonly place?: Place;
  readonly started?: (node: Raft) => void;
}

/** Has `stop` be called by the first signal that asks for it. */
function heedStopSignals(
  context: CommandContext,
  { logger, stop }: { readonly logger: LogtapeLogger; readonly stop: () => void },
): () => void {
  return onStopSignals(context, (signal) => {
    logger.info("Stopping", { signal });
    void context.host.notifyServiceManager("STOPPING=1");
    stop();
  });
}

/** Runs the node until a signal or a failure stops it; returns its id. */
async function runNode(context: CommandContext, run: NodeRun): Promise<NodeId> {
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
  const node = await Raft.start({
    runtime,
    ...plan,
    commandLine: commandLineOf(values, context.resolved),
    listen: parseAddress(plan.listen),
    etcd: etcdOptionsOf(values),
    usage: () => context.host.usage(),
    ...nodeSettingsOf(values),
    tls: tlsFilesOf(context.globals),
    tlsOptional: values.tlsOptional,
    insecure: values.insecure,
    logger,
    version: program.version,
    ...machine,
    ...(trace === null ? {} : { tracer: trace.tracer }),
  });
  http.shows(node);
  run.started?.(node);
  await noteMachine(context, plan.dataPath, path);
  let isOver = false;
  const stop = (): void => void (isOver || stopInTime(context, { node, logger, values }));
  // The autopilot heeds them between two nodes as well.
  const releaseSignals = run.place === undefined
    ? heedStopSignals(context, { logger, stop })
    : null;
  const releaseReload = host.onSignal("SIGHUP", () => void reloadCertificate(node, logger));
  released?.then(stop);
  try {
    // A node that stops before it is ready never becomes ready.
    await Promise.race([tellWhenReady(context, { ...run, node, plan }), node.stopped]);
    const { error } = await node.stopped;
    if (error !== null) throw error;
    return nodeId;
  } catch (error) {
    await node.stop({ handOver: false });
    throw explainMachineFailure(path, error);
  } finally {
    isOver = true;
    releaseSignals?.();
    releaseReload();
    await trace?.close();
  }
}

/** Resolves when the node is ready, and whoever waits for that was told. */
function tellWhenReady(
  context: CommandContext,
  { node, plan, values, logger, http }: NodeRun & { readonly node: Raft; readonly plan: NodePlan },
): Promise<void> {
  const ready = node.ready(values.ready).then(() => {
    logger.info("READY", { node: node.nodeId, address: node.address, kind: values.ready });
    return announce(context, { node, values, http });
  });
  if (isTextLog(context, values)) {
    // What to type next works once there is a leader: a node that listens may still be refused.
    ready.then(() => node.ready("leader"))
      .then(() => nextSteps(plan, node, { ...values, ...context.globals }).forEach(context.talk))
      // Whoever cannot be told needs no telling: `ready` itself is waited for.
      .catch(() => {});
  }
  return ready;
}

/** Runs one node after the other, as the autopilot says; returns the id of the last, if any ran. */
async function runPiloted(context: CommandContext, run: NodeRun): Promise<NodeId | null> {
  const { values, logger, http, runtime } = run;
  const { host } = context;
  const { runAutopilot } = await import("../../../autopilot/autopilot.ts");
  const known = await readKnownAs(runtime, dataPathOf(values)).catch(() => null);
  const plan = isNamed(values)
    ? { dataPath: dataPathOf(values), clusterName: "", listen: values.listen ?? "0.0.0.0:0" }
    : planFound(values, known);
  const { dataPath } = plan;
  const listen = parseAddress(plan.listen);
  const readText = (path: string): Promise<string> => readTextFile(host.files, path);
  const machine = await openMachine(context, { dataPath, path: values.stateMachine });
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  const { signal } = stopping;
  const released = new Promise<void>((resolve) =>
    signal.addEventListener("abort", () => resolve())
  );
  const releaseSignals = heedStopSignals(context, { logger, stop });
  void released.then(() => host.endWithin(values.stopTimeoutMs - END_AHEAD_MS));
  run.released?.then(stop);
  let nodeId: NodeId | null = null;
  await runAutopilot({
    ...{ ...plan, runtime, logger, listen, signal, repairs: values.selfRepair },
    ...{ tls: tlsFilesOf(context.globals), tlsOptional: values.tlsOptional },
    segmentBytes: values.segmentBytes,
    program: programWordOf({ ...nodeSettingsOf(values), ...machine }),
    finding: values.find === undefined
      ? null
      : findingOf(values, { listen, routes: runtime.network.routes!, readText }),
    waits: (reason) => {
      http.waits(reason && `the node waits: ${reason}`);
      void host.notifyServiceManager(`STATUS=${reason ?? "the node is starting"}`);
    },
    run: async (place, started) => {
      nodeId = await runNode(context, { ...run, released, place, started });
    },
  }).finally(releaseSignals);
  return nodeId;
}

/** `raft start` */
export const start = declareCommand({
  name: "start",
  summary: "Run a node",
  description:
    "The first start says how the cluster forms: --bootstrap for a cluster of this one node, or " +
    "--peers with a list of all nodes, the same on each of them. A node that comes later gets " +
    "--join with nodes of the cluster: it copies the log as a learner, and becomes a voter once " +
    "it has caught up (never with --learner). Later starts need none of these: the data " +
    "directory knows the cluster and this node's address. If they name nodes of another cluster, " +
    "the log, raft status and raft doctor say so; a node that is alone and has never had a key " +
    "ends then (exit 8).\n\nWith --find the command is the same on every machine. --expect N empty " +
    "nodes found the cluster, once every address that is named answers; the others join it, and " +
    "get their ids from it. With --voters a spare takes the place of a voter that is dead, and " +
    "one that comes back puts its old files aside and is a spare.\n\nWith --witness a node joins as a third vote beside two servers, or a " +
    "fifth beside four, so that any one may fail. It has no state machine, serves no client, and " +
    "stores entries only while a server is away: a small machine will do. Later starts need no " +
    "--witness, but --witness-store if they want it.\n\nOne port serves the other nodes and " +
    "the clients. SIGTERM or Ctrl-C stops the node cleanly within 5 seconds, and a leader hands " +
    "over first; a second one stops it at once. An id belongs to its data directory for ever.",
  examples: {
    "raft start --id 1 --bootstrap": "a cluster of one node",
    "raft start --id 1 --peers 1=10.0.0.1:7238,2=10.0.0.2:7238,3=10.0.0.3:7238":
      "the first of three; the same on the others with --id 2 and --id 3",
    "raft start --id 4 --listen 10.0.0.4:7238 --join 10.0.0.1:7238,10.0.0.2:7238":
      "a fourth, while the others run",
    "raft start --id 3 --witness --listen 10.0.0.3:7238 --join 10.0.0.1:7238":
      "the witness of two servers",
    "raft start --find raft.example --voters 3 --self-repair":
      "the same on each machine that the name leads to",
    "raft start --id 1": "again, after a stop or a crash",
    "raft start --id 1 --bootstrap --state-machine counter.ts":
      "a state machine of your own, for raft propose and raft query",
  },
  isForShell: false,
  hasNoFields: true,
  options: startSettings,
  async run(context, { options: values }) {
    isNamed(values);
    const logger = createLogger(context, values);
    // Before anything of the directory is read: that would tell of the first file only.
    await checkUsable((await context.runtime()).files, dataPathOf(values));
    await clearReadyFile(context, values);
    // The pages can be asked before the node is there, and are gone with it.
    const http = await openHttpPages(context.host, {
      listen: values.http,
      tokenPath: values.httpToken,
      tls: await pageCredentials(context, values),
      insecure: values.insecure,
      network: (await context.runtime()).network,
      clock: (await context.runtime()).clock,
      logger,
    });
    // Before the node is there: who has renewed the certificate that it waits for sends one.
    const release = context.host.onSignal("SIGHUP", () => void reloadLogLevel(context, logger));
    try {
      const run = { values, logger, http, ...await worldOf(context, values) };
      const isPiloted = values.selfRepair || values.find !== undefined;
      const nodeId = await (isPiloted ? runPiloted : runNode)(context, run);
      return { document: { nodeId, stopped: true }, isPrinted: true };
    } finally {
      // Also where the node stopped by itself: a supervisor waits for the end of the process.
      context.host.endWithin(LEFTOVERS_TIMEOUT_MS);
      await http.close();
      release();
    }
  },
});
