/**
 * Notifications to a service manager: systemd waits for the `READY=1` of a unit with `Type=notify`,
 * on a datagram socket that `NOTIFY_SOCKET` names. No runtime has a call for those; Bun reaches the
 * system's own.
 *
 * @module
 */
import { execFile } from "node:child_process";
import { loadBunFunction } from "./bun_system_calls.ts";

/** How long the program that speaks for this one may take, in milliseconds. */
const PROGRAM_TIMEOUT_MS = 2_000;

/** Sends `state` to the socket at `socketPath`; one that is gone is no error. */
export async function notifyServiceManager(socketPath: string, state: string): Promise<void> {
  if ("Bun" in globalThis && await sendDatagramOnBun(socketPath, state)) return;
  // Node and Deno have no such sockets: the manager's own program, which is there where it is,
  // speaks for its parent.
  await new Promise<void>((resolve) => {
    const words = state.split("\n");
    execFile("systemd-notify", words, { timeout: PROGRAM_TIMEOUT_MS }, () => resolve());
  });
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;

/** `sun_path` of `sockaddr_un` on Linux, its final zero apart. */
const PATH_BYTES_MAX = 107;

/**
 * Sends one datagram.
 *
 * @param path The socket; an `@` in front means Linux's abstract names.
 * @returns Whether it was taken.
 */
async function sendDatagramOnBun(path: string, text: string): Promise<boolean> {
  const [socket, sendTo, close] = await Promise.all([
    loadBunFunction("socket", ["int", "int", "int"]),
    loadBunFunction("sendto", ["int", "ptr", "u64", "int", "ptr", "u32"]),
    loadBunFunction("close", ["int"]),
  ]);
  const address = unixAddress(path);
  if (socket === null || sendTo === null || close === null || address === null) return false;
  const descriptor = socket(AF_UNIX, SOCK_DGRAM, 0);
  if (descriptor < 0) return false;
  const bytes = new TextEncoder().encode(text);
  const sentBytes = sendTo(descriptor, bytes, bytes.length, 0, address, address.length);
  close(descriptor);
  return sentBytes === bytes.length;
}

/** `sockaddr_un` of Linux: the family in the machine's order, then the path; null if too long. */
export function unixAddress(path: string): Uint8Array | null {
  const name = new TextEncoder().encode(path);
  if (name.length > PATH_BYTES_MAX) return null;
  const isAbstract = path.startsWith("@");
  const address = new Uint8Array(2 + name.length + (isAbstract ? 0 : 1));
  new Uint16Array(address.buffer, 0, 1)[0] = AF_UNIX;
  address.set(name, 2);
  if (isAbstract) address[2] = 0;
  return address;
}
