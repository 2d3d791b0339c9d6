/**
 * Host name lookup by getaddrinfo(3), which uses every source that the machine is configured for,
 * such as /etc/hosts and name servers.
 *
 * During a DNS outage, a lookup can occupy a thread for half a minute. It must not take the threads
 * that sync files. Node gives at most half of its pool to lookups, and Deno's pool has hundreds of
 * threads. For Bun, see bun_look_up.ts.
 *
 * @module
 */
import { ADDRCONFIG, lookup } from "node:dns";
import { readFile } from "node:fs/promises";
import { withoutFinalDot } from "../../address.ts";
import { systemErrorCode } from "./system_error.ts";

/** Finds the addresses of a host, the best one first. Rejects with the system's error. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** The calls to the system, which tests replace. */
export interface NameSources {
  /** With `isUsableOnly`, omits each IP version for which no outer interface has an address. */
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

/** The addresses of `host`, in the system's order. */
export async function lookUpBySystem(
  host: string,
  sources: NameSources = SYSTEM,
): Promise<readonly string[]> {
  // glibc does not match `name.` with `name` in /etc/hosts, and asks the name server instead. Any
  // other name must keep its dot, because a search domain could lead to another machine.
  const bare = withoutFinalDot(host);
  const isListed = bare !== host && listsHost(await sources.readHostsFile().catch(() => ""), bare);
  const name = isListed ? bare : host;
  try {
    return await sources.getAddresses(name, true);
  } catch (error) {
    if (systemErrorCode(error) !== "ENOTFOUND") throw error;
  }
  // The first call omits ::1 on a machine that has IPv6 only on loopback.
  return await sources.getAddresses(name, false);
}

function listsHost(hostsFile: string, host: string): boolean {
  return hostsFile.toLowerCase().split("\n").some((line) =>
    line.replace(/#.*/, "").trim().split(/\s+/).slice(1).includes(host.toLowerCase())
  );
}
