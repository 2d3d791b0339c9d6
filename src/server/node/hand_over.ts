/**
 * The first phase of a graceful stop, which transfers leadership and finishes the accepted
 * requests.
 *
 * @module
 */
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import type { NodeParts } from "./node_parts.ts";
import type { Running } from "./this_node.ts";

/**
 * Resolves early if no other voter is connected, because nothing can be committed then. That is
 * common, because an application often stops all its nodes together.
 *
 * @param client The node's embedded client, or null if the application has not used it.
 */
export function handOverAndDrain(
  parts: NodeParts,
  running: Running,
  client: RaftClient | null,
): Promise<void> {
  const { clock, options, timing, transport } = parts.node;
  const others = running.consensus.configuration.voters.filter(({ id }) => id !== options.nodeId);
  return new Promise((resolve) => {
    let timer: TimerHandle | null = null;
    const checkVoters = (): void => {
      timer = null;
      if (others.some(({ id }) => transport.isConnected(id))) {
        timer = clock.setTimer(checkVoters, timing.heartbeatMs);
      } else resolve();
    };
    if (others.length > 0) checkVoters();
    drain(parts, running, client).then(() => {
      if (timer !== null) clock.clearTimer(timer);
      resolve();
    });
  });
}

/**
 * The driver keeps serving until the clients of the gateways have disconnected, because they do not
 * retry a rejected request. Other clients are disconnected after the leadership transfer, so that
 * they can find the new leader.
 */
async function drain(
  { node, clients, etcd, api, acceptance, calls }: NodeParts,
  running: Running,
  client: RaftClient | null,
): Promise<void> {
  const { consensus, driver } = running;
  const gatewaysLeft = Promise.all([etcd?.leave(), api?.leave()]);
  await client?.settled();
  if (consensus.isLeader) {
    const transfer = () => driver.transferLeadership(acceptance.preferredTarget(running));
    await (calls?.whilePaused(transfer) ?? transfer()).catch(() => {});
  }
  const clientsLeft = clients.leave().then((streams) => node.port.linger(streams));
  await gatewaysLeft;
  if (calls !== null) await calls.whilePaused(() => calls.close());
  await Promise.all([driver.drain(), clientsLeft]);
}
