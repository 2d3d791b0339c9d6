/**
 * The SQL writes that a node or client has in progress. A stopping node cancels them while it can
 * still receive the leader's replies. Closing its connections would leave their outcomes unknown.
 *
 * @module
 */

type Write = (signal: AbortSignal) => Promise<Uint8Array>;

/** @ignore */
export class PendingWrites {
  readonly #controllers = new Map<Promise<Uint8Array>, AbortController>();
  /** Null unless the callers' signals belong to connections. */
  readonly #controllerByConnection: WeakMap<AbortSignal, AbortController> | null;
  #isCancelled = false;

  /**
   * With `hasConnectionSignals`, all writes of a connection share one controller and one listener,
   * which are expensive to create. That listener is never removed, so the option is unsuitable for
   * an application's signals: a listener can prevent their garbage collection.
   */
  constructor({ hasConnectionSignals = false }: { readonly hasConnectionSignals?: boolean } = {}) {
    this.#controllerByConnection = hasConnectionSignals ? new WeakMap() : null;
  }

  /** Runs `write` with a signal that both `callerSignal` and `cancel` abort. */
  run(write: Write, callerSignal?: AbortSignal): Promise<Uint8Array> {
    if (callerSignal === undefined) return this.#track(write, new AbortController());
    const shared = this.#controllerByConnection?.get(callerSignal);
    if (shared !== undefined) return this.#track(write, shared);
    const controller = new AbortController();
    const stopFollowing = followSignal(controller, callerSignal);
    if (this.#controllerByConnection === null) {
      return this.#track(write, controller).finally(stopFollowing);
    }
    this.#controllerByConnection.set(callerSignal, controller);
    return this.#track(write, controller);
  }

  /** Waits for the writes that have started so far, including their further attempts. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#controllers.keys());
  }

  /** Also cancels all later writes. A write whose commit has begun still succeeds. */
  cancel(): void {
    this.#isCancelled = true;
    for (const controller of this.#controllers.values()) controller.abort();
  }

  #track(write: Write, controller: AbortController): Promise<Uint8Array> {
    if (this.#isCancelled) controller.abort();
    const reply = write(controller.signal);
    this.#controllers.set(reply, controller);
    const forget = (): void => void this.#controllers.delete(reply);
    reply.then(forget, forget);
    return reply;
  }
}

/** Makes `signal` abort the controller. Returns a function that undoes this. */
function followSignal(controller: AbortController, signal: AbortSignal): () => void {
  const abort = (): void => controller.abort();
  if (signal.aborted) abort();
  signal.addEventListener("abort", abort);
  return () => signal.removeEventListener("abort", abort);
}
