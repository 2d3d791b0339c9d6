/**
 * Assertions: statements about this program that must be true, on in production. A failed
 * assertion means a defect, never bad input: the node that meets one stops.
 *
 * @module
 */

/**
 * A defect of this library, found before it could do harm: the node stops. It is no `RaftError`, so
 * that nothing which expects those hides it. Please report it.
 */
export class AssertionError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "AssertionError";
  /** The word for programs. */
  readonly code = "assertion_failed";
  /** Each request that waited has an error of its own, which says what became of it. */
  readonly applied = "unknown";
  /** It is of no single command. */
  readonly commandId = null;
}

/**
 * States that `condition` is true.
 *
 * A message with values in it is a function: to make the text costs 50 ns a whole number and 350 ns
 * another one, far more than the condition, and nearly all assertions hold. On the way of every
 * request even the function is too much, as all but the best compiler allocate it and what it sees
 * at each call: there up to three values follow a text that has `{}` for each.
 *
 * @param condition What must hold.
 * @param message What does not hold, with both values in it.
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
 * States that a code path cannot be reached; the parameter's type proves it where it is `never`.
 *
 * @param value The value that no branch handled.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable: value is ${JSON.stringify(value)}`);
}
