/**
 * Builds the findings and suggested actions of the health report, and assigns their severities.
 *
 * @module
 */
import type {
  ActionCode,
  FindingCode,
  HealthAction,
  HealthFinding,
} from "../../wire/messages/health_verdict.ts";
import { INFO_NOTE_CODES } from "../../base/note_codes.ts";

const CRITICAL: readonly FindingCode[] = [
  "no_response",
  "no_leader",
  "no_quorum",
  "leader_unconfirmed",
  "all_stuck",
  "writes_blocked",
  "witness_full",
  "clients_blocked",
  "state_divergence",
  "stuck",
  "majority_stuck",
  "one_copy",
  "disk_full",
  "disk_stalled",
  "data_directory_lost",
  "store_full",
  "keys_full",
  "sql_unavailable",
  "sql_damaged",
  "witness_disk",
  "member_rolled_back",
  "cloned_node",
  "forked_cluster",
];

/**
 * Findings that do not degrade the cluster. A drained node is planned maintenance, and a wrong
 * address does not affect this cluster.
 */
const INFO: readonly FindingCode[] = [
  "drained",
  "uninitialized_node",
  "other_cluster",
  "other_cluster_suspected",
  ...INFO_NOTE_CODES,
];

/** Warnings that must not stop a deployment, because the deployment may be their remedy. */
const NON_BLOCKING: readonly FindingCode[] = [
  "work_failed",
  "work_paused",
  "sql_extensions_differ",
  "leader_not_archiving",
  "revocations_differ",
  "backup_key",
  "memory_low",
  // No wait can bring the lost writes back.
  "restore_incomplete",
];

/** True if `raft wait healthy` waits for the end of the finding. */
export function blocksDeployment({ code, severity }: HealthFinding): boolean {
  return severity !== "info" && !NON_BLOCKING.includes(code);
}

/** With these findings, both reads and writes fail. */
export const OUTAGES: readonly FindingCode[] = [
  "no_leader",
  "no_quorum",
  "leader_unconfirmed",
  "all_stuck",
];

/** True if no finding prevents a command that needs a quorum, such as a membership change. */
export function canCommit(findings: readonly HealthFinding[]): boolean {
  return !findings.some(({ code }) =>
    OUTAGES.includes(code) || code === "writes_blocked" || code === "clients_blocked"
  );
}

function severityOf(code: FindingCode): HealthFinding["severity"] {
  return CRITICAL.includes(code) ? "critical" : INFO.includes(code) ? "info" : "warning";
}

/** Creates a health finding, with the severity that belongs to `code`. */
export function finding(
  code: FindingCode,
  message: string,
  { nodes = [], actions = [] }: Partial<Pick<HealthFinding, "nodes" | "actions">> = {},
): HealthFinding {
  return { code, severity: severityOf(code), nodes, message, actions };
}

/** Creates a suggested action for a health finding. */
export function action(code: ActionCode, text: string, command?: string): HealthAction {
  return { code, text, command: command ?? null };
}

/** Marks the actions as alternatives, so that the list is not read as a sequence of steps. */
export function asAlternatives(actions: readonly HealthAction[]): HealthAction[] {
  return actions.map((one, at) => at === 0 ? one : { ...one, text: `alternatively, ${one.text}` });
}
