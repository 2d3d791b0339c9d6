/**
 * A table of the in-flight requests of one connection, indexed by request id.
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
  /** The requests with ids from `#first` upwards, each at the index `id % length`. */
  #ring: (Request | null)[] = new Array(FIRST_CAPACITY).fill(null);
  /** The pending requests with ids below `#first`, in ascending order. */
  readonly #overflow = new Map<number, Request>();
  /** The lowest request id in the ring, or `#next` if the ring is empty. */
  #first = 1;
  #next = 1;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get next(): number {
    return this.#next;
  }

  add(request: Request): void {
    while (this.#next - this.#first === this.#ring.length) this.#growOrSpill();
    this.#ring[this.#next & (this.#ring.length - 1)] = request;
    this.#next += 1;
    this.#size += 1;
  }

  /** Skips ids so that the next request gets `requestId`. */
  skipTo(requestId: number): void {
    if (requestId === this.#next) return;
    assert(
      requestId > this.#next,
      () => `skipping to id ${requestId} leaves no gap after id ${this.#next - 1}`,
    );
    while (this.#first < this.#next) this.#spillOldest();
    this.#first = requestId;
    this.#next = requestId;
  }

  get(requestId: number): Request | null {
    if (requestId < this.#first) return this.#overflow.get(requestId) ?? null;
    if (requestId >= this.#next) return null;
    return this.#ring[requestId & (this.#ring.length - 1)]!;
  }

  take(requestId: number): Request | null {
    const request = this.get(requestId);
    if (request === null) return null;
    this.#size -= 1;
    if (requestId < this.#first) {
      this.#overflow.delete(requestId);
    } else {
      this.#ring[requestId & (this.#ring.length - 1)] = null;
      if (requestId === this.#first) this.#advance();
    }
    return request;
  }

  /** Returns the ids in ascending order. */
  requestIds(): number[] {
    const requestIds = [...this.#overflow.keys()];
    for (let requestId = this.#first; requestId < this.#next; requestId += 1) {
      if (this.#ring[requestId & (this.#ring.length - 1)] !== null) requestIds.push(requestId);
    }
    assert(
      requestIds.length === this.#size,
      () => `found ${requestIds.length} ids for ${this.#size} requests`,
    );
    return requestIds;
  }

  #advance(): void {
    const mask = this.#ring.length - 1;
    while (this.#first < this.#next && this.#ring[this.#first & mask] === null) this.#first += 1;
  }

  #spillOldest(): void {
    const at = this.#first & (this.#ring.length - 1);
    this.#overflow.set(this.#first, this.#ring[at]!);
    this.#ring[at] = null;
    this.#advance();
  }

  #growOrSpill(): void {
    const ring = this.#ring;
    const mask = ring.length - 1;
    if (2 * (this.#size - this.#overflow.size) < ring.length) return this.#spillOldest();
    const grown: (Request | null)[] = new Array(2 * ring.length).fill(null);
    for (let requestId = this.#first; requestId < this.#next; requestId += 1) {
      grown[requestId & (grown.length - 1)] = ring[requestId & mask]!;
    }
    this.#ring = grown;
  }
}
