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

export class ReadinessWaiters {
  readonly #isReady: (readiness: Readiness) => boolean;
  /** Each callback settles its promise if the stage is reached or the node has stopped. */
  readonly #waiting = new Map<object, () => void>();
  /** The error with which the node stopped. */
  #failure: Error | null = null;

  constructor(isReady: (readiness: Readiness) => boolean) {
    this.#isReady = isReady;
  }

  /** Rejects if the node has stopped. */
  async wait(readiness: Readiness, owner: object = {}): Promise<void> {
    checkEnum("readiness", readiness, ["listening", "joined", "leader"]);
    await new Promise<void>((resolve, reject) => {
      const check = (): void => {
        if (this.#failure !== null) reject(this.#failure);
        else if (this.#isReady(readiness)) resolve();
        else return void this.#waiting.set(owner, check);
        this.forget(owner);
      };
      check();
    });
  }

  /** Removes the waiter of `owner` without settling its promise. */
  forget(owner: object): void {
    this.#waiting.delete(owner);
  }

  fail(error: Error): void {
    this.#failure = error;
    this.check();
  }

  /** Call this after the node's state changes. */
  check(): void {
    for (const check of this.#waiting.values()) check();
  }
}
