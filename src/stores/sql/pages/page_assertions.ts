/**
 * The assertions of a page machine. Saves, flushes and reads run where an error is only retried or
 * reported. A failed assertion is therefore kept, and the next command throws it and stops the node.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";

export class PageAssertions {
  #failure: unknown = null;

  /** `value` replaces `{}` in the message. */
  assert(condition: boolean, message: string, value?: unknown): void {
    try {
      assert(condition, message, value);
    } catch (error) {
      throw this.#failure ??= error;
    }
  }

  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure;
  }
}
