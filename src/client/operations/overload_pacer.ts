/**
 * Resends the requests that a node has rejected as an overload, at the rate at which other requests
 * complete. Resending all of them at once would mostly transfer data that is rejected again.
 *
 * @module
 */

/** A request counts as this much larger, so that small requests are paced too. */
const OVERHEAD_BYTES = 256;

/** A completed request lets slightly more than its size follow, so that the rate can rise again. */
const GROWTH_FACTOR = 1.125;

/** Each probing round allows this much, because no request may be in flight. */
const ROUND_BYTES = 1024 * 1024;

export class OverloadPacer<Request extends { readonly bytes: number }> {
  /** In the order of their rejections. */
  readonly #held = new Set<Request>();
  readonly #resend: (request: Request) => void;
  /** Negative after a request that was larger than the allowance. */
  #allowanceBytes = 0;

  constructor(resend: (request: Request) => void) {
    this.#resend = resend;
  }

  hold(request: Request): void {
    this.#held.add(request);
  }

  isHeld(request: Request): boolean {
    return this.#held.has(request);
  }

  onFinished(request: Request): void {
    // A request that has timed out here has freed nothing on the node.
    if (this.#held.size === 0 || this.#held.delete(request)) return;
    this.#release(this.#allowanceBytes + GROWTH_FACTOR * (request.bytes + OVERHEAD_BYTES));
  }

  onRound(): void {
    if (this.#held.size > 0) this.#release(ROUND_BYTES);
  }

  #release(allowanceBytes: number): void {
    const released: Request[] = [];
    for (const request of this.#held) {
      if (allowanceBytes <= 0) break;
      allowanceBytes -= request.bytes + OVERHEAD_BYTES;
      this.#held.delete(request);
      released.push(request);
    }
    this.#allowanceBytes = Math.min(allowanceBytes, 0);
    for (const request of released) this.#resend(request);
  }
}
