/**
 * Discovery: the addresses at which the nodes of a cluster are to be looked for, and this machine's
 * own among them. They come from a name that leads to all nodes, from a list, or from a file.
 *
 * A name alone stands for the addresses that it has now. An entry of a list or a file stands for
 * one machine, and stays as it is written: so a certificate can be for it.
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
  normalAddress,
  parseAddress,
} from "../../core/config/address.ts";
import { UsageError } from "../../core/config/usage_error.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import type { Routes } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { removeComments } from "./list_comments.ts";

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
  /** Receives the names that are written with a final dot; `routes` must then resolve them so. */
  readonly absoluteNames?: Set<string>;
}

/** Whether what was typed is the path of a file: no address has a slash. */
export function isFile(source: string): boolean {
  return /[/\\]/.test(source) && !source.includes("://");
}

/**
 * The entries of a list, with commas, semicolons, blanks or lines between. They may stand in
 * quotes, and the list may be one of JSON or YAML. For comments see list_comments.ts.
 *
 * @param port That of an entry without one.
 * @throws {UsageError} If one is no address, or there is none.
 */
export function parseEntries(text: string, port: number): Address[] {
  return readEntries(text, port).addresses;
}

/** Like {@linkcode parseEntries}, but also returns the names that had a final dot. */
function readEntries(text: string, port: number): Entries {
  // Brackets around quotes are those of a list; others those of an IPv6 address.
  const bare = removeComments(text).replace(/^(\s*)\[(\s*(?:["'][^]*)?)\]\s*$/, "$1$2");
  const lines = bare.split("\n");
  const entries = lines.flatMap((line, at) =>
    line.replace(/^\s*(?:-\s|---\s*$)/, "").split(/[\s,;"']+/).filter((entry) => entry !== "")
      .map((entry) => parseEntry(entry, { port, line: lines.length > 1 ? at + 1 : null }))
  );
  const addresses = [...new Set(entries.map(({ address }) => address))];
  const absolute = entries.filter(({ isAbsolute }) => isAbsolute).map(({ address }) =>
    hostOf(address)
  );
  const size = addresses.length;
  if (size > 0 && size <= MEMBERS_MAX) return { addresses, absolute };
  throw new UsageError(`Cannot use a list of ${size} nodes: expected 1 to ${MEMBERS_MAX}`, {
    fix: [ENTRIES_FIX],
  });
}

interface Entries {
  readonly addresses: Address[];
  readonly absolute: readonly string[];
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
    // A name server ends a name with a dot, and neither it nor a certificate minds the case.
    address = normalAddress(
      (hasPort ? entry : `${entry}:${port}`).replace(/(?<!\.)\.(?=:\d+$)/, "")
        .replace(/^[^%]*/, (name) => name.toLowerCase()),
    );
  } catch (error) {
    throw refusal(error instanceof AddressError ? error.reason : (error as Error).message);
  }
  if (isWildcard(address) || address.endsWith(":0")) {
    throw refusal("other nodes cannot connect to a wildcard address or to port 0");
  }
  return { address, isAbsolute: /\.(?::\d+)?$/.test(entry) && !isNumeric(hostOf(address)) };
}

/** The discovery by a name, a list or a file. */
export function discoverBy(source: string, options: DiscoveryOptions): Discovery {
  const { listen, advertise, routes, readText, absoluteNames } = options;
  const entriesOf = (text: string): Address[] => {
    const { addresses, absolute } = readEntries(text, listen.port);
    absoluteNames?.clear();
    for (const name of absolute) absoluteNames?.add(name);
    return addresses;
  };
  const addresses = async (): Promise<readonly Address[]> => {
    if (isFile(source)) return entriesOf(await readText(source));
    const entries = entriesOf(source);
    if (entries.length > 1) return entries;
    const { host, port } = parseAddress(entries[0]!);
    const all = await routes.lookUp(host).catch(async (error) => {
      if (await readText(source).catch(() => null) === null) throw error;
      throw new UsageError(
        `The value was treated as a DNS name; to use the file, include a slash: ./${source}`,
      );
    });
    // A machine with an address of each kind is one node, and listens on one kind.
    const alike = all.filter((one) => one.includes(":") === listen.host.includes(":"));
    return (alike.length > 0 ? alike : all).map((one) => joinAddress({ host: one, port }))
      .sort((a, b) => a < b ? -1 : 1);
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

/** True for an IP address, false for a host name. */
export function isNumeric(host: string): boolean {
  return host.includes(":") || /^[\d.]+$/.test(host);
}
