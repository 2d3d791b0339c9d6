/** Wraps a typed state machine so that it receives dates and random seeds, as it does in a node. */
import { FORMAT_MAX, MACHINE_VERSION_MIN, type Stamp } from "../../base/types.ts";
import type { HookedStateMachine } from "../../core/state_machine/hooked_state_machine.ts";
import { stampingOf } from "../../core/state_machine/machine_stamping.ts";
import type { ApplyContext, VersionContext } from "../../core/state_machine/state_machine.ts";
import type { VersionedStateMachine } from "../../core/state_machine/versioned_state_machine.ts";
import { WALL_START_MS } from "../simulator/world/simulated_clock.ts";

type Machine = HookedStateMachine & Partial<VersionedStateMachine>;

/** The leader's decision for each command. Replicas share it, because a schema runs only once. */
export type StampedLog = Map<string, Uint8Array | { readonly reason: string }>;

function stampAt({ index, logTimeMs }: ApplyContext): Stamp {
  return { wallMs: WALL_START_MS + logTimeMs, isAgreed: true, seed: `${index}` };
}

/** Any other state machine is returned unchanged. */
export function withStamps(machine: Machine, log: StampedLog): Machine {
  const stamping = stampingOf(machine);
  if (stamping === null) return machine;
  machine.useFormat!(FORMAT_MAX);
  const { machineVersions } = machine;
  return {
    ...(machineVersions && { machineVersions }),
    apply: (command, context: ApplyContext & Partial<VersionContext>) => {
      const { index, logTimeMs, version = MACHINE_VERSION_MIN } = context;
      const key = `${index} ${version} ${command}`;
      const entry = log.get(key) ??
        stamping.stamp(command, { ...stampAt(context), logTimeMs, version });
      log.set(key, entry);
      if ("reason" in entry) return new TextEncoder().encode(entry.reason);
      return machine.apply(entry, context);
    },
    upgrade: (context) => {
      stamping.useUpgradeStamp(stampAt(context));
      machine.upgrade!(context);
    },
    query: (query, context) => stamping.repeatably(() => machine.query(query, context)),
    versionOf: (command) => machine.versionOf!(command),
    takeSnapshot: () => machine.takeSnapshot(),
    restoreSnapshot: (chunks) => machine.restoreSnapshot(chunks),
    stateHash: () => machine.stateHash!(),
    canonicalState: () => machine.canonicalState!(),
  };
}
