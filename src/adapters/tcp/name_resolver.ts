/**
 * Host name resolution without a cache. Docker's name server reports a TTL of 600 seconds, but a
 * container's address can change at any time. Every lookup therefore queries the system resolver,
 * and an older result is used only while that resolver is slow.
 *
 * @module
 */
import type { Clock } from "../../base/runtime/runtime.ts";
import type { LookUp } from "./system_look_up.ts";

/**
 * How long a lookup waits for the system resolver before it tries an older result or the fallback.
 * name_dialer.ts waits twice as long before its own fallback.
 */
export const SLOW_LOOKUP_MS = 500;

/** How long the result of a slow lookup stays usable for later callers. */
export const LATE_RESULT_MS = 60_000;

export interface NameResolverOptions {
  readonly clock: Clock;
  readonly systemLookUp: LookUp;
  /** Used while the system resolver is slow. Its results may be cached. */
  readonly fallbackLookUp?: LookUp;
}

interface LateLookupResult {
  readonly addresses: readonly string[];
  readonly expiresAtMs: number;
}

export class NameResolver {
  readonly #options: NameResolverOptions;
  /** Concurrent callers share one lookup, so a name that hangs occupies only one thread. */
  readonly #lookupsInFlight = new Map<string, Promise<readonly string[]>>();
  /**
   * Results that arrived too late for their caller. If the first name server is down, every lookup
   * takes seconds, so only a later caller can use the new address.
   */
  readonly #lateResults = new Map<string, LateLookupResult>();

  constructor(options: NameResolverOptions) {
    this.#options = options;
  }

  readonly lookUp: LookUp = (host) => {
    const { clock, fallbackLookUp } = this.#options;
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(() => {
        const late = this.#lateResults.get(host);
        if (late !== undefined && late.expiresAtMs > clock.nowMs()) return resolve(late.addresses);
        // If the fallback fails, the caller keeps waiting for the system resolver.
        fallbackLookUp?.(host).then((found) => found.length > 0 && resolve(found), () => {});
      }, SLOW_LOOKUP_MS);
      const running = this.#lookupsInFlight.get(host) ?? this.#startLookup(host);
      void running.then(resolve, reject).finally(() => clock.clearTimer(timer));
    });
  };

  #startLookup(host: string): Promise<readonly string[]> {
    const { clock, systemLookUp } = this.#options;
    const startMs = clock.nowMs();
    const running = systemLookUp(host).finally(() => {
      this.#lookupsInFlight.delete(host);
      this.#lateResults.delete(host);
    }).then((addresses) => {
      if (clock.nowMs() - startMs >= SLOW_LOOKUP_MS) this.#cacheLateResult(host, addresses);
      return addresses;
    });
    this.#lookupsInFlight.set(host, running);
    return running;
  }

  #cacheLateResult(host: string, addresses: readonly string[]): void {
    const nowMs = this.#options.clock.nowMs();
    for (const [name, { expiresAtMs }] of this.#lateResults) {
      if (expiresAtMs <= nowMs) this.#lateResults.delete(name);
    }
    this.#lateResults.set(host, { addresses, expiresAtMs: nowMs + LATE_RESULT_MS });
  }
}
