/**
 * Wraps a typed state machine so that it receives dates, random seeds and the leader's internal
 * commands, as it does in a node. No effect function runs.
 */
import { FORMAT_MAX, MACHINE_VERSION_MIN, type Stamp } from "../../base/types.ts";
import type { HookedStateMachine } from "../../core/state_machine/hooked_state_machine.ts";
import type { MachineAgenda } from "../../core/state_machine/machine_agenda.ts";
import type { ApplyContext, VersionContext } from "../../core/state_machine/state_machine.ts";
import type { VersionedStateMachine } from "../../core/state_machine/versioned_state_machine.ts";
import { WALL_START_MS } from "../simulator/world/simulated_clock.ts";
import { agendaOf, stampingOf } from "../../core/state_machine/store_adapter.ts";

type Machine = HookedStateMachine & Partial<VersionedStateMachine>;

/** The leader's decision for each command. Replicas share it, because a schema runs only once. */
export type StampedLog = Map<string, Uint8Array | { readonly reason: string }>;

/** The limit ends a timer that schedules itself without a delay. */
const TIMERS_PER_COMMAND_MAX = 4;
const COMMANDS_PER_OUTCOME = 3;
const COMMANDS_PER_JUMP = 40;
/** While timers are pending, the date jumps ahead by these amounts: from a second to over a year. */
const JUMPS_MS = [1e3, 1e5, 1e7, 1e9, 4e10];

function clockJumpMsAt(index: number): number {
  return JUMPS_MS[index / COMMANDS_PER_JUMP - 1] ?? 0;
}

/**
 * Yields the internal commands that follow the command at `index`. Every outcome is a failure,
 * because only the effect's function could supply a result.
 */
function* internalCommands(
  agenda: MachineAgenda,
  index: number,
  dateMs: number,
): Generator<Uint8Array> {
  // This records a jump in the state, even if the command was refused and no timer is due.
  if (agenda.nextDueMs < Infinity && clockJumpMsAt(index) > 0) yield agenda.timerCommand;
  for (let count = 0; count < TIMERS_PER_COMMAND_MAX && agenda.nextDueMs <= dateMs; count += 1) {
    yield agenda.timerCommand;
  }
  if (index % COMMANDS_PER_OUTCOME !== 0) return;
  let oldest: string | undefined;
  agenda.setEffectListener(({ id }) => oldest ??= id);
  agenda.setEffectListener(null);
  if (oldest !== undefined) {
    yield agenda.failureCommand(oldest, new Error("Contract tests run no effects"));
  }
}

function stampAt({ index, logTimeMs }: ApplyContext): Stamp {
  return { wallMs: WALL_START_MS + logTimeMs, isAgreed: true, seed: `${index}` };
}

/**
 * Wraps a typed state machine so that it receives dates, seeds and internal commands, as in a node.
 * Any other state machine is returned unchanged.
 */
export function withStamps(machine: Machine, log: StampedLog): Machine {
  const stamping = stampingOf(machine);
  if (stamping === null) return machine;
  machine.useFormat!(FORMAT_MAX);
  const agenda = agendaOf(machine)!;
  const { machineVersions } = machine;
  return {
    ...(machineVersions && { machineVersions }),
    apply: (command, context: ApplyContext & Partial<VersionContext>) => {
      const { index, logTimeMs, version = MACHINE_VERSION_MIN } = context;
      const wallMs = Math.max(stampAt(context).wallMs, stamping.lastTimeMs + 1) +
        (agenda.nextDueMs < Infinity ? clockJumpMsAt(index) : 0);
      const stamp = { ...stampAt(context), wallMs, logTimeMs, version };
      const key = `${index} ${version} ${wallMs} ${command}`;
      const entry = log.get(key) ?? stamping.stamp(command, { ...stamp, isFromClient: true });
      log.set(key, entry);
      const result = "reason" in entry
        ? new TextEncoder().encode(entry.reason)
        : machine.apply(entry, context);
      for (const internal of internalCommands(agenda, index, wallMs)) {
        stamp.seed += "+";
        machine.apply(stamping.stamp(internal, stamp) as Uint8Array, context);
      }
      return result;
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
