/**
 * Memory at a fixed address, and access to the pointers in C structures. Pointers have 8 bytes.
 *
 * Deno panics if a callback uses `memoryAt` while SQLite opens a database. After their first call,
 * the functions that copy memory are safe there.
 *
 * @module
 */
import { getUint64, putUint64 } from "../../base/bytes.ts";
import { type Foreign, type ForeignFunction, loadForeign } from "../foreign.ts";
import { requireFunction } from "../memory_file.ts";

export const POINTER_BYTES = 8;

export interface NativeBytes {
  readonly address: number;
  readonly bytes: Uint8Array;
}

/** Native code keeps their addresses, so the garbage collector must not free them. */
const allocations: Uint8Array[] = [];
let memcpy: ForeignFunction | undefined;
let pointer: NativeBytes | undefined;

export function requireForeign(): Foreign {
  const foreign = loadForeign();
  if (foreign === null) throw new Error("FFI is not available");
  return foreign;
}

/** Returns zeroed memory that is never freed. */
export function allocate(length: number): NativeBytes {
  const bytes = new Uint8Array(new ArrayBuffer(length));
  allocations.push(bytes);
  return { address: requireForeign().addressOf(bytes), bytes };
}

export function copyMemory(to: number, from: number, length: number): void {
  memcpy ??= requireFunction("memcpy", ["i64", "i64", "i64"]);
  memcpy(to, from, length);
}

export function readPointer(address: number): number {
  pointer ??= allocate(POINTER_BYTES);
  copyMemory(pointer.address, address, POINTER_BYTES);
  return getUint64(pointer.bytes, 0);
}

export function writePointer(address: number, value: number): void {
  pointer ??= allocate(POINTER_BYTES);
  putUint64(pointer.bytes, 0, value);
  copyMemory(address, pointer.address, POINTER_BYTES);
}
