/**
 * The output of the startup decision: an action, or a reason code for waiting or refusing.
 *
 * @module
 */
import type { Address, ClusterId, Format, Member } from "../../base/types.ts";

/** Why a node does not start. `startup_advice.ts` has the text for each code. */
export type StartupReason =
  /** The data directory is empty, and no option specifies how to create or join a cluster. */
  | { readonly code: "no_formation" }
  | { readonly code: "no_address" }
  | { readonly code: "discovery_failed"; readonly detail: string }
  /** The node can only join an existing cluster, and no member has responded. */
  | { readonly code: "no_member" }
  | { readonly code: "two_clusters"; readonly clusters: readonly SeenCluster[] }
  /** A cluster with the same name responds, but the configured addresses do not lead to it. */
  | ({ readonly code: "foreign_cluster" } & SeenCluster)
  /** The cluster recorded at the backup destination is running, and this node may not join it. */
  | ({ readonly code: "not_a_member" } & SeenCluster)
  /** This node is part of a drill, but its addresses lead to a cluster that is not a drill. */
  | ({ readonly code: "not_a_drill" } & SeenCluster)
  /** `--new` was given, but the cluster recorded at the backup destination is running. */
  | ({ readonly code: "cluster_alive" } & SeenCluster)
  /** The node at `address` has seen a cluster that no longer responds. */
  | ({ readonly code: "cluster_lost" } & SeenCluster)
  | { readonly code: "destination_pending" }
  | { readonly code: "destination_unreadable" }
  | { readonly code: "no_backup" }
  | { readonly code: "backups_unusable" }
  | { readonly code: "backups_ambiguous" }
  /** There are backups, and neither `--restore` nor `--new` was given. */
  | { readonly code: "backups_exist" }
  /** The cluster id derived from the list of peers already has backups at the destination. */
  | { readonly code: "cluster_id_reused" }
  /** Every configured address must respond before an empty cluster is created. */
  | { readonly code: "unreachable"; readonly address: Address; readonly detail: string }
  /** These unreachable addresses may be members with data. `--restore-after` ends the wait. */
  | { readonly code: "may_be_alive"; readonly addresses: readonly Address[] }
  | { readonly code: "untrusted"; readonly address: Address; readonly detail: string }
  | { readonly code: "other_name"; readonly address: Address; readonly clusterName: string }
  /** The node at `address` uses another way to form a cluster, or is not ready to agree. */
  | { readonly code: "peer_not_ready"; readonly address: Address }
  /** The node at `address` runs another kind of state machine. */
  | { readonly code: "machine_kind_differs"; readonly address: Address }
  | { readonly code: "copied_directory"; readonly address: Address }
  /** The node at `address` sees a backup, and this node does not. */
  | { readonly code: "backups_differ"; readonly address: Address }
  | { readonly code: "too_few_nodes"; readonly found: readonly Address[]; readonly needed: number }
  | { readonly code: "expect_differs"; readonly addresses: readonly Address[] }
  | { readonly code: "duplicate_address"; readonly addresses: readonly Address[] }
  | { readonly code: "others_create"; readonly addresses: readonly Address[] }
  /** This node has committed to the initial members, but the nodes at `addresses` have not. */
  | { readonly code: "members_not_agreed"; readonly addresses: readonly Address[] };

export interface SeenCluster {
  readonly clusterId: ClusterId;
  readonly address: Address;
}

export type StartupDecision =
  | { readonly action: "resume" }
  /** `clusterId` is null if no cluster has responded yet. The node then keeps trying to join. */
  | { readonly action: "join"; readonly clusterId: ClusterId | null }
  /**
   * Create an empty cluster whose initial members are this node `alone` (with a random cluster id),
   * the `listed` peers, or the members `agreed` on through discovery.
   */
  | { readonly action: "bootstrap"; readonly members: "alone" | "listed" | "agreed" }
  | { readonly action: "restore" }
  /**
   * Announce the intent to create the cluster with `members`, then probe again. `lacking` lists the
   * members that have not made the same proposal yet.
   */
  | {
    readonly action: "propose";
    readonly members: readonly Member[];
    readonly lacking: readonly Member[];
    readonly restores: boolean;
    /** The format of the new cluster, if it is newer than `SPARE_FORMAT`. */
    readonly firstFormat?: Format;
  }
  /** Cancel this node's commitment to a list of initial members. */
  | { readonly action: "withdraw" }
  | { readonly action: "wait"; readonly reason: StartupReason }
  | { readonly action: "refuse"; readonly reason: StartupReason };

/** Returns the decision to wait. It does not wait itself. */
export function wait(reason: StartupReason): StartupDecision {
  return { action: "wait", reason };
}
