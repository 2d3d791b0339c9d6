/**
 * Dispatches `AbortSignal` events to pending requests.
 *
 * @module
 */

export interface Abortable {
  aborted(signal: AbortSignal): void;
}

/**
 * Registers only one listener per signal. Each listener makes a signal slower, and Node.js warns
 * about a leak if a signal has more than ten.
 */
export class AbortWatch {
  readonly #requestsBySignal = new Map<AbortSignal, Set<Abortable>>();

  add(signal: AbortSignal, request: Abortable): void {
    const requests = this.#requestsBySignal.get(signal);
    if (requests !== undefined) return void requests.add(request);
    this.#requestsBySignal.set(signal, new Set([request]));
    signal.addEventListener("abort", this.#onAbort);
  }

  remove(signal: AbortSignal, request: Abortable): void {
    const requests = this.#requestsBySignal.get(signal);
    if (requests?.delete(request) !== true || requests.size > 0) return;
    this.#requestsBySignal.delete(signal);
    signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = ({ target }: Event): void => {
    const signal = target as AbortSignal;
    // Iterate the live set. Aborting one request can make another time out, which must then not be
    // aborted as well.
    for (const request of this.#requestsBySignal.get(signal) ?? []) request.aborted(signal);
  };
}
