/**
 * Joins the batches of a script, so that the caller sees a statement together with those after it.
 *
 * @module
 */
import type { Clock } from "../../../../base/runtime/runtime.ts";
import { isQuit, type Statement } from "./statement_reader.ts";

/** The program that writes to a pipe may wait for a result before it continues. */
const WAIT_MS = 1_000;
const LENGTH_MAX = 16 * 1024 * 1024;

export interface JoinedStatements {
  readonly statements: readonly Statement[];
  /** True if it is known that no statement follows. */
  readonly isEnd: boolean;
}

/** Returns null at the deadline, or if the input fails. The next wait then receives that error. */
function awaitUntil<Result>(
  next: Promise<Result>,
  clock: Clock,
  deadlineMs: number,
): Promise<Result | null> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(() => resolve(null), Math.max(0, deadlineMs - clock.nowMs()));
    next.then(resolve, () => resolve(null)).finally(() => clock.clearTimer(timer));
  });
}

/**
 * If a batch `needsMore`, this reads on to the end of the input, within limits on time and size. It
 * yields all other batches at once.
 */
export async function* readAhead(
  input: AsyncIterable<Statement[]>,
  clock: Clock,
  needsMore: (batch: readonly Statement[]) => boolean,
): AsyncGenerator<JoinedStatements, void> {
  const batches = input[Symbol.asyncIterator]();
  let pending: Promise<IteratorResult<Statement[]>> | null = null;
  try {
    for (let next; !(next = await (pending ?? batches.next())).done;) {
      pending = null;
      const joined = [next.value];
      const readsOn = needsMore(next.value);
      const deadlineMs = clock.nowMs() + WAIT_MS;
      let isEnd = next.value.some(isQuit);
      for (let length = 0; readsOn && !isEnd && length < LENGTH_MAX;) {
        pending = batches.next();
        const later = await awaitUntil(pending, clock, deadlineMs);
        if (later === null) break;
        pending = null;
        const statements: Statement[] = later.done ? [] : later.value;
        isEnd = later.done || statements.some(isQuit);
        joined.push(statements);
        for (const { text } of statements) length += text.length;
      }
      yield { statements: joined.flat(), isEnd };
    }
  } finally {
    // Closing would wait for a pending read, which may never finish.
    if (pending === null) await batches.return?.();
  }
}
