/**
 * Detects a cluster that has a leader and a quorum, but to which a new client cannot send a write.
 * A linearizable read does not show this, because followers confirm reads over peer connections.
 *
 * @module
 */
import { isValidityCode } from "../../base/reason_codes.ts";
import type { HealthFinding } from "../../wire/messages/health_verdict.ts";
import { notesOf } from "../../wire/messages/status_notes.ts";
import type { ClusterState, MemberState } from "./cluster_state.ts";
import { action, finding } from "./finding.ts";

/**
 * Returns a finding if new clients cannot connect to write. Uses the reference node's note, and
 * also the observer's own evidence. The note can be a keepalive interval old.
 */
export function blockedClientFindings(state: ClusterState): HealthFinding[] {
  const { members, newestStatus, leaderId } = state;
  const servers = members.filter(({ id, presence }) =>
    id !== newestStatus.witness?.id && (presence === "responding" || presence === "connected")
  );
  const leader = servers.find(({ id }) => id === leaderId);
  if (leader === undefined) return [];
  const evidence = hasInvalidCertificate(leader)
    ? `new clients cannot write, because leader ${leader.id} accepts no connections: ` +
      leader.failure!.detail
    : servers.every((one) => isAtConnectionLimit(one) || hasInvalidCertificate(one))
    ? "new clients cannot write, because no server accepts their connections"
    : undefined;
  const message = evidence ??
    notesOf(newestStatus).find(({ code }) => code === "clients_blocked")?.message;
  if (message === undefined) return [];
  const fix = action(
    "check_node",
    "renew each node certificate that has expired, and close unused client connections",
  );
  return [finding("clients_blocked", message, { nodes: [leader.id], actions: [fix] })];
}

function hasInvalidCertificate({ failure }: MemberState): boolean {
  return isValidityCode(failure?.reasonCode);
}

function isAtConnectionLimit({ own }: MemberState): boolean {
  return own !== null && notesOf(own).some(({ code }) => code === "connection_limit");
}
