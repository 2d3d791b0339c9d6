/**
 * Decides whether a voting server is a safe target for a leadership transfer. An unfit server would
 * not campaign, could not serve clients, or would transfer leadership back.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { TcpTransport } from "../../../core/transport/tcp_transport.ts";

export type Unfitness =
  | "unreachable"
  | "not_accepting"
  | "no_space"
  | "wrong_state"
  | "apply_behind"
  | "log_behind";

/**
 * Returns the reason why a server is unfit to become the leader, or null. The reason is
 * `log_behind` only if nothing else is wrong.
 */
export function unfitnessOf(
  transport: TcpTransport,
  driver: DriverLoop,
  id: NodeId,
): Unfitness | null {
  const { consensus } = driver;
  const state = transport.stateOf(id);
  if (state === null || !consensus.isUp(id)) return "unreachable";
  if ((state.acceptance ?? "open") !== "open") return "not_accepting";
  if (consensus.status().withoutRoom.includes(id)) return "no_space";
  if (driver.checks.alarms.some(({ nodeId }) => nodeId === id)) return "wrong_state";
  if (consensus.applyBehind.includes(id)) return "apply_behind";
  return consensus.isCaughtUp(id) ? null : "log_behind";
}

export function fitTargets(transport: TcpTransport, driver: DriverLoop): NodeId[] {
  return otherServers(driver).filter((id) => unfitnessOf(transport, driver, id) === null);
}

/** Returns the voting servers except this node. */
export function otherServers({ consensus }: DriverLoop): NodeId[] {
  const servers = votingServers(consensus.configuration).map(({ id }) => id);
  return servers.filter((id) => id !== consensus.nodeId);
}
