/**
 * Estimates the new memory that a typed command needs.
 *
 * Only its handler knows whether a command adds or frees memory. A short command may be one that
 * frees some, so it passes until the last reserve. Inside that reserve, the leader measures what
 * each kind of command does to the state. A kind that adds data stops after a small part of the free
 * memory is gone. The others still pass, so they can free memory.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import type { CommandGrowth, MemorySituation } from "../../core/state_machine/store.ts";
import { decodeRequest } from "./messages.ts";
import { INTERNAL, type Operation } from "./operations.ts";

/** Objects need up to about this multiple of the size of their JSON text. */
const GROWTH_FACTOR = 8;
const SHORT_BYTES_MAX = 512;
/** A short command can create any amount of data, so its allowance is a share of the free memory. */
const ALLOWANCE_SHARE = 1 / 8;
/** The kind of an operator's requests about timers and effects, which must not wait behind those. */
const STEERING = `${INTERNAL.name} steer`;

export class TypedGrowth {
  readonly #names: ReadonlySet<string>;
  /** The free memory at which each kind stops. Its first command in the last reserve sets that. */
  readonly #freeBytesMin = new Map<string, number>();
  /** The names that were admitted inside the last reserve, and have not been applied since. */
  readonly #unmeasured = new Set<string>();
  /** The data that the measured commands of each name have added, and not removed again. */
  readonly #addedBytes = new Map<string, number>();

  constructor(operations: readonly Operation[]) {
    this.#names = new Set([INTERNAL, ...operations].map(({ name }) => name));
  }

  /** Implements `StoreMemory.growthOf`. */
  growthOf(command: Uint8Array, { isCritical, freeBytes }: MemorySituation): CommandGrowth | null {
    if (!isCritical) {
      this.#freeBytesMin.clear();
      this.#addedBytes.clear();
    }
    const isShort = command.length <= SHORT_BYTES_MAX;
    if (isShort && (!isCritical || this.#hasAllowance(command, freeBytes))) return null;
    return { bytes: GROWTH_FACTOR * command.length, pendingBytes: 0, budgetShare: 0 };
  }

  needsMeasurement(name: string): boolean {
    return this.#unmeasured.has(name);
  }

  /** Records the size change of an applied command. */
  record(name: string, bytes: number): void {
    this.#unmeasured.delete(name);
    // An earlier deletion must not hide later growth.
    this.#addedBytes.set(name, Math.max(0, (this.#addedBytes.get(name) ?? 0) + bytes));
  }

  #hasAllowance(command: Uint8Array, freeBytes: number): boolean {
    const request = orElse(() => decodeRequest(command), null);
    // Validation rejects such a command, with a better error.
    if (request === null || !this.#names.has(request.name)) return true;
    const isSteering = request.name === INTERNAL.name && "steer" in Object(request.input);
    const kind = isSteering ? STEERING : request.name;
    const freeBytesMin = this.#freeBytesMin.get(kind) ?? (1 - ALLOWANCE_SHARE) * freeBytes;
    this.#freeBytesMin.set(kind, freeBytesMin);
    const isAllowed = freeBytes >= freeBytesMin || this.#addedBytes.get(request.name) === 0;
    if (isAllowed) this.#unmeasured.add(request.name);
    return isAllowed;
  }
}
