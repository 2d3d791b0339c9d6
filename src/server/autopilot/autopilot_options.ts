/**
 * The options of the autopilot: what it is to look after, and how it has a node run.
 *
 * @module
 */
import type { ScheduleOptions } from "../backup/node_backups.ts";
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { NodeOptions } from "../node/options/node_options.ts";
import type { Logger } from "../../core/observability/logger.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { StartupReason } from "../startup/startup_decision.ts";
import type { BackupFacts } from "../startup/startup_facts.ts";
import type { Address } from "../../base/types.ts";
import type { Hello, MachineWord } from "../../core/wire/messages/hello.ts";
import type { Discovery } from "./discovery.ts";

/** What a node is started with that the autopilot has found out. */
export type Place = Partial<
  Pick<
    NodeOptions,
    "nodeId" | "formation" | "advertise" | "knownAs" | "found" | "earlierEvents" | "backups"
  >
>;

/** A node that runs, as far as the autopilot needs it. */
export interface PilotedNode {
  status(): RaftStatus;
  stop(options: { readonly handOver: boolean }): Promise<void>;
}

/** A node that is given its id. */
export interface NamedStart extends Pick<NodeOptions, "nodeId" | "formation"> {
  /** The advertised address. */
  readonly address: Address;
}

/** The backup destination, the schedule, and the restore flags. */
export interface BackupOptions
  extends Omit<BackupFacts, "listing">, Pick<ScheduleOptions, "place" | "everyMs" | "keep"> {}

/** Details of why no node is running. */
export interface WaitDetails {
  /** True if the node waits for a first bootstrap or a restore, and knows no existing cluster. */
  readonly isNewcomer?: boolean;
  readonly code?: StartupReason["code"];
  /** A command that ends the wait. */
  readonly command?: string | undefined;
}

/** How a node comes to its cluster without being told an id. */
export interface Finding {
  readonly discovery: Discovery;
  /** How many found a cluster. */
  readonly expect: number;
  /** How many voters the cluster is to have. */
  readonly voters: number;
  /** For how many milliseconds a voter is silent before it is replaced; null for never. */
  readonly replaceAfterMs: number | null;
  /** What it joins as. Only a spare founds a cluster. */
  readonly joinsAs: "addSpare" | "addLearner" | "addWitness";
}

export interface AutopilotOptions
  extends Pick<NodeOptions, "dataPath" | "listen" | "tls" | "tlsOptional" | "segmentBytes"> {
  readonly runtime: Runtime;
  readonly logger: Logger;
  readonly clusterName: string;
  /** What the node can read and apply. */
  readonly program: Pick<Hello, "formatMax" | "holdsFormat"> & MachineWord;
  /** Null for a node that is told its id and how its cluster forms. */
  readonly finding: Finding | null;
  /** Required if there are `backups` and `finding` is null. */
  readonly named?: NamedStart | undefined;
  readonly backups?: BackupOptions | undefined;
  /** The command that started the process, without `--restore-after`, for advice. */
  readonly startCommand?: string;
  /** Whether damage that checksums prove is repaired. */
  readonly repairs: boolean;
  /** Ends whatever waits. Whoever aborts it stops the node as well. */
  readonly signal: AbortSignal;
  /** Hears why no node runs; null when one is about to. */
  readonly waits?: (reason: string | null, details?: WaitDetails) => void;
  /** Runs one node to its end, and tells when it has started; rejects with what has stopped it. */
  readonly run: (place: Place, started: (node: PilotedNode) => void) => Promise<void>;
}
