/**
 * The options of the autopilot: the features to enable, and the callback that runs a node.
 *
 * @module
 */
import type { ScheduleOptions } from "../backup/schedule/node_backups.ts";
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { NodeOptions } from "../node/options/node_options.ts";
import type { Logger } from "../../base/logger.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { StartupReason } from "../startup/startup_decision.ts";
import type { BackupFacts } from "../startup/startup_facts.ts";
import type { Address } from "../../base/types.ts";
import type { Hello, MachineFields } from "../../wire/messages/hello.ts";
import type { Discovery } from "./discovery.ts";

/** The node options that the autopilot determines before it starts a node. */
export type NodeOverrides = Partial<
  Pick<
    NodeOptions,
    | "nodeId"
    | "formation"
    | "advertise"
    | "knownAs"
    | "found"
    | "earlierEvents"
    | "beforeListen"
    | "backups"
  >
>;

export interface PilotedNode {
  status(): RaftStatus;
  stop(options: { readonly handOver: boolean }): Promise<void>;
}

/** The settings of a node whose id is configured by the operator. */
export interface ConfiguredIdStart extends Pick<NodeOptions, "nodeId" | "formation"> {
  /** The advertised address. */
  readonly address: Address;
}

export interface BackupOptions
  extends
    Omit<BackupFacts, "listing" | "newBackupAgeMs">,
    Pick<ScheduleOptions, "destination" | "everyMs" | "keep" | "archiveKeepMs" | "archiveKeys"> {}

/** Why the autopilot has not started a node. */
export interface WaitDetails {
  /** True if the node waits for a bootstrap or a restore, and has not found an existing cluster. */
  readonly isUninitialized?: boolean;
  readonly code?: StartupReason["code"];
  /** A command that an operator can run to end the wait. */
  readonly command?: string | undefined;
}

/** The settings of a node that uses discovery (`--find`) and has no configured id. */
export interface DiscoverySettings {
  readonly resolver: Discovery;
  /** The number of initial members needed to bootstrap a cluster. With 0, the node only joins. */
  readonly expect: number;
  readonly voters: number;
  /** How long a voter may be unreachable before it is replaced. Null disables replacement. */
  readonly replaceAfterMs: number | null;
  /** How long a witness's servers must be unreachable before it joins a restored cluster. */
  readonly restoreAfterMs?: number | undefined;
  /** Only a node with `addSpare` may bootstrap a cluster. */
  readonly joinsAs: "addSpare" | "addLearner" | "addWitness";
}

export interface AutopilotOptions extends
  Pick<
    NodeOptions,
    "dataPath" | "listen" | "tls" | "tlsOptional" | "insecure" | "segmentBytes"
  > {
  readonly runtime: Runtime;
  readonly logger: Logger;
  readonly clusterName: string;
  /** The formats and state machine versions that this binary supports. Sent in handshakes. */
  readonly program: Pick<Hello, "formatMax" | "holdsFormat"> & MachineFields;
  /** Null if the node's id and cluster formation are configured explicitly. */
  readonly discovery: DiscoverySettings | null;
  /** Required if `backups` is set and the node does not use discovery. */
  readonly named?: ConfiguredIdStart | undefined;
  readonly backups?: BackupOptions | undefined;
  /** The process's command line without `--restore-after`, for advice to the operator. */
  readonly startCommand?: string;
  /** True if advice must name the options of `Raft.start` instead of flags. */
  readonly namesOptions?: boolean;
  /** True to repair a corrupt data directory automatically. */
  readonly canSelfRepair: boolean;
  /** Cancels all waits. The caller that aborts this signal must also stop the running node. */
  readonly signal: AbortSignal;
  /** Called with the reason why no node is running, or with null just before a node starts. */
  readonly onWaiting?: (reason: string | null, details?: WaitDetails) => void;
  /** Runs one node until it stops. Rejects with the error that stopped the node. */
  readonly runNode: (
    overrides: NodeOverrides,
    started: (node: PilotedNode) => void,
  ) => Promise<void>;
}
