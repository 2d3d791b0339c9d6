/** Wraps a versioned state machine so that tests can use it like an unversioned one. */
import type { VersionAwareMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { ApplyContext, StateMachine } from "../../core/state_machine/state_machine.ts";
import { ActiveVersion } from "../../core/state_machine/active_version.ts";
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
 * Wraps a versioned state machine so that it runs as the version `given`. A null `given` selects
 * the newest version. An unversioned state machine is returned unchanged.
 */
export function asVersion(
  machine: VersionAwareMachine,
  given: MachineVersion | null,
): MachineAsVersion {
  const active = new ActiveVersion(machine);
  if (!active.isVersioned) return machine;
  let version = given ?? active.versions.newest;
  /** Upgrades lazily, because a state machine that starts from a snapshot must not be upgraded. */
  const current = (): ActiveVersion => {
    active.upgradeTo(version, FIRST_ENTRY);
    return active;
  };
  const { refusal, nextDeadlineMs, tick, stateHash, canonicalState } = machine;
  return {
    isTooEarly: (command) => active.neededBy(command) > version,
    raise: (next, context) => current().upgradeTo(version = next, context),
    skipTo: (next) => void (version = next),
    apply: (command, context) => machine.apply(command, current().applyContext(context)),
    query: (query, context) => machine.query(query, current().queryContext(context)),
    takeSnapshot: () => machine.takeSnapshot(...current().versionArgs),
    restoreSnapshot: (chunks) => {
      active.restore(version);
      return machine.restoreSnapshot(chunks, ...active.versionArgs);
    },
    ...(refusal &&
      { refusal: (command) => refusal.call(machine, command, ...current().versionArgs) }),
    ...(nextDeadlineMs && {
      nextDeadlineMs: () => {
        current();
        return nextDeadlineMs.call(machine);
      },
    }),
    ...(tick && { tick: (context) => tick.call(machine, current().applyContext(context)) }),
    ...(stateHash && { stateHash: () => stateHash.call(machine, ...current().versionArgs) }),
    ...(canonicalState &&
      { canonicalState: () => canonicalState.call(machine, ...current().versionArgs) }),
  };
}
