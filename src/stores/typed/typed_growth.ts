/**
 * Estimates the new memory that a typed command needs.
 *
 * Only its handler knows whether a command adds or frees memory. A short command may be one that
 * frees some, so it passes until the last reserve. Inside that reserve, each command name has an
 * *allowance*, which is a small part of the free memory at its first request. The leader measures
 * what the admitted commands do to the state. After the allowance is used up, a name passes only
 * while its commands have added no data, so that they can still free memory.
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

interface Allowance {
  /**
   * The free memory below which the allowance is used up. An operator's requests about timers and
   * effects share their name with those. They have their own limit, so that they do not wait.
   */
  readonly freeBytesMin: { command?: number; steering?: number };
  /** The data that the commands have added and not removed again. Undefined until one is measured. */
  addedBytes?: number;
}

export class TypedGrowth {
  readonly #names: ReadonlySet<string>;
  /** The allowance of each name. They are forgotten outside the last reserve. */
  readonly #allowances = new Map<string, Allowance>();
  /** The names that were admitted inside the last reserve, and have not been applied since. */
  readonly #unmeasured = new Set<string>();

  constructor(operations: readonly Operation[]) {
    this.#names = new Set([INTERNAL, ...operations].map(({ name }) => name));
  }

  /** Implements `StoreMemory.growthOf`. */
  growthOf(command: Uint8Array, { isCritical, freeBytes }: MemorySituation): CommandGrowth | null {
    if (!isCritical) this.#allowances.clear();
    const isShort = command.length <= SHORT_BYTES_MAX;
    if (isShort && (!isCritical || this.#admitInReserve(command, freeBytes))) return null;
    return { bytes: GROWTH_FACTOR * command.length, pendingBytes: 0, budgetShare: 0 };
  }

  needsMeasurement(name: string): boolean {
    return this.#unmeasured.has(name);
  }

  /** Records the size change of an applied command. */
  record(name: string, bytes: number): void {
    this.#unmeasured.delete(name);
    const allowance = this.#allowanceOf(name);
    // An earlier deletion must not hide later growth.
    allowance.addedBytes = Math.max(0, (allowance.addedBytes ?? 0) + bytes);
  }

  /** Returns true if a short command may pass. It is then measured when it is applied. */
  #admitInReserve(command: Uint8Array, freeBytes: number): boolean {
    const request = orElse(() => decodeRequest(command), null);
    // Validation rejects such a command, with a better error.
    if (request === null || !this.#names.has(request.name)) return true;
    const isSteering = request.name === INTERNAL.name && "steer" in Object(request.input);
    const { freeBytesMin, addedBytes } = this.#allowanceOf(request.name);
    const kind = isSteering ? "steering" : "command";
    freeBytesMin[kind] ??= (1 - ALLOWANCE_SHARE) * freeBytes;
    const isAdmitted = freeBytes >= freeBytesMin[kind] || addedBytes === 0;
    if (isAdmitted) this.#unmeasured.add(request.name);
    return isAdmitted;
  }

  #allowanceOf(name: string): Allowance {
    return this.#allowances.getOrInsert(name, { freeBytesMin: {} });
  }
}
