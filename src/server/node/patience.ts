/**
 * The timeout of a program's requests to the node in its process.
 *
 * @module
 */
import { checkOptions, type KnownOptions } from "../../base/checks.ts";
import { AbortWatch } from "../../client/pending/abort_watch.ts";
import { AbortedError, ofCommand, type RaftError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";

/** How long to wait at most. */
export interface WaitOptions {
  /** The most milliseconds to wait; as long as the node runs unless given. */
  readonly timeoutMs?: number;
  /** Ends the wait, which rejects with an `AbortedError`; what was asked may be done anyway. */
  readonly signal?: AbortSignal | undefined;
}

/** What is waited for. */
interface Awaited<Result> {
  /** The options that its call takes, unless that has checked them. */
  readonly known?: KnownOptions;
  /** Begins it; not called where the signal is aborted already. */
  readonly begin: () => Promise<Result>;
  /** What is known of it when the wait ends early. */
  readonly applied: "no" | "unknown";
  /** The error where the time is over. */
  readonly expired: (timeoutMs: number) => RaftError;
  /** The id of the command that it is, for the error. */
  readonly commandId?: Uint8Array;
  /** Called at the end of the wait. */
  readonly end?: () => void;
}

/** Ends waits in time, or by a signal; leaves neither a timer nor a listener behind. */
export class Patience {
  readonly #clock: Clock;
  readonly #aborts = new AbortWatch();

  /** Nobody waits yet. */
  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Waits for something for as long as the options say. */
  within<Result>(
    options: WaitOptions,
    { known, begin, applied, expired, commandId, end = () => {} }: Awaited<Result>,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      checkOptions(options, known);
      const timeoutMs = options.timeoutMs ?? null;
      const signal = options.signal ?? null;
      if (timeoutMs === null && signal === null) return resolve(begin());
      if (signal?.aborted) throw new AbortedError(signal, "no");
      const fail = (error: RaftError): void =>
        finish(() => reject(commandId === undefined ? error : ofCommand(error, commandId)));
      const abortable = {
        aborted: (by: AbortSignal): void => fail(new AbortedError(by, applied)),
      };
      const timer = timeoutMs === null
        ? null
        : this.#clock.setTimer(() => fail(expired(timeoutMs)), timeoutMs);
      const finish = (settle: () => void): void => {
        if (timer !== null) this.#clock.clearTimer(timer);
        if (signal !== null) this.#aborts.remove(signal, abortable);
        end();
        settle();
      };
      if (signal !== null) this.#aborts.add(signal, abortable);
      begin().then(
        (result) => finish(() => resolve(result)),
        (error) => finish(() => reject(error)),
      );
    });
  }
}
