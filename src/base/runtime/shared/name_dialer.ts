/**
 * The dialer of a host by its name: it looks the name up, and tries its addresses a little after
 * each other until one answers (RFC 8305), each for as long as the whole dial has. So an address
 * that takes no packets costs a moment, and a slow one is not given up for it.
 *
 * Names may fail while the hosts are well. Then the address that answered last is dialed: what a
 * node or a client hears there says who it is.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { joinAddress } from "../../address.ts";
import { type ByteStream, type ConnectOptions, NetworkError } from "../runtime.ts";
import { networkError, systemErrorCode } from "./system_error.ts";
import type { LookUp } from "./system_look_up.ts";

/** Dials one address; rejects with a {@linkcode NetworkError}. */
export type DialAddress = (options: ConnectOptions) => Promise<ByteStream>;

/** How long one address is alone before the next one is tried beside it, in milliseconds. */
const NEXT_ADDRESS_MS = 250;

/** How long a name may take before the address that answered last is dialed, in milliseconds. */
const LOOK_UP_PATIENCE_MS = 1_000;

/** How many names' addresses are remembered. */
const NAMES_MAX = 256;

/** What a dial ends with that has not left this machine. */
const NO_WAY_CODES = ["EADDRNOTAVAIL", "EAFNOSUPPORT", "ENETUNREACH"];

export class NameDialer {
  readonly #lookUp: LookUp;
  readonly #dialAddress: DialAddress;
  /** The address that answered last, by name; the one that answered longest ago comes first. */
  readonly #answered = new Map<string, string>();

  /** Dials by `dialAddress` what `lookUp` finds. */
  constructor(lookUp: LookUp, dialAddress: DialAddress) {
    this.#lookUp = lookUp;
    this.#dialAddress = dialAddress;
  }

  /** Dials; rejects with a {@linkcode NetworkError}, at the latest after `timeoutMs`. */
  async dial(options: ConnectOptions): Promise<ByteStream> {
    const { host, port, timeoutMs, signal } = options;
    const what = `Cannot connect to "${joinAddress({ host, port })}"`;
    const ending = new AbortController();
    const end = (): void => ending.abort();
    if (signal?.aborted === true) end();
    signal?.addEventListener("abort", end, { once: true });
    const timer = setTimeout(end, timeoutMs);
    try {
      return await this.#dial(options, ending.signal);
    } catch (error) {
      if (signal?.aborted === true) throw new NetworkError("ECANCELED", `${what}: canceled`);
      if (!ending.signal.aborted) {
        // In the words of whoever gave the name, not of its addresses.
        throw networkError(what, error instanceof NetworkError ? error.cause ?? error : error);
      }
      const reason = error instanceof NameError ? "the host name was not resolved" : "no response";
      throw new NetworkError("ETIMEDOUT", `${what}: ${reason} within ${timeoutMs} ms`);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      // Ends the dials that lost.
      end();
    }
  }

  async #dial(options: ConnectOptions, ending: AbortSignal): Promise<ByteStream> {
    const { host, timeoutMs } = options;
    const looking = this.#lookUp(host);
    const known = this.#answered.get(host);
    if (known === undefined) {
      const addresses = await within(looking, { ending, patienceMs: timeoutMs });
      return await this.#dialFirst(options, { addresses, ending });
    }
    const patienceMs = Math.min(LOOK_UP_PATIENCE_MS, timeoutMs / 2);
    let failure: unknown = null;
    const addresses = await within(looking, { ending, patienceMs }).catch((error) => {
      if (!(error instanceof NameError)) failure = error;
      return [known];
    });
    try {
      return await this.#dialFirst(options, { addresses, ending });
    } catch (error) {
      // That an old address does not answer says less than that the name has none.
      throw failure ?? error;
    }
  }

  /** Dials addresses one after the other until one of them answers. */
  #dialFirst(
    options: ConnectOptions,
    { addresses, ending }: {
      readonly addresses: readonly string[];
      readonly ending: AbortSignal;
    },
  ): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      let next = 0;
      let underWay = 0;
      let isOver = false;
      let failure: unknown = null;
      let timer: ReturnType<typeof setTimeout> | null = null;
      const dialNext = (): void => {
        if (timer !== null) clearTimeout(timer);
        const address = addresses[next];
        if (isOver || address === undefined) return;
        next += 1;
        underWay += 1;
        if (next < addresses.length) timer = setTimeout(dialNext, NEXT_ADDRESS_MS);
        this.#dialAddress({ ...options, host: address, signal: ending }).then((stream) => {
          if (isOver) return stream.destroy();
          isOver = true;
          if (timer !== null) clearTimeout(timer);
          this.#remember(options.host, address);
          resolve(stream);
        }, (error) => {
          underWay -= 1;
          // That this machine has no IPv6 says less than what another address has answered.
          if (failure === null || !NO_WAY_CODES.includes(systemErrorCode(error))) failure = error;
          if (underWay === 0 && next === addresses.length) reject(failure);
          else dialNext();
        });
      };
      if (addresses.length === 0) {
        reject(new NetworkError("ENOTFOUND", "The host name has no address"));
      }
      dialNext();
    });
  }

  #remember(host: string, address: string): void {
    this.#answered.delete(host);
    this.#answered.set(host, address);
    const [oldest] = this.#answered.keys();
    if (this.#answered.size > NAMES_MAX && oldest !== undefined) this.#answered.delete(oldest);
  }
}

/** Thrown where nobody waits for a name any longer. */
class NameError extends Error {}

/** What `looking` resolves to, unless it takes too long or the dial ends. */
function within<Result>(
  looking: Promise<Result>,
  { ending, patienceMs }: { readonly ending: AbortSignal; readonly patienceMs: number },
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      clearTimeout(timer);
      reject(new NameError("The DNS lookup timed out"));
    };
    const timer = setTimeout(end, patienceMs);
    ending.addEventListener("abort", end, { once: true });
    if (ending.aborted) end();
    looking.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
