/**
 * Connects to a host by name, using Happy Eyeballs (RFC 8305). The addresses are tried with
 * staggered starts, and each attempt may run until the overall timeout.
 *
 * If DNS fails, the address of the last successful connection is used. This is safe because the
 * handshake verifies the identity of the remote node.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { type ByteStream, type ConnectOptions, NetworkError } from "../../base/runtime/runtime.ts";
import { connectErrorPrefix } from "./connection_attempt.ts";
import { networkError, systemErrorCode } from "../system_error.ts";
import type { LookUp } from "./system_look_up.ts";

export type DialAddress = (options: ConnectOptions) => Promise<ByteStream>;

const NEXT_ADDRESS_MS = 250;

/** How long to wait for DNS before falling back to the last successful address. */
const LOOK_UP_TIMEOUT_MS = 1_000;

const NAMES_MAX = 256;

/** The error codes of a connection attempt that failed locally, without sending a packet. */
const NO_ROUTE_CODES = ["EADDRNOTAVAIL", "EAFNOSUPPORT", "ENETUNREACH"];

export class NameDialer {
  readonly #lookUp: LookUp;
  readonly #dialAddress: DialAddress;
  /** The last successful address of each host name, least recently used first. */
  readonly #lastGoodAddresses = new Map<string, string>();

  constructor(lookUp: LookUp, dialAddress: DialAddress) {
    this.#lookUp = lookUp;
    this.#dialAddress = dialAddress;
  }

  async dial(options: ConnectOptions): Promise<ByteStream> {
    const { timeoutMs, signal } = options;
    const what = connectErrorPrefix(options);
    const ending = new AbortController();
    const end = (): void => ending.abort();
    if (signal?.aborted === true) end();
    signal?.addEventListener("abort", end, { once: true });
    const timer = setTimeout(end, timeoutMs);
    try {
      return await this.#resolveAndDial(options, ending.signal);
    } catch (error) {
      if (signal?.aborted === true) throw new NetworkError("ECANCELED", `${what}: canceled`);
      if (!ending.signal.aborted) {
        // Rewrap the error, so that the message shows the host name instead of an IP address.
        throw networkError(what, error instanceof NetworkError ? error.cause ?? error : error);
      }
      const reason = error instanceof NameError ? "the host name was not resolved" : "no response";
      throw new NetworkError("ETIMEDOUT", `${what}: ${reason} within ${timeoutMs} ms`);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      // Cancel the attempts that are still in progress.
      end();
    }
  }

  async #resolveAndDial(options: ConnectOptions, stopSignal: AbortSignal): Promise<ByteStream> {
    const { host, timeoutMs } = options;
    const lookup = this.#lookUp(host);
    const known = this.#lastGoodAddresses.get(host);
    if (known === undefined) {
      const addresses = await withTimeout(lookup, stopSignal, timeoutMs);
      return await this.#dialFirstReachable({ ...options, signal: stopSignal }, addresses);
    }
    const waitMs = Math.min(LOOK_UP_TIMEOUT_MS, timeoutMs / 2);
    let failure: unknown = null;
    const addresses = await withTimeout(lookup, stopSignal, waitMs).catch((error) => {
      if (!(error instanceof NameError)) failure = error;
      return [known];
    });
    try {
      return await this.#dialFirstReachable({ ...options, signal: stopSignal }, addresses);
    } catch (error) {
      // The DNS error is more informative than a failure to reach the old address.
      throw failure ?? error;
    }
  }

  #dialFirstReachable(options: ConnectOptions, addresses: readonly string[]): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      let next = 0;
      let inFlight = 0;
      let isOver = false;
      let failure: unknown = null;
      let timer: ReturnType<typeof setTimeout> | null = null;
      const dialNext = (): void => {
        if (timer !== null) clearTimeout(timer);
        const address = addresses[next];
        if (isOver || address === undefined) return;
        next += 1;
        inFlight += 1;
        if (next < addresses.length) timer = setTimeout(dialNext, NEXT_ADDRESS_MS);
        this.#dialAddress({ ...options, host: address }).then((stream) => {
          if (isOver) return stream.destroy();
          isOver = true;
          if (timer !== null) clearTimeout(timer);
          this.#cacheGoodAddress(options.host, address);
          resolve(stream);
        }, (error) => {
          inFlight -= 1;
          if (failure === null || isMoreInformative(error, failure)) failure = error;
          if (inFlight === 0 && next === addresses.length) reject(failure);
          else dialNext();
        });
      };
      if (addresses.length === 0) {
        reject(new NetworkError("ENOTFOUND", "The host name has no address"));
      }
      dialNext();
    });
  }

  #cacheGoodAddress(host: string, address: string): void {
    this.#lastGoodAddresses.delete(host);
    this.#lastGoodAddresses.set(host, address);
    const [oldest] = this.#lastGoodAddresses.keys();
    if (this.#lastGoodAddresses.size > NAMES_MAX && oldest !== undefined) {
      this.#lastGoodAddresses.delete(oldest);
    }
  }
}

/**
 * Compares the errors of two addresses of one host. A TLS error proves that the host has responded.
 * A local error, such as missing IPv6 support, proves nothing.
 */
function isMoreInformative(error: unknown, earlier: unknown): boolean {
  const hasResponded = earlier instanceof NetworkError && earlier.code.startsWith("ETLS");
  return !hasResponded && !NO_ROUTE_CODES.includes(systemErrorCode(error));
}

class NameError extends Error {}

/** Rejects with a `NameError` after `waitMs`, or if `stopSignal` is aborted. */
function withTimeout<T>(lookup: Promise<T>, stopSignal: AbortSignal, waitMs: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      clearTimeout(timer);
      reject(new NameError("The DNS lookup timed out"));
    };
    const timer = setTimeout(end, waitMs);
    stopSignal.addEventListener("abort", end, { once: true });
    if (stopSignal.aborted) end();
    lookup.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
