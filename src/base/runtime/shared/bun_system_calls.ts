/**
 * The system calls that Node has no names for, by Bun's foreign function interface, which the
 * compiled binary has too.
 *
 * @module
 */
import process from "node:process";
import { type KernelLock, lockByDescriptor } from "./file_lock.ts";

/** A function of the C library; bytes are handed over as a pointer to them. */
export type ForeignFunction = (...args: (number | Uint8Array)[]) => number;

/** The part of the module `bun:ffi` that is used here. */
interface ForeignFunctions {
  dlopen(
    library: string,
    symbols: Record<string, { readonly args: readonly string[]; readonly returns: string }>,
  ): { readonly symbols: Record<string, ForeignFunction> };
}

/** The C libraries of Linux and macOS: glibc, musl on two processors, and the system's. */
const LIBRARIES = [
  "libc.so.6",
  "libc.musl-x86_64.so.1",
  "libc.musl-aarch64.so.1",
  "libSystem.B.dylib",
];

/**
 * A function of the C library that takes numbers or bytes and returns an int; null where there is
 * none of that name.
 *
 * @param args The types of the arguments as Bun calls them.
 */
export async function loadBunFunction(
  name: string,
  args: readonly string[],
): Promise<ForeignFunction | null> {
  return findBunFunction(name, args);
}

/** The same at once. */
export function findBunFunction(name: string, args: readonly string[]): ForeignFunction | null {
  // No import, as neither bundlers nor the other runtimes' type checkers know such a module. The
  // function is missing before Node 20.16.
  const foreign = process.getBuiltinModule?.("bun:ffi") as ForeignFunctions | undefined;
  if (foreign === undefined) return null;
  for (const library of LIBRARIES) {
    try {
      return foreign.dlopen(library, { [name]: { args, returns: "int" } }).symbols[name] ?? null;
    } catch {
      // This machine has another C library, or one without that function.
    }
  }
  return null;
}

const LOCK_SHARED = 1;
const LOCK_EXCLUSIVE = 2;
const LOCK_WITHOUT_WAITING = 4;

/** `int flock(int fd, int operation)`: 0, or −1 where the file is held or cannot be locked. */
let flock: ReturnType<typeof loadBunFunction> | null = null;

/** The kernel's lock on Bun, or null where no C library is found. */
export async function loadBunKernelLock(): Promise<KernelLock | null> {
  // At the first use: a client locks nothing.
  flock ??= loadBunFunction("flock", ["int", "int"]);
  const lock = await flock;
  if (lock === null) return null;
  return lockByDescriptor((descriptor, kind) => {
    const operation = kind === "exclusive" ? LOCK_EXCLUSIVE : LOCK_SHARED;
    return lock(descriptor, operation | LOCK_WITHOUT_WAITING) === 0;
  });
}

/** What `poll` says unasked: POLLERR of a pipe without a reader, POLLHUP of a connection. */
const READER_GONE = 0x8 | 0x10;

/** Tells whether nobody reads any more what a descriptor writes; null where there is no `poll`. */
export async function loadBunReaderCheck(): Promise<((descriptor: number) => boolean) | null> {
  // `int poll(struct pollfd *fds, nfds_t nfds, int timeout)`: how many have something to tell.
  const poll = await loadBunFunction("poll", ["ptr", "u64", "int"]);
  if (poll === null) return null;
  return (descriptor) => {
    // `struct pollfd`: the descriptor, 16 bits of what is asked for, and 16 of the answer.
    const asked = new Int16Array(4);
    new Int32Array(asked.buffer, 0, 1)[0] = descriptor;
    return poll(new Uint8Array(asked.buffer), 1, 0) > 0 && (asked[3]! & READER_GONE) !== 0;
  };
}

/** Extends the file as well. */
const MODE_EXTEND = 0;

/** `int fallocate(int fd, int mode, off_t offset, off_t len)`: 0, or −1. */
let fallocate: ReturnType<typeof loadBunFunction> | null = null;

/** Reserves the first `bytes` of a file on Linux; false elsewhere. */
export async function reserveRoomOnBun(descriptor: number, bytes: number): Promise<boolean> {
  // At the first use: most processes write no segment.
  fallocate ??= loadBunFunction("fallocate", ["int", "int", "i64", "i64"]);
  const reserve = await fallocate;
  return reserve !== null && reserve(descriptor, MODE_EXTEND, 0, bytes) === 0;
}

/** POSIX_FADV_DONTNEED on Linux, for all processors that Bun runs on. */
const ADVICE_NOT_NEEDED = 4;

/** `int posix_fadvise(int fd, off_t offset, off_t len, int advice)`; undefined at first. */
let advise: ForeignFunction | null | undefined;

/** Lets the system drop its copy of a range of a file; does nothing where that is not to be had. */
export function forgetPagesOnBun(descriptor: number, start: number, bytes: number): void {
  if (advise === undefined) {
    // Most processes have no use for it. A hint may be lost while it loads.
    advise = null;
    void loadBunFunction("posix_fadvise", ["int", "i64", "i64", "int"]).then((found) => {
      advise = found;
    });
    return;
  }
  advise?.(descriptor, start, bytes, ADVICE_NOT_NEEDED);
}
