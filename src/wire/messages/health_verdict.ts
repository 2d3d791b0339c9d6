/**
 * The health verdict of a cluster, as `raft health`, `/health` and `/live` send it in JSON.
 * src/client/health computes it, and docs/reference/metrics.md lists the codes.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { NoteCode } from "../../base/note_codes.ts";

/** Finding codes that the health check computes itself. Nodes report the others (`NoteCode`). */
export const DERIVED_CODES = [
  "no_response",
  "no_leader",
  "no_quorum",
  "leader_unconfirmed",
  "all_stuck",
  "writes_blocked",
  "witness_full",
  "witness_leading",
  "membership_change",
  "single_voter",
  "member_down",
  "member_unreachable",
  "unreachable_from_client",
  "member_disconnected",
  "member_not_following",
  "member_not_admitted",
  "member_lagging",
  "member_rolled_back",
  "link_down",
  "client_denied",
  "state_machine_mismatch",
  "sql_extensions_differ",
  "leader_not_archiving",
  "revocations_differ",
  "state_divergence",
  "stuck",
  "witness_unreachable",
  "witness_active",
  "drained",
  "uninitialized_node",
] as const;

/**
 * The kind of a finding. Applications may rely on these strings, and must tolerate new ones.
 * docs/reference/metrics.md lists them.
 *
 * @ignore
 */
export type FindingCode = typeof DERIVED_CODES[number] | NoteCode;

/** The kind of a recommended action. Only `recover_cluster` can lose acknowledged writes. */
export type ActionCode =
  | "wait"
  | "start_node"
  | "check_node"
  | "check_network"
  | "check_client_access"
  | "check_disk"
  | "check_backups"
  | "replace_member"
  | "remove_member"
  | "demote_member"
  | "undrain"
  | "save_backup"
  | "clear_alarm"
  | "recover_cluster";

/** A recommended step to resolve a finding. */
export type HealthAction = {
  readonly code: ActionCode;
  readonly text: string;
  /** The command that performs the step, without the flags that select the cluster. */
  readonly command: string | null;
};

/** One observation about the health of a cluster. */
export type HealthFinding = {
  readonly code: FindingCode;
  /**
   * `critical`: writes fail or data is at risk. `warning`: the cluster works, but needs attention.
   * `info`: the finding does not make the cluster unhealthy.
   */
  readonly severity: "critical" | "warning" | "info";
  /** Empty if the finding is about the whole cluster. */
  readonly nodes: readonly NodeId[];
  readonly message: string;
  /** Empty if the message already contains the action, or if none is needed. */
  readonly actions: readonly HealthAction[];
};

/** The health of a cluster: whether it accepts writes, and what needs attention. */
export type HealthVerdict = {
  readonly status: "healthy" | "degraded" | "no_quorum" | "unknown";
  /** Null if the status is `unknown`. */
  readonly canWrite: boolean | null;
  /**
   * How many more node failures the cluster tolerates in the worst case before writes stop. Null if
   * that depends on members that the observer cannot reach.
   */
  readonly failuresTolerated: number | null;
  /** Sorted by severity, most severe first. */
  readonly findings: readonly HealthFinding[];
};
