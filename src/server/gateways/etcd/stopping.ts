/**
 * Shutdown signal for long-lived streams. An `AbortSignal` is too slow for this purpose: it scans
 * all listeners whenever one is added or removed, and clients open tens of thousands of streams.
 *
 * @module
 */

export class ShutdownSignal {
  readonly #listeners = new Set<() => void>();
  #hasBegun = false;

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Returns a function that removes the listener. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  begin(): void {
    this.#hasBegun = true;
    for (const listener of [...this.#listeners]) listener();
  }
}
