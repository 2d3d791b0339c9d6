/**
 * Opens and closes a state machine that has files or other resources.
 *
 * @module
 */
import {
  errorMessage,
  InvalidRequestError,
  ShutdownError,
  StorageError,
} from "../../base/errors.ts";
import type { StateMachine } from "./state_machine.ts";
import { asMethod } from "./store_adapter.ts";

type Lifecycle = Pick<StateMachine, "openState" | "closeState">;

/** True if the state machine has `openState` or `closeState`. */
export function hasLifecycle(machine: Lifecycle): boolean {
  return typeof machine.openState === "function" || typeof machine.closeState === "function";
}

/**
 * Calls `openState`. If that fails, calls `closeState` to release what was already acquired.
 *
 * @throws {StorageError} If `openState` throws.
 * @throws {InvalidRequestError} If `openState` returns a promise.
 */
export function openMachine(machine: Lifecycle, dataPath: string): void {
  try {
    callLifecycleMethod(
      "openState",
      () => asMethod(machine.openState)?.call(machine, { dataPath }),
    );
  } catch (error) {
    try {
      closeMachine(machine);
    } catch {
      // The first error is the cause.
    }
    throw error;
  }
}

/** Calls `closeState`. Throws like {@linkcode openMachine}. */
export function closeMachine(machine: Lifecycle): void {
  callLifecycleMethod("closeState", () => asMethod(machine.closeState)?.call(machine));
}

function callLifecycleMethod(name: keyof Lifecycle, method: () => unknown): void {
  let result: unknown;
  try {
    result = method();
  } catch (cause) {
    const reason = errorMessage(cause);
    throw new StorageError(`The state machine's ${name} method failed: ${reason}`, { cause });
  }
  if (!(result instanceof Promise)) return;
  result.catch(() => {});
  throw new InvalidRequestError(
    `The state machine's ${name} method returned a promise, but it must be synchronous`,
    { fix: ["do asynchronous work, such as imports, before you create the state machine"] },
  );
}

/**
 * Tracks the snapshots and the restore that a state machine has started but not finished. They must
 * end before `closeState`, because they still use the state machine's resources.
 */
export class UnfinishedCalls {
  readonly #openSnapshots = new Set<Iterator<Uint8Array, void>>();
  #runningRestore: Promise<unknown> | null = null;
  /** Rejects the restore's pending read. */
  #interruptRestore: (error: Error) => void = () => {};
  #isEnded = false;

  /** After `abortAll`, the returned iterator throws, so that a partial snapshot never looks complete. */
  trackSnapshot(begin: () => Iterator<Uint8Array, void>): Iterator<Uint8Array, void> {
    if (this.#isEnded) throw closedError();
    const chunks = begin();
    if (this.#isEnded) chunks.return?.();
    this.#openSnapshots.add(chunks);
    return {
      next: () => {
        if (this.#isEnded) throw closedError();
        const next = chunks.next();
        if (this.#isEnded) throw closedError();
        if (next.done === true) this.#openSnapshots.delete(chunks);
        return next;
      },
      return: () => {
        if (this.#openSnapshots.delete(chunks)) chunks.return?.();
        return { done: true, value: undefined };
      },
    };
  }

  /** After `abortAll`, the chunks that `run` reads fail with an error. */
  async trackRestore(
    chunks: AsyncIterable<Uint8Array>,
    run: (chunks: AsyncIterable<Uint8Array>) => Promise<void>,
  ): Promise<void> {
    if (this.#isEnded) throw closedError();
    const source = chunks[Symbol.asyncIterator]();
    const next = () =>
      new Promise<IteratorResult<Uint8Array>>((resolve, reject) => {
        if (this.#isEnded) return reject(closedError());
        this.#interruptRestore = reject;
        source.next().then(resolve, reject);
      });
    const restore = this.#runningRestore = run({ [Symbol.asyncIterator]: () => ({ next }) });
    await restore;
  }

  /** Abandons the snapshots, fails the restore, and waits until the restore has returned. */
  async abortAll(): Promise<void> {
    this.#isEnded = true;
    this.#interruptRestore(closedError());
    for (const chunks of this.#openSnapshots) {
      try {
        chunks.return?.();
      } catch {
        // The snapshot is discarded in any case.
      }
    }
    this.#openSnapshots.clear();
    await Promise.allSettled([this.#runningRestore]);
  }
}

function closedError(): ShutdownError {
  return new ShutdownError("The state machine was closed");
}
