/**
 * The routes of this machine: the addresses that names resolve to, and the one from which it
 * reaches another one.
 *
 * @module
 */
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { isLocalhost, LOOPBACKS } from "../../address.ts";
import type { Routes } from "../runtime.ts";
import { type LookUp, lookUpBySystem } from "./system_look_up.ts";

/** Any port will do, as nothing is sent. */
const DISCARD_PORT = 9;

/** The routes of this machine, with the names that `lookUp` finds. */
export function systemRoutes(lookUp: LookUp): Routes {
  return {
    lookUp: (host) => addressesOf(host, lookUp),
    lookUpOwn: (host) => addressesOf(host, lookUpBySystem),
    sourceFor,
  };
}

async function addressesOf(host: string, lookUp: LookUp): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];
  // Whatever /etc/hosts says, and without asking a name server (RFC 6761).
  return isLocalhost(host) ? LOOPBACKS : await lookUp(host);
}

/** A datagram socket that is connected has its address by the routes, and has sent nothing. */
async function sourceFor(address: string): Promise<string | null> {
  const { createSocket } = await import("node:dgram");
  const socket = createSocket(isIP(address) === 6 ? "udp6" : "udp4");
  const source = await new Promise<string | null>((resolve) => {
    socket.on("error", () => resolve(null));
    socket.connect(DISCARD_PORT, address, (error?: unknown) => {
      resolve(error ? null : socket.address().address);
    });
  }).finally(() => socket.close()).catch(() => null);
  // Deno only notes where such a socket sends to.
  return source === "0.0.0.0" || source === "::" ? neighbourOf(address) : source;
}

/** The address of this machine in the subnet of another one. */
function neighbourOf(address: string): string | null {
  const family = isIP(address) === 6 ? "ipv6" : "ipv4";
  for (const own of Object.values(networkInterfaces()).flatMap((list) => list ?? [])) {
    if (own.cidr === null || isIP(own.address) !== isIP(address)) continue;
    const subnet = new BlockList();
    subnet.addSubnet(own.address, Number(own.cidr.split("/")[1]), family);
    if (subnet.check(address, family)) return own.address;
  }
  return null;
}
