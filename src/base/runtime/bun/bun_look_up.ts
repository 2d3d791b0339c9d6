/**
 * Host name lookup on Bun.
 *
 * Before Bun 1.5, system lookups use the thread pool that also fsyncs the log, which can have only
 * two threads. On those releases, this module runs one lookup at a time.
 *
 * A lookup that hangs can delay others, so Bun's built-in resolver (c-ares), which needs no thread,
 * is the fallback. It is not the first choice because it caches each result for its TTL. Before Bun
 * 1.5 it also merges the lines of /etc/hosts that share an alias.
 *
 * @module
 */
import { NameResolver } from "../shared/network/name_resolver.ts";
import { type LookUp, lookUpBySystem } from "../shared/network/system_look_up.ts";
import { SystemClock } from "../system_clock.ts";

const SHARED_POOL_VERSIONS = /^1\.[0-4]\./;

/**
 * Creates the function that resolves host names on Bun. Call this only once per process, because
 * the thread pool is process-wide.
 */
export function createBunLookUp(version: string, systemLookUp: LookUp = lookUpBySystem): LookUp {
  return new NameResolver({
    clock: new SystemClock(),
    systemLookUp: SHARED_POOL_VERSIONS.test(version)
      ? serializeLookups(systemLookUp)
      : systemLookUp,
    fallbackLookUp: lookUpWithCAres,
  }).lookUp;
}

function serializeLookups(lookUp: LookUp): LookUp {
  let previous: Promise<unknown> = Promise.resolve();
  return (host) => {
    const result = previous.then(() => lookUp(host));
    previous = result.catch(() => {});
    return result;
  };
}

interface BunNames {
  readonly dns: {
    lookup(
      host: string,
      options: { readonly backend: "c-ares" },
    ): Promise<readonly { readonly address: string }[]>;
  };
}

async function lookUpWithCAres(host: string): Promise<readonly string[]> {
  const { dns } = (globalThis as unknown as { Bun: BunNames }).Bun;
  const found = await dns.lookup(host, { backend: "c-ares" });
  return found.map(({ address }) => address);
}
