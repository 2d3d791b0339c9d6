/**
 * Tracks whether a _hash entry_ covers the state of a typed state machine.
 *
 * A hash entry is a tick entry whose payload is the leader's write hash at that position of the
 * log. A state is _covered_ if it has matched such an entry, and has not changed since. Every
 * replay of the log must reproduce a covered state, so only that state may reach a client.
 *
 * ```
 * payload  | write hash (4 bytes) | id of the leader (8 bytes) |    both little-endian
 * ```
 *
 * @module
 */
import { getUint32, getUint64, putUint32, putUint64 } from "../../base/bytes.ts";
import type { Index, NodeId } from "../../base/types.ts";

const PAYLOAD_BYTES = 12;
const LEADER_OFFSET = 4;

export interface HashEntry {
  readonly hash: number;
  readonly leaderId: NodeId;
}

export function encodeHashEntry({ hash, leaderId }: HashEntry): Uint8Array {
  const payload = new Uint8Array(PAYLOAD_BYTES);
  putUint32(payload, 0, hash);
  putUint64(payload, LEADER_OFFSET, leaderId);
  return payload;
}

export function decodeHashEntry(payload: Uint8Array): HashEntry {
  if (payload.length !== PAYLOAD_BYTES) {
    throw new RangeError(`the hash entry has ${payload.length} bytes, expected ${PAYLOAD_BYTES}`);
  }
  return { hash: getUint32(payload, 0), leaderId: getUint64(payload, LEADER_OFFSET) };
}

export class WriteCoverage {
  /** The operator accepts a state that differs from the hash entries up to this index. */
  acceptedIndex: Index = 0;
  /** True from an accepted difference until the driver has requested a snapshot of that state. */
  hasUnsavedDifference = false;
  /** The first entry that has changed the state since it was last covered, or 0. */
  #firstChangeIndex: Index = 0;
  #isRestored = false;

  get firstChangeIndex(): Index {
    return this.#firstChangeIndex;
  }

  get hasChanges(): boolean {
    return this.#firstChangeIndex > 0;
  }

  /** True if no hash entry has followed the snapshot. A few snapshots have an uncovered state. */
  get isRestored(): boolean {
    return this.#isRestored;
  }

  onChanged(index: Index): void {
    this.#firstChangeIndex ||= index;
  }

  onMatched(): void {
    this.#firstChangeIndex = 0;
    this.#isRestored = false;
  }

  /** The state keeps its own hash. Adopting the entry's would hide differences between nodes. */
  onDifferenceAccepted(index: Index): void {
    this.onChanged(index);
    this.hasUnsavedDifference = true;
  }

  onRestored(): void {
    this.#firstChangeIndex = 0;
    this.#isRestored = true;
  }
}
