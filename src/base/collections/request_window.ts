/**
 * The requests of a connection that have no answer yet, by number.
 *
 * @module
 */
import { assert } from "../assert.ts";

/** Places at first; a power of two, as every later count of them. */
const FIRST_CAPACITY = 64;

/**
 * Numbers requests, ascending from 1, and finds them again.
 *
 * Nearly all are answered in the order of their numbers, so they lie in a ring that a number leads
 * into. (A Map costs three calls into the engine for each request, and builds its table anew all
 * the time.) What is left behind, as a command that waits for minutes does, goes to a Map as soon
 * as it alone would make the ring grow: memory depends on how many wait, not on how long.
 */
export class RequestWindow<Request extends object> {
  /** The request with a number from `#first` on is at that number modulo the length. */
  #ring: (Request | null)[] = new Array(FIRST_CAPACITY).fill(null);
  /** Requests with numbers below `#first`, ascending. */
  readonly #leftBehind = new Map<number, Request>();
  /** No request in the ring has a lower number. */
  #first = 1;
  #next = 1;
  #size = 0;

  /** How many requests have no answer. */
  get size(): number {
    return this.#size;
  }

  /** The number that the next request will have. */
  get next(): number {
    return this.#next;
  }

  /** Takes a request in, under the number that {@linkcode next} was. */
  add(request: Request): void {
    while (this.#next - this.#first === this.#ring.length) this.#makeRoom();
    this.#ring[this.#next & (this.#ring.length - 1)] = request;
    this.#next += 1;
    this.#size += 1;
  }

  /** Leaves numbers out: the next request has this one, which is not less than it would be. */
  skipTo(requestId: number): void {
    if (requestId === this.#next) return;
    assert(requestId > this.#next, () => `${requestId} comes after ${this.#next - 1}`);
    while (this.#first < this.#next) this.#leaveBehind();
    this.#first = requestId;
    this.#next = requestId;
  }

  /** The request of a number, or null where it was taken out or never there. */
  get(requestId: number): Request | null {
    if (requestId < this.#first) return this.#leftBehind.get(requestId) ?? null;
    if (requestId >= this.#next) return null;
    return this.#ring[requestId & (this.#ring.length - 1)]!;
  }

  /** Takes a request out; null where it is not there. */
  take(requestId: number): Request | null {
    const request = this.get(requestId);
    if (request === null) return null;
    this.#size -= 1;
    if (requestId < this.#first) {
      this.#leftBehind.delete(requestId);
    } else {
      this.#ring[requestId & (this.#ring.length - 1)] = null;
      if (requestId === this.#first) this.#advance();
    }
    return request;
  }

  /** The numbers of the requests that are there, ascending. */
  requestIds(): number[] {
    const requestIds = [...this.#leftBehind.keys()];
    for (let requestId = this.#first; requestId < this.#next; requestId += 1) {
      if (this.#ring[requestId & (this.#ring.length - 1)] !== null) requestIds.push(requestId);
    }
    assert(requestIds.length === this.#size, () => `${requestIds.length} are ${this.#size}`);
    return requestIds;
  }

  /** Moves `#first` to the lowest number in the ring. */
  #advance(): void {
    const mask = this.#ring.length - 1;
    while (this.#first < this.#next && this.#ring[this.#first & mask] === null) this.#first += 1;
  }

  /** Takes the oldest request out of the ring. */
  #leaveBehind(): void {
    const at = this.#first & (this.#ring.length - 1);
    this.#leftBehind.set(this.#first, this.#ring[at]!);
    this.#ring[at] = null;
    this.#advance();
  }

  /** Makes the ring larger where half of it is in use, else takes the oldest request out of it. */
  #makeRoom(): void {
    const ring = this.#ring;
    const mask = ring.length - 1;
    if (2 * (this.#size - this.#leftBehind.size) < ring.length) return this.#leaveBehind();
    const grown: (Request | null)[] = new Array(2 * ring.length).fill(null);
    for (let requestId = this.#first; requestId < this.#next; requestId += 1) {
      grown[requestId & (grown.length - 1)] = ring[requestId & mask]!;
    }
    this.#ring = grown;
  }
}
