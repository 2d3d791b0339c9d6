/**
 * Host name lookup on Bun.
 *
 * A lookup that hangs can delay others, so Bun's built-in resolver (c-ares), which needs no thread,
 * is the fallback. It is not the first choice because it caches each result for its TTL.
 *
 * @module
 */
import { NameResolver } from "../tcp/name_resolver.ts";
import { type LookUp, lookUpBySystem } from "../tcp/system_look_up.ts";
import { SystemClock } from "../system_clock.ts";

/** Creates the function that resolves host names on Bun. */
export function createBunLookUp(systemLookUp: LookUp = lookUpBySystem): LookUp {
  const clock = new SystemClock();
  return new NameResolver({ clock, systemLookUp, fallbackLookUp: lookUpWithCAres }).lookUp;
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
