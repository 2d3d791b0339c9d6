/**
 * Timeouts and cancellation for an application's requests to the node in its own process.
 *
 * @module
 */
import { checkOptions, type KnownOptions } from "../../../base/checks.ts";
import { AbortWatch } from "../../../client/pending/abort_watch.ts";
import { AbortedError, type RaftError, withCommandId } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";

/** Limits how long a call waits. */
export interface WaitOptions {
  /** The timeout, in milliseconds. Default: wait until the node stops. */
  readonly timeoutMs?: number;
  /**
   * Cancels the wait, so that the call rejects with an `AbortedError`. The operation may still take
   * effect.
   */
  readonly signal?: AbortSignal | undefined;
}

interface Operation<Result> {
  /** The accepted option names. Omitted if the caller has already checked them. */
  readonly knownOptions?: KnownOptions;
  /** Not called if the signal is already aborted. */
  readonly begin: () => Promise<Result>;
  /** For the error of an aborted wait: "no" if the operation cannot have taken effect. */
  readonly applied: "no" | "unknown";
  readonly timeoutError: (timeoutMs: number) => RaftError;
  /** Attached to the error. */
  readonly commandId?: Uint8Array;
  /** Called when a wait with a timeout or a signal ends. */
  readonly end?: () => void;
}

export class WaitLimiter {
  readonly #clock: Clock;
  readonly #abortWatch = new AbortWatch();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  runLimited<Result>(
    options: WaitOptions,
    { knownOptions, begin, applied, timeoutError, commandId, end = () => {} }: Operation<Result>,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      checkOptions(options, knownOptions);
      const timeoutMs = options.timeoutMs ?? null;
      const signal = options.signal ?? null;
      if (timeoutMs === null && signal === null) return resolve(begin());
      if (signal?.aborted) throw new AbortedError(signal, "no");
      const fail = (error: RaftError): void =>
        finish(() => reject(commandId === undefined ? error : withCommandId(error, commandId)));
      const abortable = { aborted: (by: AbortSignal): void => fail(new AbortedError(by, applied)) };
      const timer = timeoutMs === null
        ? null
        : this.#clock.setTimer(() => fail(timeoutError(timeoutMs)), timeoutMs);
      const finish = (settle: () => void): void => {
        if (timer !== null) this.#clock.clearTimer(timer);
        if (signal !== null) this.#abortWatch.remove(signal, abortable);
        end();
        settle();
      };
      if (signal !== null) this.#abortWatch.add(signal, abortable);
      begin().then(
        (result) => finish(() => resolve(result)),
        (error) => finish(() => reject(error)),
      );
    });
  }
}
