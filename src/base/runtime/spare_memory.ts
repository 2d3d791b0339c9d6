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
  { share, bytesMin, bytesMax }: MemoryReserve,
): number {
  if (!reading) return Infinity;
  const { limitBytes, usedBytes } = reading;
  const reserveBytes = Math.min(Math.max(share * limitBytes, bytesMin), bytesMax);
  return limitBytes - reserveBytes - usedBytes;
}
