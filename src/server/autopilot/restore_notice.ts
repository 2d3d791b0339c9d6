/**
 * Reports to other nodes that this node is still restoring a backup.
 *
 * A restored node applies its log before it opens its port, which can take long. Nodes without data
 * wait for an unreachable node only for `--restore-after`, and would then restore a second cluster.
 * A temporary listener on the node's port therefore responds to them meanwhile.
 *
 * @module
 */
import { refuseHello } from "../../wire/messages/hello.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { silentLogger } from "../../base/logger.ts";
import { Port } from "../node/port/port.ts";
import { emptyBootstrapState } from "../startup/startup_facts.ts";
import type { AutopilotOptions } from "./autopilot_options.ts";

/**
 * Refuses each handshake with the claim that this node creates the cluster, so that the other nodes
 * wait (listed_creator.ts). The reply names no cluster id, so another node can still restore if
 * this one is lost. Returns an idempotent function that frees the port.
 */
export async function announceRestore(
  options: AutopilotOptions,
  { nodeId, instanceId, clusterName }: Identity,
): Promise<() => Promise<void>> {
  // `named` has the settings of a node with a configured id. A node that uses discovery may lack
  // them, and then announces no address.
  const address = options.named?.address ?? "";
  const reply = {
    ...refuseHello("notReady", `Node ${nodeId} is still loading its restored data`),
    ...options.program,
    clusterName,
    nodeId,
    address,
    instanceId,
    // `newcomer` describes a node that has no cluster yet. These values mean that it has decided to
    // restore, and has written that decision to disk. Other nodes wait for such a node.
    newcomer: { ...emptyBootstrapState(instanceId), restores: true, isWritten: true },
  };
  const port = new Port(options.runtime, { ...options, nodeId, logger: silentLogger });
  try {
    await port.certificate?.open(options.dataPath);
    await port.listen(() => reply);
  } catch (error) {
    await port.close();
    throw error;
  }
  if (address !== "") port.advertise(address);
  let closed: Promise<void> | undefined;
  return () => closed ??= port.close();
}
