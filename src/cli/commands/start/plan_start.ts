/** Converts the flags of `raft start` to the options of `Raft.start`. */
import { stampingOf } from "../../../core/state_machine/store_adapter.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { type Address, ANY_ID, type NodeId } from "../../../base/types.ts";
import { ignoredAliasWarnings } from "../../host/modules/path_aliases.ts";
import { isLoopback, parseAddress } from "../../../base/text/parse_address.ts";
import { nodeSettings, startSettings } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { LogtapeLogger } from "../../output/logtape_logger.ts";
import { TraceWriter } from "../../output/trace_writer.ts";
import { readMembership } from "../../../core/storage/directory/identity_file.ts";
import type { NodeOverrides } from "../../../server/autopilot/autopilot_options.ts";
import { pagesOf, type RaftMonitor } from "../../../server/library/raft_monitor.ts";
import type { FixedIdOptions } from "../../../server/library/start_options.ts";
import type { NodeOptions } from "../../../server/node/options/node_options.ts";
import { checkOpenPorts } from "../../../server/node/options/open_ports.ts";
import { awaitValidCertificate } from "../../certificate_dates.ts";
import type { CommandContext } from "../../command.ts";
import { readTextFile } from "../../read_text_file.ts";
import { flagsOfTls, tlsFilesOf } from "../../tls_flags.ts";
import { backupOptionsOf, currentStartCommand } from "./backup_flags.ts";
import { discoveryOptions } from "./find_flags.ts";
import {
  chooseListenAddress,
  commandLineOf,
  dataPathOf,
  hasFixedId,
  type NodePlan,
  planDiscoveryNode,
  planNode,
  type StartValues,
} from "./node_plan.ts";
import { openSqlStore } from "./store_flags.ts";
import { openMachine } from "./user_machine.ts";

export interface NodeRun {
  readonly values: StartValues;
  readonly logger: LogtapeLogger;
  readonly monitor: RaftMonitor | undefined;
  readonly runtime: Runtime;
  /** The node stops when this promise resolves. */
  readonly stopRequested?: Promise<void> | undefined;
}

export interface PlannedStart {
  /** Null if the process was stopped while it waited for a valid certificate. */
  options: FixedIdOptions | null;
  /** The plan of the most recent start of the node. */
  latestPlan: NodePlan | null;
  /** Null without `--trace`, and before the first start. The caller must close it. */
  trace: TraceWriter | null;
  /** True if the state machine comes from `defineStateMachine`, and has no `apply` of its own. */
  isTyped?: boolean;
}

/** True if the flags need the autopilot, which may delay or repeat the start of the node. */
export function needsAutopilot({ selfRepair, find, backup }: StartValues): boolean {
  return selfRepair || find !== undefined || backup !== undefined;
}

export async function planStart(context: CommandContext, run: NodeRun): Promise<PlannedStart> {
  const { values, logger, monitor, stopRequested, runtime } = run;
  const dataPath = dataPathOf(values);
  const planned: PlannedStart = { options: null, latestPlan: null, trace: null };
  const hasCertificate = (nodeId: NodeId): Promise<boolean> =>
    awaitValidCertificate(context, {
      nodeId,
      logger,
      stopRequested,
      http: monitor && pagesOf(monitor),
    });
  const common = commonOptions(context, run);
  // The node checks its ports too, but by then the trace or the autopilot may have created files.
  const checkPorts = (listen: Address): Promise<void> =>
    checkOpenPorts(runtime, { ...common, dataPath, listen: parseAddress(listen) });
  const beforeNode = async (overrides: NodeOverrides): Promise<NodeOptions | null> => {
    const plan = planned.latestPlan = await planRun(run, overrides);
    await checkPorts(plan.listen);
    if (!await hasCertificate(plan.nodeId)) return null;
    // The file may be in the data directory, which the autopilot has only now created.
    if (values.trace !== undefined) {
      planned.trace ??= await TraceWriter.open(runtime, values.trace, logger);
    }
    const tracing = planned.trace && { tracer: planned.trace.tracer };
    return { ...plan, listen: parseAddress(plan.listen), ...tracing };
  };
  let loggedAliasCount = 0;
  const loadMachine = async () => {
    if (values.store === "sql") return await openSqlStore(values);
    const loaded = await openMachine(context, { dataPath, path: values.stateMachine });
    // The autopilot loads the machine again for each restart of the node.
    for (const warning of ignoredAliasWarnings().slice(loggedAliasCount)) {
      logger.warn(warning, { event: "alias_ignored" });
      loggedAliasCount += 1;
    }
    const machine = loaded.stateMachine ?? {};
    planned.isTyped = stampingOf(machine) !== null && !Object.hasOwn(machine, "apply");
    return loaded;
  };
  if (!needsAutopilot(values)) {
    const plan = await beforeNode({});
    planned.options = plan && { ...plan, ...common, ...await loadMachine() };
    return planned;
  }
  // The autopilot may be able to repair a damaged identity file.
  const known = await readMembership(runtime, dataPath).catch(() => null);
  const plan = hasFixedId(values) ? planNode(values, known) : {
    ...planDiscoveryNode(values, known),
    discovery: discoveryOptions(values),
    ...(values.advertise !== undefined && { advertise: values.advertise }),
  };
  const { routes } = runtime.network;
  await checkPorts(
    "nodeId" in plan ? await chooseListenAddress(plan, { values, routes }) : plan.listen,
  );
  // A witness takes no backups, so it needs no credentials for the backup destination.
  const isWitness = values.witness || known?.isWitness;
  const backup = isWitness ? undefined : await backupOptionsOf(context, values, dataPath);
  const { stateMachine, ...code } = await loadMachine();
  const unused = [stateMachine];
  // Discovery presents the certificate before the node starts.
  if (!await hasCertificate(ANY_ID)) return planned;
  const { knownAs: _, ...lasting } = plan as NodePlan;
  planned.options = {
    ...lasting,
    listen: parseAddress(plan.listen),
    ...common,
    ...code,
    stateMachine: stateMachine && (async () => unused.pop() ?? (await loadMachine()).stateMachine!),
    selfRepair: values.selfRepair,
    backup,
    onWait: (reason) =>
      void context.host.notifyServiceManager(`STATUS=${reason ?? "the node is starting"}`),
    cli: {
      startCommand: currentStartCommand(context.resolvedWith(startSettings)),
      readText: (path) => readTextFile(context.host.files, path),
      beforeNode,
    },
  };
  return planned;
}

function sendsTokenInPlaintext({ http, httpToken, httpTls }: StartValues): boolean {
  return http !== undefined && httpToken !== undefined && !httpTls && !isLoopback(http);
}

type NodeSettingName = keyof typeof nodeSettings;

/** Returns the options that do not depend on the content of the data directory. */
function commonOptions(
  context: CommandContext,
  { values, logger, monitor, runtime }: NodeRun,
): Partial<FixedIdOptions> {
  const tls = tlsFilesOf(context.globals);
  if (values.apiTokens && values.api !== undefined && tls === undefined) {
    throw new UsageError("Cannot use --api-tokens without TLS: a token requires HTTPS", {
      fix: ["give the node a cluster secret or --tls-dir DIR, or omit --api-tokens"],
    });
  }
  const requiresTls = tls !== undefined && !values.tlsOptional;
  const names = Object.keys(nodeSettings) as NodeSettingName[];
  const unchanged = Object.fromEntries(names.map((name) => [name, values[name]]));
  return {
    ...unchanged as Pick<StartValues, NodeSettingName>,
    runtime,
    logger,
    monitor,
    leaveOnStop: values.leaveOnStop,
    ownsProcess: true,
    commandLine: {
      ...commandLineOf(values, context.resolvedWith(startSettings)),
      tlsFlags: flagsOfTls(tlsFilesOf(context.globals) ?? {}, context.host.files),
    },
    api: values.api === undefined ? undefined : {
      ...parseAddress(values.api),
      allowedHosts: values.apiAllowHost,
      // Without the flag, the node decides by its credentials.
      tokens: values.apiTokens || undefined,
    },
    etcd: values.etcd === undefined ? undefined : {
      ...parseAddress(values.etcd),
      allowedHosts: values.apiAllowHost,
      watchProgressMs: values.etcdWatchProgressMs,
      maxRequestBytes: values.etcdMaxRequestBytes,
    },
    usage: () => context.host.usage(),
    savesBlackBox: true,
    tls,
    tlsOptional: values.tlsOptional,
    // The node would report the flag as left over, although the page needs it.
    insecure: values.insecure && !(requiresTls && sendsTokenInPlaintext(values)),
    version: context.program.version,
    formatFloor: context.program.formatFloor,
  };
}

/** Plans one start of the node. The stored membership may have changed since the previous start. */
async function planRun(
  { values, logger, runtime }: NodeRun,
  overrides: NodeOverrides,
): Promise<NodePlan> {
  const known = await readMembership(runtime, dataPathOf(values));
  if (!hasFixedId(values)) {
    return { ...planDiscoveryNode(values, known), otherAddresses: [], ...overrides } as NodePlan;
  }
  const plan = planNode(values, known);
  if (known !== null && (values.bootstrap || values.peers || values.join)) {
    logger.info(
      "The data directory already belongs to a cluster: --bootstrap, --peers and " +
        "--join do not change its membership",
      { event: "start_flags_ignored" },
    );
  }
  const listen = await chooseListenAddress(plan, { values, routes: runtime.network.routes });
  return { ...plan, listen, ...overrides };
}
