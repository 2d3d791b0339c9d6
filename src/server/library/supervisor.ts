/**
 * Runs the node of a `Raft` object under the autopilot, which the options `discovery`, `selfRepair`
 * and `backup` need.
 *
 * @module
 */
import { decodeText } from "../../base/text/decode_text.ts";
import { AbortedError, InvalidRequestError } from "../../base/errors.ts";
import {
  ARCHIVE_KEEP_MS_DEFAULT,
  BACKUP_EVERY_MS_DEFAULT,
  REPLACE_AFTER_MS_DEFAULT,
  RESTORE_AFTER_MS_DEFAULT,
} from "../../base/limits.ts";
import { deriveRuntime } from "../../base/runtime/derive_runtime.ts";
import type { Routes, Runtime } from "../../base/runtime/runtime.ts";
import { CLUSTER_DEFAULT } from "../../base/types.ts";
import { parseRetention } from "../../base/text/retention_policy.ts";
import type { Logger } from "../../base/logger.ts";
import { readMembership } from "../../core/storage/directory/identity_file.ts";
import { Credentials, hasSecret, readableFiles } from "../../wire/security/credentials.ts";
import { withAbsoluteNames } from "../autopilot/absolute_names.ts";
import { runAutopilot } from "../autopilot/autopilot.ts";
import type { AutopilotOptions, DiscoverySettings } from "../autopilot/autopilot_options.ts";
import { createDiscovery } from "../autopilot/discovery.ts";
import { openLocation } from "../backup/backup_location.ts";
import { checkNodeOptions } from "../node/options/check_options.ts";
import { checkOpenPorts } from "../node/options/open_ports.ts";
import { declarationOf } from "../node/options/derived_options.ts";
import type { NodeOptions } from "../node/options/node_options.ts";
import { Port } from "../node/port/port.ts";
import type { RaftNode } from "../node/raft_node.ts";
import type { HttpPages } from "../pages/http_pages.ts";
import { createMachine } from "./check_lifecycle.ts";
import {
  checkArchiveKeys,
  checkSupervisedOptions,
  discoverySource,
  ownAddressOf,
  type SupervisedOptions,
} from "./check_supervised.ts";
import { LastingClient } from "./lasting_client.ts";
import type { BackupOptions } from "./start_options.ts";

/** See lifecycle.ts, which loads this module. */
interface SupervisedLifecycle {
  readonly logger: Logger;
  readonly stopping: AbortSignal;
  readonly pages: HttpPages | undefined;
  lastingClient: Pick<LastingClient, "client"> | null;
  startNode(port: Port, options: NodeOptions, prepare: (node: RaftNode) => void): Promise<RaftNode>;
  nextStart(previous: null): Promise<void>;
  end(error: Error | null): void;
}

/** A runtime without DNS can still use a list of addresses. */
const NO_ROUTES: Routes = {
  lookUp: () =>
    Promise.reject(
      new InvalidRequestError("Cannot resolve names: the runtime lacks network.routes"),
    ),
  lookUpOwn: () => Promise.resolve([]),
  sourceFor: () => Promise.resolve(null),
};

/**
 * Runs a node under the autopilot, which may delay or repeat its start. Resolves after the first
 * node has started, or after the autopilot has ended without one.
 */
export async function supervise(
  lifecycle: SupervisedLifecycle,
  options: SupervisedOptions & { readonly runtime: Runtime },
): Promise<void> {
  const { discovery, backup, cli, onWait } = options;
  const { logger, stopping, pages } = lifecycle;
  const base = checkSupervisedOptions(options);
  // The autopilot needs the versions of the state machine before the first node uses it.
  let unused: Awaited<ReturnType<typeof createMachine>> | null = await createMachine(
    options.stateMachine,
  );
  checkNodeOptions({ ...base, ...unused });
  await checkOpenPorts(options.runtime, base);
  await checkSecret(options.runtime, base);
  checkArchiveKeys(options, unused.stateMachine);
  const absoluteNames = new Set<string>();
  const runtime = withAbsoluteDnsNames(options.runtime, absoluteNames);
  const known = await readMembership(runtime, base.dataPath).catch(() => null);
  const clusterName = base.clusterName ?? known?.clusterName ?? (discovery ? CLUSTER_DEFAULT : "");
  const isWitness = base.witness === true || known?.isWitness === true;
  const client = lifecycle.lastingClient = new LastingClient();
  const runNode: AutopilotOptions["runNode"] = async (overrides, started) => {
    const fromFlags = cli === undefined ? {} : await cli.beforeNode(overrides);
    if (fromFlags === null) return;
    const machine = unused ?? await createMachine(options.stateMachine);
    unused = null;
    const named = discovery && { clusterName };
    const all: NodeOptions = { ...base, ...named, ...machine, ...fromFlags, ...overrides };
    try {
      const port = new Port(runtime, all);
      const node = await lifecycle.startNode(port, all, (node) => client.attach(node));
      started(node);
      const { error } = await node.stopped;
      if (error !== null) throw error;
    } finally {
      // Keep reporting the process as alive while the autopilot inspects the data directory.
      if (!stopping.aborted) pages?.detach("the node has stopped, and may restart automatically");
    }
  };
  const reportWait = async (reason: string | null): Promise<void> => {
    try {
      await onWait?.(reason);
    } catch (error) {
      logger.error("The onWait callback threw an error", {
        event: "callback_failed",
        reason: String(error),
      });
    }
  };
  const end = (error: Error | null): void => {
    client.close(error === null ? "its node was stopped" : `its node failed: ${error.message}`);
    // A restore that was aborted by a stop is not a failure. It runs again at the next start.
    lifecycle.end(stopping.aborted && error instanceof AbortedError ? null : error);
  };
  const { dataPath, listen, tls, tlsOptional = false, segmentBytes, nodeId, formation } = base;
  runAutopilot({
    runtime,
    logger,
    dataPath,
    clusterName,
    listen,
    tls,
    tlsOptional,
    insecure: base.insecure ?? false,
    ...(segmentBytes !== undefined && { segmentBytes }),
    signal: stopping,
    canSelfRepair: options.selfRepair === true,
    program: declarationOf({ ...base, ...unused }),
    discovery: discovery
      ? discoverySettingsOf({ ...options, runtime }, { base, absoluteNames })
      : null,
    named: discovery ? undefined : { nodeId, formation, address: ownAddressOf(base) },
    // A witness takes no backups, so it needs no access to the backup destination.
    backups: backup === undefined || isWitness
      ? undefined
      : await resolveBackupOptions(runtime, backup),
    ...(cli === undefined ? { namesOptions: true } : { startCommand: cli.startCommand }),
    onWaiting: (reason, details) => {
      pages?.detach(reason && `the node is waiting: ${reason}`, details);
      void reportWait(reason);
    },
    runNode,
  }).then(() => end(null), end);
  await lifecycle.nextStart(null);
}

/** The autopilot creates the data directory before it loads the credentials. */
async function checkSecret(
  { network, clock, files }: Runtime,
  { tls }: NodeOptions,
): Promise<void> {
  if (tls === undefined || !hasSecret(tls)) return;
  await new Credentials(tls, { network, clock, files, holder: "client" }).read();
}

function withAbsoluteDnsNames(runtime: Runtime, absoluteNames: ReadonlySet<string>): Runtime {
  const network = withAbsoluteNames(runtime.network, absoluteNames);
  return deriveRuntime(runtime, { network });
}

function discoverySettingsOf(
  { discovery, backup, cli, runtime }: SupervisedOptions & { readonly runtime: Runtime },
  { base, absoluteNames }: { readonly base: NodeOptions; readonly absoluteNames: Set<string> },
): DiscoverySettings {
  const { expect, voters, learner, replaceAfterMs = REPLACE_AFTER_MS_DEFAULT } = discovery!;
  const { listen, advertise, witness } = base;
  const { routes = NO_ROUTES } = runtime.network;
  const readText = cli?.readText ??
    (async (path: string) => decodeText(await readableFiles(runtime.files).read(path), path));
  const lookUp = { listen, advertise, routes, readText, absoluteNames };
  return {
    resolver: createDiscovery(discoverySource(discovery!), lookUp),
    expect: expect ?? voters ?? 1,
    voters: voters ?? expect ?? 1,
    replaceAfterMs: voters === undefined ? null : replaceAfterMs,
    restoreAfterMs: discovery!.restoreAfterMs ?? backup?.restoreAfterMs,
    joinsAs: witness ? "addWitness" : learner ? "addLearner" : "addSpare",
  };
}

/** Does not access the destination, because a member must start while it is unavailable. */
async function resolveBackupOptions(
  runtime: Runtime,
  backup: BackupOptions,
): Promise<AutopilotOptions["backups"]> {
  return {
    destination: await openLocation(runtime, backup),
    everyMs: backup.everyMs ?? BACKUP_EVERY_MS_DEFAULT,
    keep: backup.keep === undefined ? null : parseRetention(backup.keep),
    archiveKeepMs: backup.archiveKeepMs ?? ARCHIVE_KEEP_MS_DEFAULT,
    archiveKeys: backup.archiveKeys === true,
    restoreLatest: backup.restore !== undefined || backup.restoreFrom !== undefined,
    // A drill that starts empty would hide that the backups are missing.
    allowNew: backup.allowNew === true && backup.restoreFrom === undefined,
    restoreFrom: backup.restoreFrom,
    restoreAfterMs: backup.restoreAfterMs ?? RESTORE_AFTER_MS_DEFAULT,
  };
}
