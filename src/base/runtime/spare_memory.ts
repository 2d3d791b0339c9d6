/**
 * Computes how much more memory a node may use.
 *
 * @module
 */
import type { MemoryReserve } from "../limits.ts";
import type { MemoryReading } from "./runtime.ts";

/**
 * Returns the free memory outside the reserve, which is negative inside it. Returns Infinity if the
 * limit is unknown.
 */
export function spareMemoryBytes(
  reading: MemoryReading | null | undefined,
  reserve: MemoryReserve,
): number {
  if (!reading) return Infinity;
  const { limitBytes, usedBytes } = reading;
  return limitBytes - reserveBytes(limitBytes, reserve) - usedBytes;
}

export function reserveBytes(limitBytes: number, reserve: MemoryReserve): number {
  return Math.min(Math.max(reserve.share * limitBytes, reserve.bytesMin), reserve.bytesMax);
}
