/**
 * Advice for a node that cannot listen on its address, or that was started twice.
 *
 * @module
 */
import type { Words } from "./advice.ts";

export const START_ONCE =
  "if a development server reloads your module, start the node only once, on " +
  "first use, and store the promise on globalThis: see docs/reference/library.md in this package";

/** Keyed by the system error code. */
export const LISTEN_FIX: ReadonlyMap<string, Words> = new Map<string, Words>([
  ["EADDRINUSE", {
    program: "another process, possibly a running node, listens on this address: choose another " +
      `port (0 selects a free port); or ${START_ONCE}`,
    command: "another process, possibly a running node, listens on this address: choose another " +
      "address; stop that process only if this node replaces it",
  }],
  ["EADDRNOTAVAIL", {
    program: "listen on an address of this machine, and advertise the address that other nodes " +
      "connect to",
    command: "listen on an address of this machine (ip address lists them); if other nodes " +
      "connect through a forwarded port, pass that address as --advertise",
  }],
  ["EACCES", "ports below 1024 require privileges: choose a higher port"],
]);
