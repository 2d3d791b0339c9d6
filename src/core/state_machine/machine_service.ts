/**
 * The record of the state machines in this process that serve a node. A program may start its node
 * again with the machine that it has; the log is applied from its beginning then, and on top of
 * itself it would count everything twice. So the machine is set back to the state that it came
 * with.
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
  /** The state before the first service. Null for one that is large or cannot be told. */
  readonly firstState: readonly Uint8Array[] | null;
}

const services = new WeakMap<HookedStateMachine, Service>();

/**
 * Has a machine serve a node, from the state that it came with.
 *
 * @returns Ends the service.
 * @throws {InvalidRequestError} If it serves another node.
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

/** A machine that keeps its state by itself may come with much, and knows what it has applied. */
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
    // It is told of that when the node takes a snapshot.
    return null;
  }
}

/** A machine comes with the state of its oldest version. */
function firstVersion(machine: HookedStateMachine): ToldVersion {
  const versions = versionsOf(machine);
  return versions === null ? [] : [{ version: versions.oldest }];
}

async function* each(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield chunk.slice();
}
