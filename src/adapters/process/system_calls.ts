/**
 * System calls that the Node APIs do not expose, made through FFI.
 *
 * @module
 */
import { KERNEL_UNSENT_BYTES_MAX } from "../../base/limits.ts";
import { loadFunction } from "../foreign.ts";

/** POLLERR and POLLHUP, which `poll` reports without being asked for them. */
const READER_GONE = 0x8 | 0x10;

/** True if the reader of a descriptor is known to have closed its end. */
export function hasLostReader(descriptor: number): boolean {
  // `int poll(struct pollfd *fds, nfds_t nfds, int timeout)`
  const poll = loadFunction("poll", ["bytes", "i64", "i32"]);
  if (poll === null) return false;
  // `struct pollfd` is a 32-bit `fd`, followed by the 16-bit fields `events` and `revents`.
  const pollfd = new Int16Array(4);
  new Int32Array(pollfd.buffer, 0, 1)[0] = descriptor;
  return poll(new Uint8Array(pollfd.buffer), 1, 0) > 0 && (pollfd[3]! & READER_GONE) !== 0;
}

/** The Linux values, on all supported architectures. */
const IPPROTO_TCP = 6;
const TCP_NOTSENT_LOWAT = 25;
const SYSTEM_DEFAULT = 0;

/** The undocumented members of a native socket. Deno has only the method, which calls `dup`. */
export interface SocketHandle {
  readonly fd?: number;
  fdForIpc?(): number;
}

/**
 * Limits the unsent data that Linux queues for each connection of a listener, but not the data in
 * flight. The rest stays in this process, where the memory budgets count it.
 */
export function limitUnsentBytes(listener: SocketHandle | undefined): void {
  setUnsentBytesMax(listener, KERNEL_UNSENT_BYTES_MAX);
}

/** Lets the kernel fill the whole send buffer of a connection. */
export function liftUnsentLimit(connection: SocketHandle | undefined): void {
  setUnsentBytesMax(connection, SYSTEM_DEFAULT);
}

function setUnsentBytesMax(socket: SocketHandle | undefined, bytes: number): void {
  if (globalThis.process.platform !== "linux") return;
  // `int setsockopt(int fd, int level, int name, const void *value, socklen_t length)`
  const setOption = loadFunction("setsockopt", ["i32", "i32", "i32", "bytes", "u32"]);
  if (setOption === null) return;
  const descriptor = socket?.fd ?? socket?.fdForIpc?.();
  if (descriptor === undefined || descriptor < 0) return;
  const value = new Uint8Array(Int32Array.of(bytes).buffer);
  setOption(descriptor, IPPROTO_TCP, TCP_NOTSENT_LOWAT, value, value.length);
  if (descriptor !== socket?.fd) loadFunction("close", ["i32"])?.(descriptor);
}

/** The default mode of fallocate, which also extends the file size. */
const MODE_EXTEND = 0;

/**
 * Allocates disk space for the first `bytes` of a file, with `fallocate`. Returns false on failure,
 * and on platforms other than Linux.
 */
export async function preallocate(descriptor: number, bytes: number): Promise<boolean> {
  // `int fallocate(int fd, int mode, off_t offset, off_t len)`
  const fallocate = loadFunction("fallocate", ["i32", "i32", "i64", "i64"]);
  return fallocate?.(descriptor, MODE_EXTEND, 0, bytes) === 0;
}

/** The Linux value, on all supported architectures. */
const POSIX_FADV_DONTNEED = 4;

/** Advises the kernel to drop a range of a file from the page cache. */
export function dropPages(descriptor: number, start: number, bytes: number): void {
  // `int posix_fadvise(int fd, off_t offset, off_t len, int advice)`
  const advise = loadFunction("posix_fadvise", ["i32", "i64", "i64", "i32"]);
  advise?.(descriptor, start, bytes, POSIX_FADV_DONTNEED);
}

/** The Linux values, on all supported architectures. */
const F_SETSIG = 10;
const F_SETLEASE = 1024;
const F_WRLCK = 1;
const F_UNLCK = 2;
const SIGURG = 23;

/**
 * True if nothing else has the file open. Linux grants a write lease only if no other descriptor or
 * mapping refers to the file.
 */
export function isOnlyDescriptorOnLinux(descriptor: number): boolean {
  // `int fcntl(int fd, int command, int argument)`
  const fcntl = loadFunction("fcntl", ["i32", "i32", "i32"]);
  // An open during the lease signals this process. SIGURG is ignored, but SIGIO would end it.
  if (fcntl?.(descriptor, F_SETSIG, SIGURG) !== 0) return false;
  if (fcntl(descriptor, F_SETLEASE, F_WRLCK) !== 0) return false;
  return fcntl(descriptor, F_SETLEASE, F_UNLCK) === 0;
}
