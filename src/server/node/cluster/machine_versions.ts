/**
 * Reports the state machine versions of a running node, and rejects joining nodes that lack a
 * required version or run another kind of state machine.
 *
 * @module
 */
import {
  describeKind,
  NEWER_MACHINE_FIX,
  olderRulesFix,
  otherKindFix,
} from "../../../base/advice/state_machine_advice.ts";
import type { MembershipRequest } from "../../../core/driver/requests/requests.ts";
import { RefusedError } from "../../../base/errors.ts";
import { describeVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import {
  ANY_ID,
  type MachineVersion,
  machineVersionOf,
  ONE_MACHINE_VERSION,
} from "../../../base/types.ts";
import type { MachineStatus } from "../../../wire/messages/node_status.ts";
import { describeUpgradeWait } from "../../../core/driver/requests/upgrade_advice.ts";
import { isOtherKind } from "../../startup/decide_kind.ts";
import { declarationOf } from "../options/derived_options.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

type Deps = Dependencies<"options" | "storage">;

/**
 * Returns the state machine versions for the node's status. Returns null on a witness, or if no
 * member is known to declare versions.
 */
export function machineStatus(deps: Deps, driver: DriverLoop): MachineStatus | null {
  if (driver.consensus.isWitness) return null;
  const { isVersioned, version, versions } = driver.gate.activeVersion;
  const waits = driver.consensus.versionWaits().map(describeUpgradeWait);
  if (!isVersioned && waits.length === 0) return null;
  return { version, ...versions, needed: neededVersion(deps, driver), waits };
}

/**
 * On the leader, throws a RefusedError if a joining node lacks a state machine version that the
 * snapshot or the log needs, or if it runs another kind of state machine.
 */
export function checkJoiner(deps: Deps, driver: DriverLoop, request: MembershipRequest): void {
  const { configuration, isLeader, nodeId } = driver.consensus;
  // A node that does not support the cluster's format is rejected elsewhere.
  if (!isLeader || (request.formatMax ?? 0) < configuration.format) return;
  const ids = request.changes.map(({ id }) => id).join(", ");
  const who = ids === String(ANY_ID) ? "The joining node" : `Node ${ids}`;
  const { machineKind } = declarationOf(deps.options);
  // A witness that restarts without its option declares the default kind while it repairs itself.
  const isWitness = request.changes.every(({ action, id }) =>
    action === "addWitness" || (id !== ANY_ID && id === configuration.witness)
  );
  if (!isWitness && isOtherKind(request.machineKind, machineKind)) {
    throw new RefusedError(
      `${who} runs ${describeKind(request.machineKind)}, but the cluster runs ` +
        describeKind(machineKind),
      [],
      {
        fix: [otherKindFix(machineKind!, request.machineKind)],
        reasonCode: "machine_kind_differs",
      },
    );
  }
  const own = request.machineVersions ?? ONE_MACHINE_VERSION;
  const needed = { oldest: neededVersion(deps, driver), newest: machineVersionOf(configuration) };
  const isOlder = own.newest < needed.newest;
  if (!isOlder && own.oldest <= needed.oldest) return;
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

/** Returns the oldest version that this node's snapshot and log need. See `lastUnsentIndex`. */
function neededVersion({ storage }: Deps, { gate }: DriverLoop): MachineVersion {
  const { latest } = storage.snapshots;
  return latest === null
    ? gate.activeVersion.firstVersion
    : machineVersionOf(latest.meta.configuration);
}
