/**
 * A file that only memory backs, and that child processes can inherit. It needs Linux and FFI.
 *
 * The kernel counts its pages as shared memory, so system_memory.ts includes them in the use of the
 * memory limit. It frees them when the last descriptor closes.
 *
 * @module
 */
import { type ArgumentType, type ForeignFunction, loadFunction } from "./foreign.ts";

const CLOSE_ON_EXEC = 1;
const SEEK_END = 2;
const MODE_EXTEND = 0;
const PROT_READ_WRITE = 3;
const MAP_SHARED = 1;
const MAP_FAILED = -1;

/** Like `loadFunction`, but throws if the function is not available. */
export function requireFunction(
  name: string,
  args: readonly ArgumentType[],
  result: "i32" | "i64" = "i32",
): ForeignFunction {
  const call = loadFunction(name, args, result);
  if (call === null) throw new Error(`the runtime cannot call ${name} through FFI`);
  return call;
}

/** It calls the C library, because `node:fs` is not safe within every callback from C. */
export class MemoryFile {
  readonly descriptor: number;
  readonly #read = requireFunction("pread", ["i32", "bytes", "i64", "i64"], "i64");
  readonly #write = requireFunction("pwrite", ["i32", "bytes", "i64", "i64"], "i64");
  readonly #seek = requireFunction("lseek", ["i32", "i64", "i32"], "i64");
  readonly #allocate = requireFunction("fallocate", ["i32", "i32", "i64", "i64"]);

  /** Uses a descriptor that this process has created or inherited. */
  constructor(descriptor: number) {
    this.descriptor = descriptor;
  }

  /** `name` appears in `/proc/PID/fd`. Throws if the system or the runtime has no such files. */
  static create(name: string): MemoryFile {
    if (globalThis.process.platform !== "linux") throw new Error("the system is not Linux");
    const create = requireFunction("memfd_create", ["bytes", "u32"]);
    const descriptor = create(new TextEncoder().encode(`${name}\0`), CLOSE_ON_EXEC);
    if (descriptor < 0) throw new Error("memfd_create has failed");
    return new MemoryFile(descriptor);
  }

  /** Bytes after the end of the file are zeros. */
  read(into: Uint8Array, position: number): void {
    const count = this.#read(this.descriptor, into, into.length, position);
    if (count < 0) throw new Error("Cannot read a file in memory");
    if (count < into.length) into.fill(0, count);
  }

  write(bytes: Uint8Array, position: number): void {
    const count = this.#write(this.descriptor, bytes, bytes.length, position);
    if (count !== bytes.length) throw new Error("Cannot write a file in memory");
  }

  /** Extends the file with zeros, if the system allows it. Never shortens it or changes its data. */
  tryExtend(position: number, length: number): void {
    this.#allocate(this.descriptor, MODE_EXTEND, position, length);
  }

  get size(): number {
    return this.#seek(this.descriptor, 0, SEEK_END);
  }

  /**
   * Returns the address of a shared mapping of the file's start, which is never freed. `length` may
   * exceed the file's size, but an access beyond that size ends the process.
   */
  map(length: number): number {
    const map = requireFunction("mmap", ["i64", "i64", "i32", "i32", "i32", "i64"], "i64");
    const address = map(0, length, PROT_READ_WRITE, MAP_SHARED, this.descriptor, 0);
    if (address === MAP_FAILED) throw new Error("Cannot map a file in memory");
    return address;
  }

  close(): void {
    requireFunction("close", ["i32"])(this.descriptor);
  }
}
