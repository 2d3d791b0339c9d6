/**
 * A state machine that says its versions, as one that says none: it is told its version as a node
 * tells it, so that tests need not.
 *
 * @module
 */
import type { ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { ApplyContext, StateMachine } from "../../core/state_machine/state_machine.ts";
import { VersionInForce } from "../../core/state_machine/version_in_force.ts";
import type { MachineVersion } from "../../base/types.ts";

/** A machine, and what it has besides where it says its versions. */
export interface MachineAsVersion extends StateMachine {
  /** Whether a command needs a later version. */
  isTooEarly?(command: Uint8Array): boolean;
  /** An entry raises the version. */
  raise?(version: MachineVersion, context: ApplyContext): void;
  /** The snapshot that it restores next has this version. */
  skipTo?(version: MachineVersion): void;
}

/** Where a new cluster gets its version. */
const FIRST_ENTRY: ApplyContext = { index: 0, term: 1, logTimeMs: 0 };

/** The machine under a version, its newest for null; one that says none as it is. */
export function asVersion(machine: ToldMachine, given: MachineVersion | null): MachineAsVersion {
  const inForce = new VersionInForce(machine);
  if (!inForce.isTold) return machine;
  let version = given ?? inForce.versions.newest;
  /** Not before it is used: a machine that begins with a snapshot gets no upgrade. */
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
