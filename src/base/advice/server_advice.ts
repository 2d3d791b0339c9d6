/**
 * Advice for starting a server: the settings that it needs, and an address that it cannot use.
 *
 * @module
 */
import type { Words } from "../advice.ts";

/** Only the leader writes backups, so a server without these looks healthy until it is elected. */
export const COPY_SETTINGS_FIX =
  "copy the cluster's API and backup settings, such as --api and --backup, to each new server";

/** Follows the steps that add or replace a server. A witness needs none of these settings. */
export const NEW_SERVER_FIX: Words = {
  program:
    "give each new server the same options as the other servers, including those for backups",
  command: COPY_SETTINGS_FIX,
};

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
