/**
 * The startup stages of a node, and a way to wait until the node reaches a stage.
 *
 * @module
 */
import { checkEnum } from "../../../base/checks.ts";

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

export class ReadinessWaiters {
  readonly #isReady: (readiness: Readiness) => boolean;
  readonly #waiting = new Map<object, Waiter>();
  /** The error with which the node stopped. */
  #failure: Error | null = null;

  constructor(isReady: (readiness: Readiness) => boolean) {
    this.#isReady = isReady;
  }

  /** Rejects if the node has stopped. */
  async wait(readiness: Readiness, owner: object = {}): Promise<void> {
    checkEnum("readiness", readiness, ["listening", "joined", "leader"]);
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

  fail(error: Error): void {
    this.#failure = error;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }

  /** Call this after the node's state changes. */
  check(): void {
    for (const [owner, { readiness, resolve }] of this.#waiting) {
      if (!this.#isReady(readiness)) continue;
      this.#waiting.delete(owner);
      resolve();
    }
  }
}
