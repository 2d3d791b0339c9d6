/**
 * The rule that decides which of two copies of a member keeps running.
 *
 * An observer orders two processes by their uptimes and proposes that order to both. Network delay
 * can make two observers propose different orders for processes that started together. So each
 * process records the first order that it receives, and acknowledges every notice with that order.
 * The record of the process with the smaller id is final. All observers therefore agree, and no
 * wall clock is involved.
 *
 * An acknowledgement contains the random id of the other process, which proves that its sender was
 * running after the other process started. The predecessor of a restarted node can never send one.
 *
 * @module
 */
import type { Address } from "../../../base/types.ts";
import type { ClonePair } from "../../../core/wire/messages/hello.ts";

/** A process as an observer has seen it. */
export interface SeenProcess {
  readonly id: string;
  readonly address: Address;
  /** When it started, on the monotonic clock of the observer. */
  readonly startedAtMs: number;
}

/** How many processes and pairs are remembered for one member. */
const REMEMBERED_MAX = 16;

/** The order that an observer proposes. */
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

/** The final order, from the acknowledgements by process id. Null until both have arrived. */
export function confirmPair(acks: ReadonlyMap<string, ClonePair>): ClonePair | null {
  if (acks.size < 2) return null;
  const deciderId = [...acks.keys()].reduce((a, b) => a < b ? a : b);
  return { ...acks.get(deciderId)!, isConfirmed: true };
}

/** The id of the other process in the pair. Null if `id` is not in the pair. */
export function otherInPair({ earlierId, laterId }: ClonePair, id: string): string | null {
  if (earlierId === laterId) return null;
  return id === earlierId ? laterId : id === laterId ? earlierId : null;
}

/** Sets an entry, and drops the least recently set one if the map is full. */
export function remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}
