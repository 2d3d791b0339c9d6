/**
 * System calls that the Node APIs do not expose, made through Bun's foreign function interface
 * (FFI). They also work in the compiled binary.
 *
 * @module
 */
import process from "node:process";
import { type KernelLock, lockByDescriptor } from "./file_lock.ts";

/** A C library function. A Uint8Array argument is passed as a pointer. */
export type ForeignFunction = (...args: (number | Uint8Array)[]) => number;

/** Types for the part of `bun:ffi` that is used here. */
interface ForeignFunctions {
  dlopen(
    library: string,
    symbols: Record<string, { readonly args: readonly string[]; readonly returns: string }>,
  ): { readonly symbols: Record<string, ForeignFunction> };
}

/** The C libraries to try: glibc, musl on x86-64 and ARM64, and the macOS system library. */
const LIBRARIES = [
  "libc.so.6",
  "libc.musl-x86_64.so.1",
  "libc.musl-aarch64.so.1",
  "libSystem.B.dylib",
];

/**
 * Loads a C library function that returns an int. Resolves to null if it is not available.
 *
 * @param args The argument types, in the notation of `bun:ffi`.
 */
export async function loadBunFunction(
  name: string,
  args: readonly string[],
): Promise<ForeignFunction | null> {
  return findBunFunction(name, args);
}

/** The synchronous version of `loadBunFunction`. */
export function findBunFunction(name: string, args: readonly string[]): ForeignFunction | null {
  // Avoid `import`, because bundlers and the other runtimes' type checkers cannot resolve
  // `bun:ffi`. `getBuiltinModule` does not exist before Node 20.16.
  const foreign = process.getBuiltinModule?.("bun:ffi") as ForeignFunctions | undefined;
  if (foreign === undefined) return null;
  for (const library of LIBRARIES) {
    try {
      return foreign.dlopen(library, { [name]: { args, returns: "int" } }).symbols[name] ?? null;
    } catch {
      // This library is not installed or lacks the function, so try the next one.
    }
  }
  return null;
}

const LOCK_SHARED = 1;
const LOCK_EXCLUSIVE = 2;
const LOCK_WITHOUT_WAITING = 4;

/**
 * `int flock(int fd, int operation)`. Returns 0 on success, or -1 if the file is already locked or
 * cannot be locked.
 */
let flock: ReturnType<typeof loadBunFunction> | null = null;

/** Returns the flock(2) implementation for Bun, or null if no C library is found. */
export async function loadBunKernelLock(): Promise<KernelLock | null> {
  // Load lazily, because clients never take locks.
  flock ??= loadBunFunction("flock", ["int", "int"]);
  const lock = await flock;
  if (lock === null) return null;
  return lockByDescriptor((descriptor, kind) => {
    const operation = kind === "exclusive" ? LOCK_EXCLUSIVE : LOCK_SHARED;
    return lock(descriptor, operation | LOCK_WITHOUT_WAITING) === 0;
  });
}

/**
 * POLLERR (a pipe without a reader) and POLLHUP (a closed connection). `poll` reports both without
 * being asked for them.
 */
const READER_GONE = 0x8 | 0x10;

/**
 * Returns a function that checks whether the reader of a descriptor has closed its end. Returns
 * null if `poll` is not available.
 */
export async function loadBunReaderCheck(): Promise<((descriptor: number) => boolean) | null> {
  // `int poll(struct pollfd *fds, nfds_t nfds, int timeout)` returns the number of descriptors with
  // events.
  const poll = await loadBunFunction("poll", ["ptr", "u64", "int"]);
  if (poll === null) return null;
  return (descriptor) => {
    // `struct pollfd` is a 32-bit `fd`, followed by the 16-bit fields `events` and `revents`.
    const asked = new Int16Array(4);
    new Int32Array(asked.buffer, 0, 1)[0] = descriptor;
    return poll(new Uint8Array(asked.buffer), 1, 0) > 0 && (asked[3]! & READER_GONE) !== 0;
  };
}

/** The default mode of fallocate, which also extends the file size. */
const MODE_EXTEND = 0;

/** `int fallocate(int fd, int mode, off_t offset, off_t len)`. Returns 0 on success, or -1. */
let fallocate: ReturnType<typeof loadBunFunction> | null = null;

/**
 * Preallocates the first `bytes` of a file. Returns false if that fails, or on a platform other
 * than Linux.
 */
export async function reserveRoomOnBun(descriptor: number, bytes: number): Promise<boolean> {
  // Load lazily, because most processes never write a log segment.
  fallocate ??= loadBunFunction("fallocate", ["int", "int", "i64", "i64"]);
  const reserve = await fallocate;
  return reserve !== null && reserve(descriptor, MODE_EXTEND, 0, bytes) === 0;
}

/** The value of POSIX_FADV_DONTNEED on Linux, on all architectures that Bun supports. */
const ADVICE_NOT_NEEDED = 4;

/**
 * `int posix_fadvise(int fd, off_t offset, off_t len, int advice)`. Undefined before the first use,
 * and null while loading or if it is unavailable.
 */
let advise: ForeignFunction | null | undefined;

/**
 * Advises the kernel to drop a range of a file from the page cache. Does nothing if posix_fadvise
 * is unavailable.
 */
export function forgetPagesOnBun(descriptor: number, start: number, bytes: number): void {
  if (advise === undefined) {
    // Load lazily, because most processes never need it. Dropping hints during the load is
    // harmless.
    advise = null;
    void loadBunFunction("posix_fadvise", ["int", "i64", "i64", "int"]).then((found) => {
      advise = found;
    });
    return;
  }
  advise?.(descriptor, start, bytes, ADVICE_NOT_NEEDED);
}
