/**
 * The readiness of a node: the stage that it has reached, and those who wait for it.
 *
 * @module
 */
import { checkWord } from "../../../base/checks.ts";

/** How far a node has come; each includes those before it. */
export type Readiness = "listening" | "joined" | "leader";

interface Waiter {
  readonly readiness: Readiness;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Those who wait for a node to come so far. */
export class ReadinessWaiters {
  readonly #isReady: (readiness: Readiness) => boolean;
  /** Each by the object with which it is forgotten. */
  readonly #waiting = new Map<object, Waiter>();
  /** Why the node will never come any further. */
  #failure: Error | null = null;

  /** Nobody waits yet. */
  constructor(isReady: (readiness: Readiness) => boolean) {
    this.#isReady = isReady;
  }

  /** Resolves when the node has come so far, at once where it has; rejects where it stopped. */
  async wait(readiness: Readiness, owner: object = {}): Promise<void> {
    checkWord("readiness", readiness, ["listening", "joined", "leader"]);
    if (this.#failure !== null) throw this.#failure;
    if (this.#isReady(readiness)) return;
    await new Promise<void>((resolve, reject) => {
      this.#waiting.set(owner, { readiness, resolve, reject });
    });
  }

  /** Somebody waits no more. */
  forget(owner: object): void {
    this.#waiting.delete(owner);
  }

  /** The node has stopped: whoever waits, waits in vain. */
  fail(error: Error): void {
    this.#failure = error;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }

  /** Looks again, after something changed. */
  check(): void {
    for (const [owner, { readiness, resolve }] of this.#waiting) {
      if (!this.#isReady(readiness)) continue;
      this.#waiting.delete(owner);
      resolve();
    }
  }
}
