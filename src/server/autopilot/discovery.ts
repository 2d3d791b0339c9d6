/**
 * Discovery finds the addresses of a cluster's nodes, including this node's own address. The source
 * is a DNS name that resolves to all nodes, a list of addresses, or a file with such a list.
 *
 * A single DNS name is expanded to its current IP addresses. An entry in a list or a file
 * identifies one host and is not expanded, so that a TLS certificate can be issued for that name.
 *
 * @module
 */
import {
  type HostAndPort,
  hostOf,
  isLoopbackHost,
  joinAddress,
  splitAtPort,
} from "../../base/address.ts";
import {
  AddressError,
  isWildcard,
  normalizeAddress,
  parseAddress,
} from "../../base/text/parse_address.ts";
import { UsageError } from "../../base/usage_error.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import type { Routes } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { removeComments } from "./list_comments.ts";

export interface Discovery {
  /** The DNS name, list or file path, for use in messages. */
  readonly source: string;
  /** Returns the addresses of all nodes, including this node. Rejects if the lookup fails. */
  addresses(): Promise<readonly Address[]>;
  /**
   * Returns the address at which peers can reach this node, or null if it is not known yet.
   *
   * @param stored This node's address in the cluster configuration, or null if it has none.
   */
  ownAddress(stored: Address | null): Promise<Address | null>;
}

export interface DiscoveryOptions {
  readonly listen: HostAndPort;
  readonly advertise: Address | undefined;
  readonly routes: Routes;
  readonly readText: (path: string) => Promise<string>;
  /**
   * Discovery fills this set with the host names that have a trailing dot. `routes` must resolve
   * them as absolute names.
   */
  readonly absoluteNames?: Set<string>;
}

/** True if a discovery source names a file. A path contains a slash, and an address never does. */
export function isFilePath(source: string): boolean {
  return /[/\\]/.test(source) && !source.includes("://");
}

/**
 * Parses addresses separated by commas, semicolons or whitespace, or a JSON or YAML list. See
 * list_comments.ts for the comment syntax.
 *
 * @param port The default port.
 * @throws {UsageError} If an entry is invalid, or the list is empty or too long.
 */
export function parseEntries(text: string, port: number): Address[] {
  return readEntries(text, port).addresses;
}

function readEntries(text: string, port: number): DiscoveryEntries {
  // Strip the brackets of a JSON array, whose entries are quoted. Other brackets enclose an IPv6
  // address.
  const bare = removeComments(text).replace(/^(\s*)\[(\s*(?:["'][^]*)?)\]\s*$/, "$1$2");
  const lines = bare.split("\n");
  const entries = lines.flatMap((line, at) =>
    line.replace(/^\s*(?:-\s|---\s*$)/, "").split(/[\s,;"']+/).filter((entry) => entry !== "")
      .map((entry) => parseEntry(entry, { port, line: lines.length > 1 ? at + 1 : null }))
  );
  const addresses = [...new Set(entries.map(({ address }) => address))];
  const absoluteNames = entries.filter(({ isAbsolute }) => isAbsolute).map(({ address }) =>
    hostOf(address)
  );
  const size = addresses.length;
  if (size > 0 && size <= MEMBERS_MAX) return { addresses, absoluteNames };
  throw new UsageError(`Cannot use a list of ${size} nodes: expected 1 to ${MEMBERS_MAX}`, {
    fix: [ENTRIES_FIX],
  });
}

interface DiscoveryEntries {
  readonly addresses: Address[];
  readonly absoluteNames: readonly string[];
}

const ENTRIES_FIX =
  "write each entry as HOST or HOST:PORT, such as a.example, 10.0.0.2:7238 or [fd00::3]";

function parseEntry(
  entry: string,
  { port, line }: { readonly port: number; readonly line: number | null },
): { readonly address: Address; readonly isAbsolute: boolean } {
  const where = line === null ? "" : ` (line ${line})`;
  const refusal = (reason: string): UsageError =>
    new UsageError(`Cannot use "${entry}" as an address: ${reason}${where}`, {
      fix: [ENTRIES_FIX],
    });
  if (/^\d+$/.test(entry)) throw refusal("a port needs a host, as in HOST:PORT");
  const hasPort = entry.replace(/^\[.*\]/, "").includes(":");
  let address: Address;
  try {
    // DNS tools print a trailing dot, and DNS and certificates ignore case.
    address = normalizeAddress(
      (hasPort ? entry : `${entry}:${port}`).replace(/(?<!\.)\.(?=:\d+$)/, "")
        .replace(/^[^%]*/, (name) => name.toLowerCase()),
    );
  } catch (error) {
    throw refusal(error instanceof AddressError ? error.reason : (error as Error).message);
  }
  if (isWildcard(address) || address.endsWith(":0")) {
    throw refusal("other nodes cannot connect to a wildcard address or to port 0");
  }
  return { address, isAbsolute: /\.(?::\d+)?$/.test(entry) && !isIpAddress(hostOf(address)) };
}

export function createDiscovery(source: string, options: DiscoveryOptions): Discovery {
  const { listen, advertise, routes, readText, absoluteNames } = options;
  const entriesOf = (text: string): Address[] => {
    const { addresses, absoluteNames: absolute } = readEntries(text, listen.port);
    absoluteNames?.clear();
    for (const name of absolute) absoluteNames?.add(name);
    return addresses;
  };
  const addresses = async (): Promise<readonly Address[]> => {
    if (isFilePath(source)) return entriesOf(await readText(source));
    const entries = entriesOf(source);
    if (entries.length > 1) return entries;
    const { host, port } = parseAddress(entries[0]!);
    const all = await routes.lookUp(host).catch(async (error) => {
      if (await readText(source).catch(() => null) === null) throw error;
      throw new UsageError(
        `The value was treated as a DNS name; to use the file, include a slash: ./${source}`,
      );
    });
    // Prefer the IP family of the listen address. Otherwise a host with both an IPv4 and an IPv6
    // address would count as two nodes.
    const alike = all.filter((one) => one.includes(":") === listen.host.includes(":"));
    return (alike.length > 0 ? alike : all).map((one) => joinAddress({ host: one, port }))
      .sort((a, b) => a < b ? -1 : 1);
  };
  const ownAddress = async (stored: Address | null): Promise<Address | null> => {
    if (advertise !== undefined) return advertise;
    const found = await addresses().catch((): Address[] => []);
    const areOwn = await Promise.all(found.map((address) => isOwnAddress(address, options)));
    const own = found.filter((_, at) => areOwn[at]);
    if (own.length > 0) return own.find((address) => address === stored) ?? own[0]!;
    const isNamed = stored !== null && !isIpAddress(hostOf(stored));
    if (isNamed) return stored;
    if (!isWildcard(joinAddress(listen))) return joinAddress(listen);
    if (stored === null) return null;
    // DNS does not list this host yet, and its IP address may have changed. Use the local address
    // that routes to the stored address.
    const host = await routes.sourceFor(hostOf(stored));
    return host === null ? stored : joinAddress({ host, port: listen.port });
  };
  return { source, addresses, ownAddress };
}

/** True if `address` resolves to this node's listen address. */
async function isOwnAddress(
  address: Address,
  { listen, routes }: DiscoveryOptions,
): Promise<boolean> {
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

export function isIpAddress(host: string): boolean {
  return host.includes(":") || /^[\d.]+$/.test(host);
}
