/**
 * Dispatches `AbortSignal` events to pending requests.
 *
 * @module
 */

export interface Abortable {
  aborted(signal: AbortSignal): void;
}

/**
 * Registers one listener per signal, even if many requests share the signal. Each listener makes a
 * signal slower, and Node.js warns about a leak if a signal has more than ten listeners.
 */
export class AbortWatch {
  readonly #requests = new Map<AbortSignal, Set<Abortable>>();

  /** Calls `request.aborted` if the signal is aborted before the request is removed. */
  add(signal: AbortSignal, request: Abortable): void {
    const requests = this.#requests.get(signal);
    if (requests !== undefined) return void requests.add(request);
    this.#requests.set(signal, new Set([request]));
    signal.addEventListener("abort", this.#onAbort);
  }

  /** Unregisters a request. Removes the signal's listener together with its last request. */
  remove(signal: AbortSignal, request: Abortable): void {
    const requests = this.#requests.get(signal);
    if (requests?.delete(request) !== true || requests.size > 0) return;
    this.#requests.delete(signal);
    signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = ({ target }: Event): void => {
    const signal = target as AbortSignal;
    // Iterate the live set, not a copy. Aborting one request can admit a queued request that then
    // times out, and that request must not be aborted as well.
    for (const request of this.#requests.get(signal) ?? []) request.aborted(signal);
  };
}
