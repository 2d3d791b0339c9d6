/**
 * The versions of the state machine at a node that takes part: what it says of them, and whom it
 * cannot take in for their sake.
 *
 * @module
 */
import {
  NEWER_MACHINE_FIX,
  olderRulesFix,
} from "../../../core/state_machine/state_machine_advice.ts";
import type { MembershipRequest } from "../../../core/driver/requests/requests.ts";
import { RefusedError } from "../../../base/errors.ts";
import { describeVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import {
  ANY_ID,
  type MachineVersion,
  machineVersionOf,
  ONE_MACHINE_VERSION,
} from "../../../base/types.ts";
import type { MachineStatus } from "../../../core/wire/messages/node_status.ts";
import type { Running, ThisNode } from "../this_node.ts";
import { describeWait } from "../../../core/driver/requests/upgrade_advice.ts";

/** The versions as this node sees them; null where no member is known to say any. */
export function machineStatus(node: ThisNode, running: Running): MachineStatus | null {
  if (running.consensus.isWitness) return null;
  const { isTold, version, versions } = running.gate.inForce;
  const waits = running.consensus.versionWaits().map(describeWait);
  if (!isTold && waits.length === 0) return null;
  return { version, ...versions, needed: neededVersion(node, running), waits };
}

/**
 * At a leader: refuses a node that asks to join, and lacks a version of what it would be sent.
 *
 * @throws {RefusedError} If it does.
 */
export function checkJoiner(node: ThisNode, running: Running, request: MembershipRequest): void {
  const { configuration, isLeader, nodeId } = running.consensus;
  // One that cannot read the format is told that.
  if (!isLeader || (request.formatMax ?? 0) < configuration.format) return;
  const own = request.machineVersions ?? ONE_MACHINE_VERSION;
  const needed = { oldest: neededVersion(node, running), newest: machineVersionOf(configuration) };
  const isOlder = own.newest < needed.newest;
  if (!isOlder && own.oldest <= needed.oldest) return;
  const ids = request.changes.map(({ id }) => id).join(", ");
  const who = ids === String(ANY_ID) ? "The joining node" : `Node ${ids}`;
  throw new RefusedError(
    `${who} supports ${describeVersions(own)} of the state machine, but the cluster's data ` +
      `requires ${describeVersions(needed)}`,
    [],
    {
      fix: isOlder ? NEWER_MACHINE_FIX : olderRulesFix(`node ${nodeId} (the leader)`),
      reasonCode: "machine_version_missing",
    },
  );
}

/** The oldest version that its snapshot or its log needs: see `lastUnsentIndex`. */
function neededVersion({ storage }: ThisNode, { gate }: Running): MachineVersion {
  const { latest } = storage.snapshots;
  return latest === null ? gate.inForce.first : machineVersionOf(latest.meta.configuration);
}
