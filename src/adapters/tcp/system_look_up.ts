/**
 * Host name lookup with getaddrinfo(3).
 *
 * During a DNS outage, a lookup can block a thread for half a minute. Lookups must not use up the
 * threads that fsync files. Node gives at most half of its thread pool to lookups, and Deno's pool
 * has hundreds of threads. For Bun, see bun_look_up.ts.
 *
 * @module
 */
import { withoutFinalDot } from "../../base/address.ts";
import { dns, fs } from "../../base/runtime/lazy_builtins.ts";
import { systemErrorCode } from "../system_error.ts";

/** Returns the preferred address first. Rejects with the system's error. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** The system calls that a lookup uses. Tests replace them. */
export interface NameSources {
  /**
   * `isUsableOnly` (AI_ADDRCONFIG) omits an address family that only the loopback interface has.
   */
  getAddresses(host: string, isUsableOnly: boolean): Promise<readonly string[]>;
  readHostsFile(): Promise<string>;
}

const SYSTEM: NameSources = {
  getAddresses: (host, isUsableOnly) =>
    new Promise((resolve, reject) => {
      dns.lookup(host, { all: true, hints: isUsableOnly ? dns.ADDRCONFIG : 0 }, (error, found) => {
        if (error) reject(error);
        else resolve(found.map(({ address }) => address));
      });
    }),
  readHostsFile: () => fs.promises.readFile("/etc/hosts", "utf8"),
};

/** Resolves a host name to its IP addresses with the operating system's resolver. */
export async function lookUpBySystem(
  host: string,
  sources: NameSources = SYSTEM,
): Promise<readonly string[]> {
  // glibc does not match `name.` with `name` in /etc/hosts, so remove the dot for names in that
  // file. Other names must keep it, because a search domain could resolve them to another host.
  const bare = withoutFinalDot(host);
  const isListed = bare !== host &&
    hostsFileContains(await sources.readHostsFile().catch(() => ""), bare);
  const name = isListed ? bare : host;
  try {
    return await sources.getAddresses(name, true);
  } catch (error) {
    if (systemErrorCode(error) !== "ENOTFOUND") throw error;
  }
  // Retry without AI_ADDRCONFIG, which omits ::1 on a host that has IPv6 only on loopback.
  return await sources.getAddresses(name, false);
}

function hostsFileContains(hostsFile: string, host: string): boolean {
  return hostsFile.toLowerCase().split("\n").some((line) =>
    line.replace(/#.*/, "").trim().split(/\s+/).slice(1).includes(host.toLowerCase())
  );
}
