/**
 * Decides whether a node can be stopped without stopping writes. Findings that do not affect the
 * quorum, such as a late backup, are ignored.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { HealthVerdict } from "../../wire/messages/health_verdict.ts";
import type { ClusterState } from "./cluster_state.ts";
import { survivesLossOf } from "./tolerance.ts";

/**
 * True if the cluster keeps its quorum after member `id` stops. If `id` is null, this must hold for
 * each single member.
 */
export function isSafeToStop(
  state: ClusterState,
  verdict: HealthVerdict,
  id: NodeId | null,
): boolean {
  if (verdict.status === "no_quorum") return false;
  const ids = id === null ? state.members.map((member) => member.id) : [id];
  return ids.every((one) => survivesLossOf(state, one));
}
