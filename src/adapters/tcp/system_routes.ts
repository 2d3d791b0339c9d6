/**
 * Resolves host names, and finds the local address that this host uses to reach a remote address.
 *
 * @module
 */
import { isLocalhost, LOOPBACKS } from "../../base/address.ts";
import { net, os } from "../../base/runtime/lazy_builtins.ts";
import type { Routes } from "../../base/runtime/runtime.ts";
import { ipFamily } from "./ip_family.ts";
import { type LookUp, lookUpBySystem } from "./system_look_up.ts";

/** The port number does not matter, because `findSourceAddress` sends no packets. */
const DISCARD_PORT = 9;

/** Returns the `Routes` of this machine, which resolve host names and find source addresses. */
export function systemRoutes(lookUp: LookUp): Routes {
  return {
    lookUp: (host) => resolveHost(host, lookUp),
    lookUpOwn: (host) => resolveHost(host, lookUpBySystem),
    sourceFor: findSourceAddress,
    ownAddresses,
  };
}

function ownAddresses(): string[] {
  try {
    return Object.values(os.networkInterfaces()).flatMap((list) => list ?? [])
      .filter(({ internal, address }) => !internal && !/^fe80:/i.test(address))
      .map(({ address }) => address);
  } catch {
    // A sandbox can forbid the query.
    return [];
  }
}

async function resolveHost(host: string, lookUp: LookUp): Promise<readonly string[]> {
  if (ipFamily(host) !== 0) return [host];
  // Localhost names always resolve to loopback, without using /etc/hosts or DNS (RFC 6761).
  return isLocalhost(host) ? LOOPBACKS : await lookUp(host);
}

/** Connecting a UDP socket makes the kernel choose the local address without sending a packet. */
async function findSourceAddress(address: string): Promise<string | null> {
  const { createSocket } = await import("node:dgram");
  const socket = createSocket(ipFamily(address) === 6 ? "udp6" : "udp4");
  const source = await new Promise<string | null>((resolve) => {
    socket.on("error", () => resolve(null));
    socket.connect(DISCARD_PORT, address, (error?: unknown) => {
      resolve(error ? null : socket.address().address);
    });
  }).finally(() => socket.close()).catch(() => null);
  // Deno does not actually connect the socket. Fall back to a subnet match.
  return source === "0.0.0.0" || source === "::" ? localAddressInSubnet(address) : source;
}

function localAddressInSubnet(address: string): string | null {
  const family = ipFamily(address) === 6 ? "ipv6" : "ipv4";
  for (const own of Object.values(os.networkInterfaces()).flatMap((list) => list ?? [])) {
    if (own.cidr === null || ipFamily(own.address) !== ipFamily(address)) continue;
    const subnet = new net.BlockList();
    subnet.addSubnet(own.address, Number(own.cidr.split("/")[1]), family);
    if (subnet.check(address, family)) return own.address;
  }
  return null;
}
