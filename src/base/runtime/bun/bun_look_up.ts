/**
 * Host name lookup on Bun.
 *
 * Bun 1.5 runs system lookups on four dedicated threads. Older releases use the thread pool that
 * also fsyncs the log, and that pool can have as few as two threads. On those releases, this module
 * runs only one lookup at a time.
 *
 * In both cases, a lookup that hangs can delay other lookups. Bun's built-in resolver (c-ares)
 * needs no thread, so it is the fallback. It is not the first choice because it caches each result
 * for its TTL. Before Bun 1.5 it also merges the lines of /etc/hosts that share an alias.
 *
 * @module
 */
import { NameResolver } from "../shared/name_resolver.ts";
import { type LookUp, lookUpBySystem } from "../shared/system_look_up.ts";
import { SystemClock } from "../system_clock.ts";

/** The Bun releases in which DNS lookups and file operations share a thread pool. */
const SHARED_POOL_VERSIONS = /^1\.[0-4]\./;

/**
 * Creates the lookup function for the given Bun version. Create only one per process, because it
 * limits the use of the process-wide thread pool.
 */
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

/** Types for the DNS API of the `Bun` global. */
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
