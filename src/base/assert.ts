/**
 * Assertions for internal invariants. They stay enabled in production. A failed assertion always
 * indicates a bug, never bad input, and stops the node.
 *
 * @module
 */

/**
 * Thrown if this library detects a bug in itself. The node stops before the bug can do harm. Please
 * report the error. It does not extend `RaftError`, so that handlers for `RaftError` do not hide
 * it.
 */
export class AssertionError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "AssertionError";
  /** The stable, machine-readable error code. */
  readonly code = "assertion_failed";
  /**
   * Always `unknown`. Each pending request fails with a separate error that reports its own
   * outcome.
   */
  readonly applied = "unknown";
  /** Always null, because this error does not belong to a single command. */
  readonly commandId = null;
}

/**
 * Throws an `AssertionError` if `condition` is false. The message should include the values that
 * were compared.
 *
 * Build such a message lazily, by passing a function. Formatting costs 50 ns for an integer and 350
 * ns for a fraction, which is far more than the check itself.
 *
 * On the per-request hot path even a function is too expensive, because only the top JIT tier
 * avoids allocating the closure on each call. There, pass a string with `{}` placeholders, followed
 * by up to three values.
 */
export function assert(
  condition: boolean,
  message: string | (() => string),
  first?: unknown,
  second?: unknown,
  third?: unknown,
): asserts condition {
  if (!condition) throw failure(message, [first, second, third]);
}

function failure(message: string | (() => string), values: unknown[]): AssertionError {
  const text = typeof message === "string"
    ? message.replaceAll("{}", () => String(values.shift()))
    : message();
  return new AssertionError(`Assertion failed: ${text}`);
}

/**
 * Throws an `AssertionError`. Call it after an exhaustive `switch`: the `never` parameter makes the
 * compiler check that every case is handled.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable: value is ${JSON.stringify(value)}`);
}
