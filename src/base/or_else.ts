/**
 * A fallback for calls that are expected to fail, such as a read of a file in /proc.
 *
 * @module
 */

/** Returns the result of `call`, or `fallback` if it throws. */
export function orElse<Result, Fallback>(
  call: () => Result,
  fallback: Fallback,
): Result | Fallback {
  try {
    return call();
  } catch {
    return fallback;
  }
}
