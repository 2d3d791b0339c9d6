/**
 * System calls that the Node APIs do not expose, made through Bun's FFI.
 *
 * @module
 */
import process from "node:process";
import type { KernelLock } from "../files/file_lock.ts";

/** A C library function. A Uint8Array argument is passed as a pointer. */
export type ForeignFunction = (...args: (number | Uint8Array)[]) => number;

interface ForeignFunctions {
  dlopen(
    library: string,
    symbols: Record<string, { readonly args: readonly string[]; readonly returns: string }>,
  ): { readonly symbols: Record<string, ForeignFunction> };
}

/** glibc, musl and the macOS system library. */
export const LIBRARIES: readonly string[] = [
  "libc.so.6",
  "libc.musl-x86_64.so.1",
  "libc.musl-aarch64.so.1",
  "libSystem.B.dylib",
];

/**
 * Loads a C library function that returns an int. Returns null if it is not available. `args`
 * holds the argument types in the notation of `bun:ffi`.
 */
export function loadBunFunction(name: string, args: readonly string[]): ForeignFunction | null {
  // Avoid `import`, because bundlers and other type checkers cannot resolve `bun:ffi`.
  // `getBuiltinModule` does not exist in Bun 1.2.0.
  const foreign = process.getBuiltinModule?.("bun:ffi") as ForeignFunctions | undefined;
  if (foreign === undefined) return null;
  for (const library of LIBRARIES) {
    try {
      return foreign.dlopen(library, { [name]: { args, returns: "int" } }).symbols[name] ?? null;
    } catch {
      // Try the next library.
    }
  }
  return null;
}

const LOCK_SHARED = 1;
const LOCK_EXCLUSIVE = 2;
const LOCK_NONBLOCKING = 4;

/** `int flock(int fd, int operation)` */
let flock: ForeignFunction | null | undefined;

/** Loads a file lock that uses `flock`. Returns null if that function is not available. */
export async function loadBunKernelLock(): Promise<KernelLock | null> {
  if (flock === undefined) flock = loadBunFunction("flock", ["int", "int"]);
  const lock = flock;
  if (lock === null) return null;
  const { lockByDescriptor } = await import("../files/file_lock.ts");
  return lockByDescriptor((descriptor, kind) => {
    const operation = kind === "exclusive" ? LOCK_EXCLUSIVE : LOCK_SHARED;
    return lock(descriptor, operation | LOCK_NONBLOCKING) === 0;
  });
}

/** POLLERR and POLLHUP, which `poll` reports without being asked for them. */
const READER_GONE = 0x8 | 0x10;

/** Loads a function that checks whether the reader of a descriptor has closed its end. */
export async function loadBunReaderCheck(): Promise<((descriptor: number) => boolean) | null> {
  // `int poll(struct pollfd *fds, nfds_t nfds, int timeout)`
  const poll = loadBunFunction("poll", ["ptr", "u64", "int"]);
  if (poll === null) return null;
  return (descriptor) => {
    // `struct pollfd` is a 32-bit `fd`, followed by the 16-bit fields `events` and `revents`.
    const pollfd = new Int16Array(4);
    new Int32Array(pollfd.buffer, 0, 1)[0] = descriptor;
    return poll(new Uint8Array(pollfd.buffer), 1, 0) > 0 && (pollfd[3]! & READER_GONE) !== 0;
  };
}

/** The default mode of fallocate, which also extends the file size. */
const MODE_EXTEND = 0;

/** `int fallocate(int fd, int mode, off_t offset, off_t len)` */
let fallocate: ForeignFunction | null | undefined;

/**
 * Allocates disk space for the first `bytes` of a file, with `fallocate`. Returns false on failure,
 * and on platforms other than Linux.
 */
export async function preallocateOnBun(descriptor: number, bytes: number): Promise<boolean> {
  if (fallocate === undefined) {
    fallocate = loadBunFunction("fallocate", ["int", "int", "i64", "i64"]);
  }
  return fallocate?.(descriptor, MODE_EXTEND, 0, bytes) === 0;
}

/** The Linux value, on all architectures that Bun supports. */
const POSIX_FADV_DONTNEED = 4;

/**
 * `int posix_fadvise(int fd, off_t offset, off_t len, int advice)`. Undefined before the first use,
 * and null if it is unavailable.
 */
let advise: ForeignFunction | null | undefined;

/** Advises the kernel to drop a range of a file from the page cache. */
export function dropPagesOnBun(descriptor: number, start: number, bytes: number): void {
  if (advise === undefined) {
    advise = loadBunFunction("posix_fadvise", ["int", "i64", "i64", "int"]);
  }
  advise?.(descriptor, start, bytes, POSIX_FADV_DONTNEED);
}

/** The Linux values, on all architectures that Bun supports. */
const F_SETSIG = 10;
const F_SETLEASE = 1024;
const F_WRLCK = 1;
const F_UNLCK = 2;
const SIGURG = 23;

/** `int fcntl(int fd, int command, int argument)` */
let fcntl: ForeignFunction | null | undefined;

/**
 * True if nothing else has the file open. Linux grants a write lease only if no other descriptor or
 * mapping refers to the file.
 */
export function isOnlyDescriptorOnLinux(descriptor: number): boolean {
  if (fcntl === undefined) fcntl = loadBunFunction("fcntl", ["int", "int", "int"]);
  // An open during the lease signals this process. SIGURG is ignored, but SIGIO would end it.
  if (fcntl?.(descriptor, F_SETSIG, SIGURG) !== 0) return false;
  if (fcntl(descriptor, F_SETLEASE, F_WRLCK) !== 0) return false;
  return fcntl(descriptor, F_SETLEASE, F_UNLCK) === 0;
}
