/**
 * The input of the startup decision: options, directory state, probe results and backup listing.
 *
 * @module
 */
import type { Address, ClusterId, NodeId } from "../../base/types.ts";
import type { Newcomer } from "../../core/wire/messages/newcomer.ts";

/** How an empty node is configured to get a cluster. */
export type StartupFormation =
  | { readonly kind: "existing" }
  | { readonly kind: "bootstrap" }
  | {
    readonly kind: "peers";
    readonly peers: readonly { readonly id: NodeId; readonly address: Address }[];
  }
  | { readonly kind: "join" }
  /** `expect` is the number of initial members, or null for a learner or witness. */
  | { readonly kind: "find"; readonly expect: number | null };

/** What the operator has configured. */
export interface StartupOptions {
  readonly clusterName: string;
  /** ANY_ID with `find`, where the cluster assigns the id. */
  readonly nodeId: NodeId;
  /** The advertised address; null while discovery has not returned it. */
  readonly address: Address | null;
  readonly formation: StartupFormation;
}

/** What the data directory holds. */
export type DirectoryState =
  /** The directory has an identity that the node must start with. */
  | { readonly kind: "member" }
  /** The directory has never taken part in a cluster. */
  | {
    readonly kind: "empty";
    /** The state that this node shows to other nodes that are starting. */
    readonly own: Newcomer;
    /** The cluster that an earlier start began to form from a list of peers. */
    readonly formingClusterId: ClusterId | null;
  };

/** Why an address is probed. An address with several reasons has the first that applies. */
export type ProbeSource =
  /** The node's own flags lead to the address. */
  | "configured"
  /** The backup destination records a member at the address. */
  | "recorded"
  /** A node at the address dialed this node, or another starting node named it. */
  | "inbound";

/** What a probe found at an address. */
export type ProbeResult =
  | { readonly kind: "self" }
  | { readonly kind: "unreachable"; readonly detail: string }
  /** The TLS handshake failed, so the process at the address is unknown. */
  | { readonly kind: "untrusted"; readonly detail: string }
  | { readonly kind: "other_name"; readonly clusterName: string }
  /** A node that has data. */
  | { readonly kind: "member"; readonly clusterId: ClusterId }
  /** A member with no data: a witness, or a node that has only been accepted. */
  | { readonly kind: "stateless"; readonly clusterId: ClusterId }
  /** A node that waits for the other initial members of a cluster. */
  | { readonly kind: "forming"; readonly clusterId: ClusterId }
  /** An empty node that will only join. Its id is ANY_ID if it uses discovery. */
  | { readonly kind: "joining"; readonly nodeId: NodeId }
  /** An empty node that may create a cluster. Its address is empty while it does not know it. */
  | {
    readonly kind: "empty";
    readonly nodeId: NodeId;
    readonly address: Address | "";
    readonly state: Newcomer;
  };

/** The result of one probe. */
export interface Probe {
  readonly address: Address;
  readonly source: ProbeSource;
  readonly result: ProbeResult;
  /** For how long every probe of this address has been inconclusive, in milliseconds. */
  readonly inconclusiveMs: number;
}

/** A cluster that the backup destination knows. */
export interface RecordedCluster {
  readonly clusterId: ClusterId;
  /** False if a later cluster has replaced it. */
  readonly isCurrent: boolean;
  readonly addresses: readonly Address[];
}

/** What the backup destination holds for this cluster name. */
export type BackupListing =
  /** The first listing has not returned yet. */
  | { readonly kind: "pending" }
  | { readonly kind: "unreadable" }
  | {
    readonly kind: "listed";
    /** What `--restore latest` finds. */
    readonly latest: "none" | "backup" | "unusable" | "ambiguous";
    /** The cluster id of each backup, including those of retired clusters. */
    readonly backupClusterIds: readonly ClusterId[];
    readonly clusters: readonly RecordedCluster[];
  };

/** The restore options, and the listing that they apply to. */
export interface BackupFacts {
  /** `--restore latest` */
  readonly wantsLatest: boolean;
  /** `--new` */
  readonly mayBeNew: boolean;
  /** `--restore-after`, in milliseconds. */
  readonly restoreAfterMs: number;
  readonly listing: BackupListing;
}

/** Everything that the decision depends on. */
export interface StartupFacts {
  readonly options: StartupOptions;
  readonly directory: DirectoryState;
  readonly probes: readonly Probe[];
  /** Why discovery returned no addresses; null if it succeeded or is not used. */
  readonly discoveryFailure: string | null;
  /** Null if the node has no backup destination. */
  readonly backups: BackupFacts | null;
}

/** The facts of a node whose directory is empty. */
export type EmptyNodeFacts = StartupFacts & {
  readonly directory: DirectoryState & { readonly kind: "empty" };
};

/** The state of a node that has promised nothing and remembers no cluster. */
export function blankState(instanceId: Newcomer["instanceId"]): Newcomer {
  return { instanceId, knownClusterId: "", founders: [], isWritten: false, restores: false };
}

/** The clusters that the backup destination records. */
export function recordedClusters(backups: BackupFacts | null): readonly RecordedCluster[] {
  return backups?.listing.kind === "listed" ? backups.listing.clusters : [];
}
