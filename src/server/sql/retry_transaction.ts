/**
 * Repeats a SQL transaction if its error proves that nothing was committed.
 *
 * @module
 */
import { checkNumber, checkOptions, invalidArgument } from "../../base/checks.ts";
import { detectDialingRuntime } from "../../adapters/detect.ts";
import { pause } from "../../base/runtime/pause.ts";
import { knownOptions } from "../../client/known_options.ts";
import { Backoff } from "../../wire/connection/backoff.ts";
import { isSafeToRetry } from "./retryable_error.ts";

const ATTEMPTS_DEFAULT = 10;
const BACKOFF = { firstMs: 20, maxMs: 2_000 };
const OPTIONS = knownOptions("retryTransaction", { names: ["attempts", "signal"] });

/**
 * Runs exactly one transaction, batch or statement, and repeats it after a temporary failure that
 * has committed nothing. If `work` commits twice, a retry repeats its first commit. Effects outside
 * the database are repeated too.
 *
 * The retried codes are `STREAM_EXPIRED`, `UNAVAILABLE`, `QUEUE_TIMEOUT`, `OVERLOADED` and
 * `TOO_MANY_STREAMS`. There is no retry after `OUTCOME_UNKNOWN`, a network error or an abort, or if
 * the driver hides the code. A transaction that the leader has ended as idle, too long or killed is
 * not retried either.
 *
 * @param work Starts the transaction, as in `() => db.transaction(async (tx) => { … })`.
 * @param options `attempts` limits the calls of `work`; the default is 10. `signal` prevents further
 * attempts, but does not interrupt a running one.
 * @returns The result of `work`.
 * @throws The error of the last attempt, or the reason of `signal`.
 */
export async function retryTransaction<Result>(
  work: () => Result | PromiseLike<Result>,
  options: {
    readonly attempts?: number | undefined;
    readonly signal?: AbortSignal | undefined;
  } = {},
): Promise<Result> {
  if (typeof work !== "function") {
    throw invalidArgument("the work", work, "a function, such as () => db.transaction(...)");
  }
  checkOptions(options, OPTIONS);
  const { attempts = ATTEMPTS_DEFAULT, signal } = options;
  // Infinity is not an integer, but is allowed, and means no limit.
  checkNumber("attempts", attempts, { min: 1, isInteger: attempts !== Infinity });
  let backoff: Backoff | null = null;
  for (let attempt = 1;; attempt += 1) {
    signal?.throwIfAborted();
    try {
      return await work();
    } catch (error) {
      if (attempt >= attempts || !isSafeToRetry(error)) throw error;
    }
    const { clock, random } = detectDialingRuntime();
    backoff ??= new Backoff(random, BACKOFF);
    await pause(backoff.nextMs(), { clock, signal: signal ?? new AbortController().signal });
  }
}
