/**
 * A table of the in-flight requests of one connection, indexed by correlation id.
 *
 * @module
 */
import { assert } from "../assert.ts";

/** The capacity of the ring must be a power of two. */
const FIRST_CAPACITY = 64;

/**
 * Assigns increasing ids to requests. Nearly all responses arrive in id order, so the requests are
 * stored in a ring buffer. A Map would be slower and would rehash constantly.
 *
 * An old request moves to an overflow Map if it would force a mostly empty ring to grow. Memory use
 * therefore depends on the number of pending requests, not on their age.
 */
export class RequestWindow<Request extends object> {
  /** The requests with ids from `#firstRingId` upwards, each at the index `id % length`. */
  #ring: (Request | null)[] = new Array(FIRST_CAPACITY).fill(null);
  /** The pending requests with ids below `#firstRingId`, in ascending order. */
  readonly #spilledRequests = new Map<number, Request>();
  /** The lowest correlation id in the ring, or `#nextCorrelationId` if the ring is empty. */
  #firstRingId = 1;
  #nextCorrelationId = 1;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get nextId(): number {
    return this.#nextCorrelationId;
  }

  add(request: Request): void {
    while (this.#nextCorrelationId - this.#firstRingId === this.#ring.length) this.#growOrSpill();
    this.#ring[this.#nextCorrelationId & (this.#ring.length - 1)] = request;
    this.#nextCorrelationId += 1;
    this.#size += 1;
  }

  /** Skips ids so that the next request gets `correlationId`. */
  skipTo(correlationId: number): void {
    if (correlationId === this.#nextCorrelationId) return;
    assert(
      correlationId > this.#nextCorrelationId,
      () => `skipping to id ${correlationId} leaves no gap after id ${this.#nextCorrelationId - 1}`,
    );
    while (this.#firstRingId < this.#nextCorrelationId) this.#spillOldest();
    this.#firstRingId = correlationId;
    this.#nextCorrelationId = correlationId;
  }

  get(correlationId: number): Request | null {
    if (correlationId < this.#firstRingId) return this.#spilledRequests.get(correlationId) ?? null;
    if (correlationId >= this.#nextCorrelationId) return null;
    return this.#ring[correlationId & (this.#ring.length - 1)]!;
  }

  take(correlationId: number): Request | null {
    const request = this.get(correlationId);
    if (request === null) return null;
    this.#size -= 1;
    if (correlationId < this.#firstRingId) {
      this.#spilledRequests.delete(correlationId);
    } else {
      this.#ring[correlationId & (this.#ring.length - 1)] = null;
      if (correlationId === this.#firstRingId) this.#skipEmptySlots();
    }
    return request;
  }

  /** Returns the ids in ascending order. */
  correlationIds(): number[] {
    const correlationIds = [...this.#spilledRequests.keys()];
    for (
      let correlationId = this.#firstRingId;
      correlationId < this.#nextCorrelationId;
      correlationId += 1
    ) {
      if (this.#ring[correlationId & (this.#ring.length - 1)] !== null) {
        correlationIds.push(correlationId);
      }
    }
    assert(
      correlationIds.length === this.#size,
      () => `found ${correlationIds.length} ids for ${this.#size} requests`,
    );
    return correlationIds;
  }

  #skipEmptySlots(): void {
    const mask = this.#ring.length - 1;
    while (
      this.#firstRingId < this.#nextCorrelationId && this.#ring[this.#firstRingId & mask] === null
    ) this.#firstRingId += 1;
  }

  #spillOldest(): void {
    const at = this.#firstRingId & (this.#ring.length - 1);
    this.#spilledRequests.set(this.#firstRingId, this.#ring[at]!);
    this.#ring[at] = null;
    this.#skipEmptySlots();
  }

  #growOrSpill(): void {
    const ring = this.#ring;
    const mask = ring.length - 1;
    if (2 * (this.#size - this.#spilledRequests.size) < ring.length) return this.#spillOldest();
    const grown: (Request | null)[] = new Array(2 * ring.length).fill(null);
    for (
      let correlationId = this.#firstRingId;
      correlationId < this.#nextCorrelationId;
      correlationId += 1
    ) {
      grown[correlationId & (grown.length - 1)] = ring[correlationId & mask]!;
    }
    this.#ring = grown;
  }
}
