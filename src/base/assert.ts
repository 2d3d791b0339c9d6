/**
 * Assertions for internal invariants. They stay enabled in production. A failed assertion always
 * indicates a bug, never bad input, and stops the node.
 *
 * @module
 */

/**
 * Thrown if this library detects a bug in itself. The node stops. Please report the error. It does
 * not extend `RaftError`, so that handlers for `RaftError` do not hide it.
 */
export class AssertionError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "AssertionError";
  /** The stable, machine-readable error code. */
  readonly code = "assertion_failed";
  /** Always `unknown`. Each pending request fails with its own error and outcome. */
  readonly applied = "unknown";
  /** Always null, because this error does not belong to a single command. */
  readonly commandId = null;
}

/**
 * Throws an `AssertionError` if `condition` is false. The message should include the compared
 * values. Pass it as a function, because formatting a number costs 50 to 350 ns.
 *
 * On the per-request hot path, even allocating that closure is too expensive. There, pass a string
 * with `{}` placeholders, followed by up to three values.
 */
export function assert(
  condition: boolean,
  message: string | (() => string),
  first?: unknown,
  second?: unknown,
  third?: unknown,
): asserts condition {
  if (!condition) throw createAssertionError(message, [first, second, third]);
}

function createAssertionError(message: string | (() => string), values: unknown[]): AssertionError {
  const text = typeof message === "string"
    ? message.replaceAll("{}", () => String(values.shift()))
    : message();
  return new AssertionError(`Assertion failed: ${text}`);
}

/**
 * Throws an `AssertionError`. Call this after a `switch`, so that the compiler checks that every
 * case is handled.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable: value is ${JSON.stringify(value)}`);
}
