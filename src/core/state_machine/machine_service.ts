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
import type { HookedStateMachine } from "./hooked_state_machine.ts";
import { beginSnapshot, type ToldVersion } from "./machine_snapshot.ts";
import { versionsOf } from "./versioned_state_machine.ts";

interface Service {
  isUnderWay: boolean;
  /** Null if the state is too large or the snapshot failed. */
  readonly firstState: readonly Uint8Array[] | null;
}

const services = new WeakMap<HookedStateMachine, Service>();

/**
 * Resets the state machine if it was used before. Returns a function that releases it.
 *
 * @throws {InvalidRequestError} If another node is using the state machine, or the reset fails.
 */
export async function beginService(machine: HookedStateMachine): Promise<() => void> {
  const earlier = services.get(machine);
  if (earlier?.isUnderWay === true) {
    throw new InvalidRequestError(
      "Cannot use stateMachine: another node in this program already uses it, so each command " +
        "would be applied twice. Create one state machine per node",
    );
  }
  const service = earlier ?? { isUnderWay: true, firstState: stateOf(machine) };
  service.isUnderWay = true;
  services.set(machine, service);
  const end = (): void => {
    service.isUnderWay = false;
  };
  if (!earlier?.firstState) return end;
  try {
    machine.useFormat?.(FORMAT_MIN);
    await machine.restoreSnapshot(each(earlier.firstState), ...firstVersion(machine));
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
 * Returns null if the state is too large. A state machine that persists its own state may start
 * large, but it tracks its applied entries and needs no reset.
 */
function stateOf(machine: HookedStateMachine): Uint8Array[] | null {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    const snapshot = beginSnapshot(machine, ...firstVersion(machine));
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

function firstVersion(machine: HookedStateMachine): ToldVersion {
  const versions = versionsOf(machine);
  return versions === null ? [] : [{ version: versions.oldest }];
}

async function* each(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield chunk.slice();
}
