/**
 * Builds findings and actions, and assigns each reason code its severity.
 *
 * @module
 */
import type {
  ActionCode,
  FindingCode,
  HealthAction,
  HealthFinding,
} from "../../core/wire/messages/health_verdict.ts";

const CRITICAL: readonly FindingCode[] = [
  "no_response",
  "no_leader",
  "no_quorum",
  "leader_unconfirmed",
  "all_stuck",
  "writes_blocked",
  "state_divergence",
  "stuck",
  "one_copy",
  "disk_full",
  "disk_stalled",
  "data_directory_lost",
  "store_full",
  "witness_disk",
  "cloned_node",
  "forked_cluster",
];

/** A drained node is planned maintenance, and a wrong address does not affect this cluster. */
const INFO: readonly FindingCode[] = [
  "drained",
  "uninitialized_node",
  "other_cluster",
  "other_cluster_suspected",
];

/** The severity of every finding with this code. */
function severityOf(code: FindingCode): HealthFinding["severity"] {
  return CRITICAL.includes(code) ? "critical" : INFO.includes(code) ? "info" : "warning";
}

/** A finding about the whole cluster, without actions, unless `details` has them. */
export function finding(
  code: FindingCode,
  message: string,
  { nodes = [], actions = [] }: Partial<Pick<HealthFinding, "nodes" | "actions">> = {},
): HealthFinding {
  return { code, severity: severityOf(code), nodes, message, actions };
}

/** An action, with the command that performs it if there is one. */
export function action(code: ActionCode, text: string, command?: string): HealthAction {
  return { code, text, command: command ?? null };
}

/** Marks every action after the first as an alternative, so that they are not read as steps. */
export function alternatives(actions: readonly HealthAction[]): HealthAction[] {
  return actions.map((one, at) => at === 0 ? one : { ...one, text: `alternatively, ${one.text}` });
}
