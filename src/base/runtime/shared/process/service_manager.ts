/**
 * Sends sd_notify messages to systemd. For a unit with `Type=notify`, systemd waits for `READY=1`
 * on the Unix datagram socket named by `NOTIFY_SOCKET`. No runtime has an API for such sockets, but
 * Bun can make the system calls through FFI.
 *
 * @module
 */
import { execFile } from "node:child_process";
import { loadBunFunction } from "./bun_system_calls.ts";

const PROGRAM_TIMEOUT_MS = 2_000;

/** Sends a state such as `READY=1` to systemd. Failures, such as a missing socket, are ignored. */
export async function notifyServiceManager(socketPath: string, state: string): Promise<void> {
  if ("Bun" in globalThis && sendDatagramOnBun(socketPath, state)) return;
  // `systemd-notify` is installed with systemd, and notifies on behalf of its parent process.
  await new Promise<void>((resolve) => {
    const args = state.split("\n");
    execFile("systemd-notify", args, { timeout: PROGRAM_TIMEOUT_MS }, () => resolve());
  });
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;

/** The size of `sun_path` in `sockaddr_un` on Linux, excluding the terminating NUL. */
const PATH_BYTES_MAX = 107;

/** Returns true on success. A leading `@` selects the Linux abstract namespace. */
function sendDatagramOnBun(path: string, text: string): boolean {
  const socket = loadBunFunction("socket", ["int", "int", "int"]);
  const sendTo = loadBunFunction("sendto", ["int", "ptr", "u64", "int", "ptr", "u32"]);
  const close = loadBunFunction("close", ["int"]);
  const address = unixAddress(path);
  if (socket === null || sendTo === null || close === null || address === null) return false;
  const descriptor = socket(AF_UNIX, SOCK_DGRAM, 0);
  if (descriptor < 0) return false;
  const bytes = new TextEncoder().encode(text);
  const sentBytes = sendTo(descriptor, bytes, bytes.length, 0, address, address.length);
  close(descriptor);
  return sentBytes === bytes.length;
}

/** Encodes a Linux `sockaddr_un`. Returns null if the path is too long. */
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
