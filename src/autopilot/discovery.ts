/**
 * Discovery: the addresses at which the nodes of a cluster are to be looked for, and this machine's
 * own among them. They come from a name that leads to all nodes, from a list, or from a file.
 *
 * A name alone stands for the addresses that it has now. An entry of a list or a file stands for one
 * machine, and stays as it is written: so a certificate can be for it.
 *
 * @module
 */
import { type HostAndPort, hostOf, isLoopbackHost, joinAddress, splitAtPort } from "../address.ts";
import { isWildcard, parseAddress, parseAddressList } from "../config/address.ts";
import type { Routes } from "../runtime/runtime.ts";
import type { Address } from "../types.ts";

/** Where nodes are looked for. */
export interface Discovery {
  /** What is looked up, for people. */
  readonly source: string;
  /** The addresses as they are now, this machine's too; rejects with why there are none. */
  addresses(): Promise<readonly Address[]>;
  /**
   * Where the others reach this node; null where that cannot be told yet.
   *
   * @param stored Where its cluster knows it, if it has one.
   */
  ownAddress(stored: Address | null): Promise<Address | null>;
}

/** What a discovery is made of. */
export interface DiscoveryOptions {
  readonly listen: HostAndPort;
  /** Where the others reach this node, if that was said. */
  readonly advertise: Address | undefined;
  readonly routes: Routes;
  /** What a file holds, as text. */
  readonly readText: (path: string) => Promise<string>;
}

/** Whether what was typed is the path of a file: no address has a slash. */
export function isFile(source: string): boolean {
  return source.includes("/") && !source.includes("://");
}

/**
 * The entries of a list, with commas, blanks or lines between; `#` begins a comment.
 *
 * @param port That of an entry without one.
 * @throws {UsageError} If one is no address, or there is none.
 */
export function parseEntries(text: string, port: number): Address[] {
  const entries = text.replace(/#.*/g, "").split(/[\s,]+/).filter((entry) => entry !== "");
  const hasPort = (entry: string): boolean => entry.replace(/^\[.*\]/, "").includes(":");
  return parseAddressList(entries.map((one) => hasPort(one) ? one : `${one}:${port}`).join(","));
}

/** The discovery by a name, a list or a file. */
export function discoverBy(source: string, options: DiscoveryOptions): Discovery {
  const { listen, advertise, routes, readText } = options;
  const addresses = async (): Promise<readonly Address[]> => {
    if (isFile(source)) return parseEntries(await readText(source), listen.port);
    const entries = parseEntries(source, listen.port);
    if (entries.length > 1) return entries;
    const { host, port } = parseAddress(entries[0]!);
    const all = await routes.lookUp(host);
    // A machine with an address of each kind is one node, and listens on one kind.
    const alike = all.filter((one) => one.includes(":") === listen.host.includes(":"));
    return (alike.length > 0 ? alike : all).map((one) => joinAddress({ host: one, port })).sort();
  };
  const ownAddress = async (stored: Address | null): Promise<Address | null> => {
    if (advertise !== undefined) return advertise;
    const found = await addresses().catch((): Address[] => []);
    const areOwn = await Promise.all(found.map((address) => isOwn(address, options)));
    const own = found.filter((_, at) => areOwn[at]);
    if (own.length > 0) return own.find((address) => address === stored) ?? own[0]!;
    const isNamed = stored !== null && !isNumeric(hostOf(stored));
    if (isNamed) return stored;
    if (!isWildcard(joinAddress(listen))) return joinAddress(listen);
    if (stored === null) return null;
    // The name is late, and the machine may have got another address in the same network.
    const host = await routes.sourceFor(hostOf(stored));
    return host === null ? stored : joinAddress({ host, port: listen.port });
  };
  return { source, addresses, ownAddress };
}

/** Whether an address leads to where this node listens. */
async function isOwn(address: Address, { listen, routes }: DiscoveryOptions): Promise<boolean> {
  const { host, port } = splitAtPort(address)!;
  if (port !== listen.port) return false;
  if (host === listen.host) return true;
  const isEverywhere = isWildcard(joinAddress(listen));
  for (const one of await routes.lookUp(host).catch(() => [])) {
    if (one === listen.host) return true;
    if (isEverywhere && (isLoopbackHost(one) || await routes.sourceFor(one) === one)) return true;
  }
  return false;
}

function isNumeric(host: string): boolean {
  return host.includes(":") || /^[\d.]+$/.test(host);
}
