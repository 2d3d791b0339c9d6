/**
 * The stop of the node, as what goes on for long hears of it. An `AbortSignal` would do, but looks
 * at all of its listeners for each that comes or goes, and clients have ten thousands of streams.
 *
 * @module
 */

export class Stopping {
  readonly #listeners = new Set<() => void>();
  #hasBegun = false;

  /** Whether the node stops, or has. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Has `listener` called when the node stops; returns what takes that back. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The node stops. */
  begin(): void {
    this.#hasBegun = true;
    for (const listener of [...this.#listeners]) listener();
  }
}
