/** Wraps a versioned state machine so that tests can use it like an unversioned one. */
import type { ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { ApplyContext, StateMachine } from "../../core/state_machine/state_machine.ts";
import { VersionInForce } from "../../core/state_machine/version_in_force.ts";
import type { MachineVersion } from "../../base/types.ts";

/** The extra methods are present only if the state machine declares versions. */
export interface MachineAsVersion extends StateMachine {
  /** True if `command` requires a later version than the active one. */
  isTooEarly?(command: Uint8Array): boolean;
  raise?(version: MachineVersion, context: ApplyContext): void;
  /** Sets the version of the next snapshot to restore, without running an upgrade. */
  skipTo?(version: MachineVersion): void;
}

/** The context of the upgrade that sets the initial version of a new cluster. */
const FIRST_ENTRY: ApplyContext = { index: 0, term: 1, logTimeMs: 0 };

/**
 * A null `given` selects the newest version. An unversioned state machine is returned unchanged.
 */
export function asVersion(machine: ToldMachine, given: MachineVersion | null): MachineAsVersion {
  const inForce = new VersionInForce(machine);
  if (!inForce.isTold) return machine;
  let version = given ?? inForce.versions.newest;
  /** Upgrades lazily, because a state machine that starts from a snapshot must not be upgraded. */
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
