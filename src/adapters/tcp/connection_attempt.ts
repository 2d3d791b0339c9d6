/**
 * Applies the timeout and the abort signal to one connection attempt, and converts its errors.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { joinAddress } from "../../base/address.ts";
import { type ByteStream, type ConnectOptions, NetworkError } from "../../base/runtime/runtime.ts";
import { networkError } from "../system_error.ts";

/** Only the first call has an effect. */
export interface AttemptOutcome {
  opened(stream: ByteStream): void;
  failed(error: unknown): void;
}

/** Returns the start of every error message about a connection attempt. */
export function connectErrorPrefix({ host, port }: ConnectOptions): string {
  return `Cannot connect to "${joinAddress({ host, port })}"`;
}

/**
 * Runs one connection attempt, and cancels it after the timeout or if the signal is aborted.
 * `start` begins the attempt, and returns a function that cancels it.
 */
export function superviseAttempt(
  options: ConnectOptions,
  start: (outcome: AttemptOutcome) => () => void,
): Promise<ByteStream> {
  const { timeoutMs, signal } = options;
  const what = connectErrorPrefix(options);
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) throw new NetworkError("ECANCELED", `${what}: canceled`);
    let cancel = (): void => {};
    const giveUp = (code: "ETIMEDOUT" | "ECANCELED", why: string): void => {
      failed(new NetworkError(code, `${what}: ${why}`));
      cancel();
    };
    const timer = setTimeout(
      () => giveUp("ETIMEDOUT", `no response within ${timeoutMs} ms`),
      timeoutMs,
    );
    const abort = (): void => giveUp("ECANCELED", "canceled");
    signal?.addEventListener("abort", abort, { once: true });
    // The signal applies only until the connection is established.
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    };
    const opened = (stream: ByteStream): void => {
      end();
      resolve(stream);
    };
    const failed = (error: unknown): void => {
      end();
      reject(networkError(what, error));
    };
    try {
      cancel = start({ opened, failed });
    } catch (error) {
      failed(error);
    }
  });
}
