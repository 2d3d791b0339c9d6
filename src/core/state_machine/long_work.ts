/**
 * An operation that may take seconds, such as deleting a million keys. It is a generator that
 * yields after each small step (about one key) and returns the result. The caller decides how many
 * steps to run before it lets other work run.
 *
 * @module
 */

export type LongWork<Result> = Generator<void, Result, void>;

/** Runs the work to completion without pausing. */
export function runToCompletion<Result>(work: LongWork<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
