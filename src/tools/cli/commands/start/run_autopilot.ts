/**
 * Runs the node of `raft start` under the autopilot, which `--find`, `--self-repair` and `--backup`
 * need.
 *
 * @module
 */
import { withAbsoluteNames } from "../../../../server/autopilot/absolute_names.ts";
import { parseAddress } from "../../../../core/config/address.ts";
import { AbortedError } from "../../../../base/errors.ts";
import { declarationOf } from "../../../../server/node/options/derived_options.ts";
import { readMembership } from "../../../../core/storage/directory/identity_file.ts";
import { ANY_ID, type NodeId } from "../../../../base/types.ts";
import { awaitValidCertificate } from "../../certificate_dates.ts";
import type { CommandContext } from "../../command.ts";
import { readTextFile } from "../../settings/resolve_settings.ts";
import { dataPathOf, hasFixedId, planNode, planWithFind } from "./node_plan.ts";
import { backupOptionsOf, startCommandOf } from "./backup_flags.ts";
import { loadAutopilot } from "./optional_parts.ts";
import { withFindAdvice } from "./find_advice.ts";
import { findOptionsOf } from "./find_flags.ts";
import { tlsFilesOf } from "../../tls_flags.ts";
import { openMachine } from "./user_machine.ts";
import {
  EXIT_AHEAD_MS,
  handleStopSignals,
  type NodeRun,
  nodeSettingsOf,
  runNode,
} from "./run_node.ts";

/** Restarts the node whenever the autopilot requires. Returns its last id, or null if none ran. */
export async function runPiloted(context: CommandContext, given: NodeRun): Promise<NodeId | null> {
  const absoluteNames = new Set<string>();
  const network = withAbsoluteNames(given.runtime.network, absoluteNames);
  const run: NodeRun = { ...given, runtime: { ...given.runtime, network } };
  const { values, logger, http, runtime } = run;
  const { host } = context;
  const { runAutopilot } = await loadAutopilot();
  const known = await readMembership(runtime, dataPathOf(values)).catch(() => null);
  const named = hasFixedId(values) ? planNode(values, known) : null;
  const plan = named ?? planWithFind(values, known);
  // A witness takes no backups, so it needs no credentials for the backup destination.
  const backups = values.witness || known?.isWitness
    ? undefined
    : await backupOptionsOf(context, values);
  const { dataPath, clusterName } = plan;
  const listen = parseAddress(plan.listen);
  const readText = (path: string): Promise<string> => readTextFile(host.files, path);
  const machine = await openMachine(context, { dataPath, path: values.stateMachine });
  // Discovery presents the certificate before the node starts.
  if (!await awaitValidCertificate(context, { ...run, nodeId: ANY_ID })) return null;
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  const { signal } = stopping;
  const released = new Promise<void>((resolve) =>
    signal.addEventListener("abort", () => resolve())
  );
  const releaseSignals = handleStopSignals(context, { logger, stop });
  void released.then(() => host.exitWithin(values.stopTimeoutMs - EXIT_AHEAD_MS));
  run.released?.then(stop);
  let nodeId: NodeId | null = null;
  await runAutopilot({
    runtime,
    logger,
    dataPath,
    clusterName,
    listen,
    signal,
    backups,
    named: named === null ? undefined : { ...named, address: named.advertise },
    startCommand: startCommandOf(context.resolved),
    repairs: values.selfRepair,
    tls: tlsFilesOf(context.globals),
    tlsOptional: values.tlsOptional,
    segmentBytes: values.segmentBytes,
    program: declarationOf({ ...nodeSettingsOf(values), ...machine }),
    find: named === null
      ? findOptionsOf(values, { listen, routes: runtime.network.routes!, readText, absoluteNames })
      : null,
    waits: (reason, details) => {
      http.detach(reason && `the node is waiting: ${reason}`, details);
      void host.notifyServiceManager(`STATUS=${reason ?? "the node is starting"}`);
    },
    run: async (place, started) => {
      nodeId = await runNode(context, { ...run, released, place, started }).finally(() => {
        // Keep reporting the process as alive while the autopilot inspects the data directory.
        if (!signal.aborted) http.detach("the node has stopped, and may restart automatically");
      });
    },
  }).catch((error) => {
    // A restore that a stop signal aborted is not a failure. It runs again at the next start.
    if (signal.aborted && error instanceof AbortedError) return;
    throw values.find === undefined ? error : withFindAdvice(error, dataPath);
  }).finally(releaseSignals);
  return nodeId;
}
