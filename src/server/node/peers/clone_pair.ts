/**
 * Decides which of two processes with the same member identity keeps running. The process that
 * started later is the clone, and must exit.
 *
 * An observer (a node that has seen both processes) orders them by their uptimes, and sends that
 * order to both in a notice. If the processes started at about the same time, network delay can
 * make two observers propose different orders. So each process records the first order that it
 * receives, and acknowledges every notice with that order. The order recorded by the process with
 * the smaller id is final. All observers therefore agree, without using a wall clock.
 *
 * An acknowledgement contains the random id of the other process. This proves that its sender was
 * still running after the other process started. So an ordinary restart is never mistaken for a
 * clone: the previous process cannot send such an acknowledgement.
 *
 * @module
 */
import type { Address } from "../../../base/types.ts";
import type { ClonePair } from "../../../core/wire/messages/hello.ts";

export interface SeenProcess {
  readonly id: string;
  readonly address: Address;
  /** The start time of the process, on the observer's monotonic clock. */
  readonly startedAtMs: number;
}

/** The limit on the processes, and on the pairs, that are stored for one member. */
const REMEMBERED_MAX = 16;

export function proposePair(first: SeenProcess, second: SeenProcess): ClonePair {
  const [earlier, later] = first.startedAtMs <= second.startedAtMs
    ? [first, second]
    : [second, first];
  return {
    earlierId: earlier.id,
    laterId: later.id,
    earlierAddress: earlier.address,
    laterAddress: later.address,
    isConfirmed: false,
  };
}

/** Returns the final order from acknowledgements keyed by process id, or null until both arrive. */
export function confirmPair(acks: ReadonlyMap<string, ClonePair>): ClonePair | null {
  if (acks.size < 2) return null;
  const deciderId = [...acks.keys()].reduce((a, b) => a < b ? a : b);
  return { ...acks.get(deciderId)!, isConfirmed: true };
}

/** Returns the id of the other process in the pair, or null if `id` is not in the pair. */
export function otherInPair({ earlierId, laterId }: ClonePair, id: string): string | null {
  if (earlierId === laterId) return null;
  return id === earlierId ? laterId : id === laterId ? earlierId : null;
}

/** Sets an entry, and evicts the least recently set entry if the map is full. */
export function remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}
