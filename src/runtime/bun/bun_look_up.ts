/**
 * The look-up of host names on Bun, whose pool of threads syncs the log as well and has as many
 * threads as there are processors: two look-ups that hang would stop the disk of a small machine.
 *
 * So Bun's resolver of its own is asked, which reads /etc/hosts, asks name servers, and takes no
 * thread. What it does not find, or not soon, the system is asked for, by one look-up at a time in
 * the whole process: it knows more ways to a name, and name servers that changed since the start.
 * More threads would be no way out, for more names would take them as well.
 *
 * @module
 */
import { clearTimeout, setTimeout } from "node:timers";
import { type LookUp, lookUpBySystem } from "../shared/name_dialer.ts";

/** How long Bun's resolver is alone, in milliseconds. */
const RESOLVER_ALONE_MS = 1_000;

export class BunLookUp {
  readonly #askResolver: LookUp;
  readonly #askSystem: LookUp;
  /** Ends when the system is free for the next look-up. */
  #systemIsFree: Promise<unknown> = Promise.resolve();
  /** The look-ups under way, by name: whoever asks again meanwhile waits with the first. */
  readonly #underWay = new Map<string, Promise<readonly string[]>>();

  /** One for each process, as there is one pool. */
  constructor(askResolver: LookUp = lookUpByResolver, askSystem: LookUp = lookUpBySystem) {
    this.#askResolver = askResolver;
    this.#askSystem = askSystem;
  }

  /** The addresses of `host`. */
  find(host: string): Promise<readonly string[]> {
    const known = this.#underWay.get(host);
    if (known !== undefined) return known;
    const looking = this.#find(host).finally(() => this.#underWay.delete(host));
    this.#underWay.set(host, looking);
    return looking;
  }

  #find(host: string): Promise<readonly string[]> {
    return new Promise((resolve, reject) => {
      let isAsked = false;
      const askSystem = (): void => {
        clearTimeout(timer);
        if (isAsked) return;
        isAsked = true;
        const looking = this.#systemIsFree.then(() => this.#askSystem(host));
        this.#systemIsFree = looking.catch(() => {});
        looking.then(resolve, reject);
      };
      const timer = setTimeout(askSystem, RESOLVER_ALONE_MS);
      this.#askResolver(host).then((addresses) => {
        if (addresses.length === 0) return askSystem();
        clearTimeout(timer);
        resolve(addresses);
      }, askSystem);
    });
  }
}

/** The part of the global `Bun` that is used here. */
interface BunNames {
  readonly dns: {
    /** Rejects where nothing is found. `c-ares` is a resolver of its own, without threads. */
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
