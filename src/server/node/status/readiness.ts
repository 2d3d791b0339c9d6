/**
 * The startup stages of a node, and a way to wait until the node reaches a stage.
 *
 * @module
 */
import { checkWord } from "../../../base/checks.ts";

/**
 * A startup stage of a node: it accepts connections (`listening`), is a member of the cluster
 * (`joined`), or knows a leader (`leader`). Each stage includes the earlier stages.
 */
export type Readiness = "listening" | "joined" | "leader";

interface Waiter {
  readonly readiness: Readiness;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Tracks the callers that are waiting for a node to reach a startup stage. */
export class ReadinessWaiters {
  readonly #isReady: (readiness: Readiness) => boolean;
  /** Keyed by the owner object, which `forget` uses to remove a waiter. */
  readonly #waiting = new Map<object, Waiter>();
  /** The error with which the node stopped. Null while the node is running. */
  #failure: Error | null = null;

  constructor(isReady: (readiness: Readiness) => boolean) {
    this.#isReady = isReady;
  }

  /** Resolves when the node has reached the given stage. Rejects if the node has stopped. */
  async wait(readiness: Readiness, owner: object = {}): Promise<void> {
    checkWord("readiness", readiness, ["listening", "joined", "leader"]);
    if (this.#failure !== null) throw this.#failure;
    if (this.#isReady(readiness)) return;
    await new Promise<void>((resolve, reject) => {
      this.#waiting.set(owner, { readiness, resolve, reject });
    });
  }

  /** Removes the waiter of `owner` without settling its promise. */
  forget(owner: object): void {
    this.#waiting.delete(owner);
  }

  /** Rejects all current and future waiters. Called when the node stops. */
  fail(error: Error): void {
    this.#failure = error;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }

  /**
   * Resolves the waiters whose stage has been reached. Call this after the node's state changes.
   */
  check(): void {
    for (const [owner, { readiness, resolve }] of this.#waiting) {
      if (!this.#isReady(readiness)) continue;
      this.#waiting.delete(owner);
      resolve();
    }
  }
}
