/**
 * Work that may take seconds, such as the removal of a million keys. It is a generator that yields
 * behind every small step, a key or so, and returns the result: whoever runs it says how many steps
 * are done before something else has its turn.
 *
 * @module
 */

export type LongWork<Result> = Generator<void, Result, void>;

/** Does all of it at once. */
export function finish<Result>(work: LongWork<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
