/**
 * Host name lookup with getaddrinfo(3), which uses every source that is configured on the host,
 * such as /etc/hosts and name servers.
 *
 * During a DNS outage, a lookup can block a thread for half a minute. Lookups must not use up the
 * threads that fsync files. Node gives at most half of its thread pool to lookups, and Deno's pool
 * has hundreds of threads. For Bun, see bun_look_up.ts.
 *
 * @module
 */
import { ADDRCONFIG, lookup } from "node:dns";
import { readFile } from "node:fs/promises";
import { withoutFinalDot } from "../../address.ts";
import { systemErrorCode } from "./system_error.ts";

/**
 * Resolves a host name to its addresses, with the preferred address first. Rejects with the
 * system's error.
 */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** The system calls that a lookup uses. Tests replace them. */
export interface NameSources {
  /**
   * Calls getaddrinfo(3). With `isUsableOnly` (AI_ADDRCONFIG), omits IPv4 or IPv6 results if only
   * the loopback interface has an address of that family.
   */
  getAddresses(host: string, isUsableOnly: boolean): Promise<readonly string[]>;
  readHostsFile(): Promise<string>;
}

const SYSTEM: NameSources = {
  getAddresses: (host, isUsableOnly) =>
    new Promise((resolve, reject) => {
      lookup(host, { all: true, hints: isUsableOnly ? ADDRCONFIG : 0 }, (error, found) => {
        if (error) reject(error);
        else resolve(found.map(({ address }) => address));
      });
    }),
  readHostsFile: () => readFile("/etc/hosts", "utf8"),
};

/** Returns the addresses of `host`, in the order that the system prefers. */
export async function lookUpBySystem(
  host: string,
  sources: NameSources = SYSTEM,
): Promise<readonly string[]> {
  // glibc does not match `name.` with `name` in /etc/hosts, and queries the name server instead. So
  // remove the final dot if the name is in that file. Any other name must keep its dot, because a
  // search domain could resolve it to a different host.
  const bare = withoutFinalDot(host);
  const isListed = bare !== host && listsHost(await sources.readHostsFile().catch(() => ""), bare);
  const name = isListed ? bare : host;
  try {
    return await sources.getAddresses(name, true);
  } catch (error) {
    if (systemErrorCode(error) !== "ENOTFOUND") throw error;
  }
  // Retry without AI_ADDRCONFIG, which omits ::1 on a host that has IPv6 only on loopback.
  return await sources.getAddresses(name, false);
}

function listsHost(hostsFile: string, host: string): boolean {
  return hostsFile.toLowerCase().split("\n").some((line) =>
    line.replace(/#.*/, "").trim().split(/\s+/).slice(1).includes(host.toLowerCase())
  );
}
