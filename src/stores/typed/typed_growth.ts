/**
 * Estimates the new memory that a typed command needs.
 *
 * Only its handler knows whether a command adds or frees memory. A short command may be one that
 * frees some, so it passes until the last reserve. Inside that reserve, each kind of command has a
 * small allowance. The commands that have filled the memory then stop, and the others can free it.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import type { CommandGrowth } from "../../core/state_machine/store.ts";
import { decodeRequest } from "./messages.ts";
import { INTERNAL, type Operation } from "./operations.ts";

/** Objects need up to about this multiple of the size of their JSON text. */
const GROWTH_FACTOR = 8;
const SHORT_BYTES_MAX = 512;
const ALLOWANCE_BYTES = 128 * 1024;
/** The kind of an operator's requests about timers and effects, which must not wait behind those. */
const STEERING = `${INTERNAL.name} steer`;

export class TypedGrowth {
  readonly #names: ReadonlySet<string>;
  /** The size of the commands of each kind that have passed inside the last reserve. */
  readonly #passedBytes = new Map<string, number>();

  constructor(operations: readonly Operation[]) {
    this.#names = new Set([INTERNAL, ...operations].map(({ name }) => name));
  }

  /** Implements `StoreMemory.growthOf`. */
  growthOf(command: Uint8Array, isCritical: boolean): CommandGrowth | null {
    if (!isCritical) this.#passedBytes.clear();
    const isShort = command.length <= SHORT_BYTES_MAX;
    if (isShort && (!isCritical || this.#takeAllowance(command))) return null;
    return { bytes: GROWTH_FACTOR * command.length, pendingBytes: 0, budgetShare: 0 };
  }

  #takeAllowance(command: Uint8Array): boolean {
    const request = orElse(() => decodeRequest(command), null);
    // Validation rejects such a command, with a better error.
    if (request === null || !this.#names.has(request.name)) return true;
    const isSteering = request.name === INTERNAL.name && "steer" in Object(request.input);
    const kind = isSteering ? STEERING : request.name;
    const passedBytes = (this.#passedBytes.get(kind) ?? 0) + command.length;
    this.#passedBytes.set(kind, passedBytes);
    return passedBytes <= ALLOWANCE_BYTES;
  }
}
