/**
 * Wraps a versioned state machine so that tests can use it like an unversioned one. The wrapper
 * passes the active version to each call, as a node does.
 *
 * @module
 */
import type { ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { ApplyContext, StateMachine } from "../../core/state_machine/state_machine.ts";
import { VersionInForce } from "../../core/state_machine/version_in_force.ts";
import type { MachineVersion } from "../../base/types.ts";

/**
 * A state machine with extra methods for tests. The methods are present only if it declares
 * versions.
 */
export interface MachineAsVersion extends StateMachine {
  /** True if `command` requires a later version than the active one. */
  isTooEarly?(command: Uint8Array): boolean;
  /** Upgrades to `version`, as if the log entry in `context` had activated it. */
  raise?(version: MachineVersion, context: ApplyContext): void;
  /** Sets the version of the next snapshot to restore, without running an upgrade. */
  skipTo?(version: MachineVersion): void;
}

/** The context of the upgrade that sets the initial version of a new cluster. */
const FIRST_ENTRY: ApplyContext = { index: 0, term: 1, logTimeMs: 0 };

/**
 * Wraps `machine` to run at version `given`, or at its newest version if `given` is null. Returns
 * an unversioned state machine unchanged.
 */
export function asVersion(machine: ToldMachine, given: MachineVersion | null): MachineAsVersion {
  const inForce = new VersionInForce(machine);
  if (!inForce.isTold) return machine;
  let version = given ?? inForce.versions.newest;
  /**
   * Upgrades lazily on first use, because a state machine that starts from a snapshot must not
   * receive an upgrade call.
   */
  const raised = (): VersionInForce => {
    inForce.raise(version, FIRST_ENTRY);
    return inForce;
  };
  const { refusal, nextDeadlineMs, tick, stateHash } = machine;
  return {
    isTooEarly: (command) => inForce.neededBy(command) > version,
    raise: (next, context) => raised().raise(version = next, context),
    skipTo: (next) => void (version = next),
    apply: (command, context) => machine.apply(command, raised().ofEntry(context)),
    query: (query, context) => machine.query(query, raised().ofQuery(context)),
    takeSnapshot: () => machine.takeSnapshot(...raised().told),
    restoreSnapshot: (chunks) => {
      inForce.restore(version);
      return machine.restoreSnapshot(chunks, ...inForce.told);
    },
    ...(refusal && { refusal: (command) => refusal.call(machine, command, ...raised().told) }),
    ...(nextDeadlineMs && {
      nextDeadlineMs: () => {
        raised();
        return nextDeadlineMs.call(machine);
      },
    }),
    ...(tick && { tick: (context) => tick.call(machine, raised().ofEntry(context)) }),
    ...(stateHash && { stateHash: () => stateHash.call(machine, ...raised().told) }),
  };
}
