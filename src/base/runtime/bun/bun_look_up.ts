/**
 * Host name lookup on Bun.
 *
 * Bun 1.5 runs system lookups on four threads of their own. Older releases run them on the pool
 * that syncs the log, which can have as few as two threads. There, only one lookup runs at a time.
 *
 * In both cases, names that hang can delay other names. Bun's built-in resolver (c-ares) needs no
 * thread, so it is the fallback. It is not the first choice because it caches each result for its
 * TTL. Before Bun 1.5 it also merges the lines of /etc/hosts that share an alias.
 *
 * @module
 */
import { NameResolver } from "../shared/name_resolver.ts";
import { type LookUp, lookUpBySystem } from "../shared/system_look_up.ts";
import { SystemClock } from "../system_clock.ts";

/** The releases in which lookups and file operations share threads. */
const SHARED_POOL_VERSIONS = /^1\.[0-4]\./;

/** Creates the lookup for a Bun release. A process needs exactly one, as it has one pool. */
export function createBunLookUp(version: string, askSystem: LookUp = lookUpBySystem): LookUp {
  return new NameResolver({
    clock: new SystemClock(),
    askSystem: SHARED_POOL_VERSIONS.test(version) ? oneAtATime(askSystem) : askSystem,
    askFallback: lookUpByResolver,
  }).lookUp;
}

function oneAtATime(lookUp: LookUp): LookUp {
  let previous: Promise<unknown> = Promise.resolve();
  return (host) => {
    const result = previous.then(() => lookUp(host));
    previous = result.catch(() => {});
    return result;
  };
}

/** The part of the global `Bun` that is used here. */
interface BunNames {
  readonly dns: {
    /** Rejects if the name has no address. */
    lookup(
      host: string,
      options: { readonly backend: "c-ares" },
    ): Promise<readonly { readonly address: string }[]>;
  };
}

async function lookUpByResolver(host: string): Promise<readonly string[]> {
  const { dns } = (globalThis as unknown as { Bun: BunNames }).Bun;
  const found = await dns.lookup(host, { backend: "c-ares" });
  return found.map(({ address }) => address);
}
