/**
 * Sends sd_notify messages to systemd. For a unit with `Type=notify`, systemd waits for `READY=1`
 * on the Unix datagram socket named by `NOTIFY_SOCKET`. No runtime has an API for such sockets, so
 * this file makes the system calls through FFI.
 *
 * @module
 */
import { loadFunction } from "../../../adapters/foreign.ts";

const AF_UNIX = 1;
const SOCK_DGRAM = 2;

/** The size of `sun_path` in `sockaddr_un` on Linux, excluding the terminating NUL. */
const PATH_BYTES_MAX = 107;

/**
 * Sends a state such as `READY=1` to systemd. A leading `@` in `path` selects the Linux abstract
 * namespace. Failures, such as a missing socket, are ignored.
 */
export function notifyServiceManager(path: string, state: string): void {
  const socket = loadFunction("socket", ["i32", "i32", "i32"]);
  const sendTo = loadFunction("sendto", ["i32", "bytes", "i64", "i32", "bytes", "u32"]);
  const close = loadFunction("close", ["i32"]);
  const address = unixAddress(path);
  if (socket === null || sendTo === null || close === null || address === null) return;
  const descriptor = socket(AF_UNIX, SOCK_DGRAM, 0);
  if (descriptor < 0) return;
  const bytes = new TextEncoder().encode(state);
  sendTo(descriptor, bytes, bytes.length, 0, address, address.length);
  close(descriptor);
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
