/**
 * Tracks which state machine objects in this process are in use by a node.
 *
 * A restarted node replays its log. If it reuses a state machine object, that object is first reset
 * to its initial state, so that no command is applied twice.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import { FIRST_STATE_BYTES_MAX } from "../../base/limits.ts";
import { FORMAT_MIN } from "../../base/types.ts";
import { beginSnapshot, type VersionArgs } from "./machine_snapshot.ts";
import { isPersistent } from "./persistent_state_machine.ts";
import type { StateMachine } from "./state_machine.ts";
import type { Store } from "./store.ts";
import { declaredVersions } from "./versioned_state_machine.ts";

interface MachineUsage {
  isInUse: boolean;
  /** Null if the state is too large or the snapshot failed. Absent until the first open succeeds. */
  initialState?: readonly Uint8Array[] | null;
}

const usages = new WeakMap<StateMachine, MachineUsage>();

const initialStates = new WeakMap<StateMachine, Uint8Array[] | null>();

/**
 * Returns a snapshot of the state machine's initial state, for resetting it later. The first call
 * takes the snapshot. Returns null if it is too large or has failed.
 */
function initialStateOf(machine: StateMachine): readonly Uint8Array[] | null {
  // `openFiles` sets the state of a persistent state machine, so it needs no reset.
  if (isPersistent(machine)) return null;
  const known = usages.get(machine)?.initialState;
  if (known !== undefined) return known;
  if (!initialStates.has(machine)) initialStates.set(machine, snapshotIfSmall(machine));
  return initialStates.get(machine) ?? null;
}

/**
 * Resets the state machine if it was used before. Returns a function that releases it.
 *
 * @param open Opens the state machine. It is called only if no other node is using it.
 * @throws {InvalidRequestError} If another node is using the state machine, or the reset fails.
 */
export async function acquireMachine(
  store: Store,
  open?: () => Promise<void>,
): Promise<() => void> {
  const { machine } = store;
  const earlier = usages.get(machine);
  if (earlier?.isInUse === true) {
    throw new InvalidRequestError(
      "Cannot use stateMachine: another node in this program already uses it, so each command " +
        "would be applied twice. Create one state machine per node",
    );
  }
  const usage: MachineUsage = earlier ?? { isInUse: true };
  usage.isInUse = true;
  usages.set(machine, usage);
  const end = (): void => {
    usage.isInUse = false;
  };
  try {
    if (open !== undefined) await open();
  } catch (error) {
    end();
    throw error;
  }
  const { initialState } = usage;
  if (initialState === undefined) usage.initialState = initialStateOf(machine);
  if (!initialState) return end;
  try {
    store.formats.useFormat(FORMAT_MIN);
    await machine.restoreSnapshot(streamChunkCopies(initialState), ...oldestVersionArgs(machine));
    return end;
  } catch (cause) {
    end();
    throw new InvalidRequestError(
      "Cannot reuse stateMachine: it failed to restore the snapshot of its initial state: " +
        `${cause instanceof Error ? cause.message : cause}`,
      { cause, fix: ["create a new state machine for each start"] },
    );
  }
}

/**
 * Makes `acquireMachine` reset `machine` to the initial state of `previous`. Two instances of one
 * class need this if they keep their state in module variables.
 */
export function inheritInitialState(machine: StateMachine, previous: StateMachine): void {
  const initialState = usages.get(previous)?.initialState;
  if (initialState && !usages.has(machine)) usages.set(machine, { isInUse: false, initialState });
}

/** Returns null if the state is too large to keep a copy. Such a state machine is not reset. */
function snapshotIfSmall(machine: StateMachine): Uint8Array[] | null {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    const snapshot = beginSnapshot(machine, ...oldestVersionArgs(machine));
    for (let next = snapshot.next(); next.done !== true; next = snapshot.next()) {
      bytes += next.value.length;
      if (bytes > FIRST_STATE_BYTES_MAX) {
        snapshot.return?.();
        return null;
      }
      chunks.push(next.value.slice());
    }
    return chunks;
  } catch {
    // The error is reported later, when the node takes a regular snapshot.
    return null;
  }
}

function oldestVersionArgs(machine: StateMachine): VersionArgs {
  const versions = declaredVersions(machine);
  return versions === null ? [] : [{ version: versions.oldest }];
}

export async function* streamChunkCopies(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield chunk.slice();
}
