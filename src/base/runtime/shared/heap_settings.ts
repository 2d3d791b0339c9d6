/**
 * Garbage collector settings for a node on Bun. engine_settings.ts applies them.
 *
 * By default the heap may grow to three or six times the live data, even beyond the cgroup limit.
 * More frequent collections are cheap, because most of a node's heap is byte arrays, which the
 * collector does not scan.
 *
 * @module
 */

const MIB = 1024 * 1024;

/** Up to this memory limit, the settings favor low memory use over speed. */
const SMALL_MEMORY_BYTES_MAX = 512 * MIB;

const USUAL: Readonly<Record<string, string>> = Object.fromEntries([
  // Collect the young generation after this many allocated bytes, regardless of the heap size.
  ["BUN_JSC_gcMaxHeapSize", `${24 * MIB}`],
  // A full collection runs when the heap reaches twice this factor times the previous live size, so
  // 0.75 allows 50% growth. At 0.5 or less, every collection would be a full one.
  ["BUN_JSC_heapGrowthMaxIncrease", "0.75"],
  // Use the same growth factor regardless of the amount of memory.
  ["BUN_JSC_heapGrowthFunctionThresholdInMB", "0"],
  ["BUN_JSC_heapGrowthSteepnessFactor", "0"],
  // A much smaller heap may grow by a larger factor, so that it is not collected constantly.
  ["BUN_JSC_largeHeapSize", `${32 * MIB}`],
]);

/** These overrides increase the CPU time per put by 10 to 20% under full load. */
const SMALL: Readonly<Record<string, string>> = Object.fromEntries([
  ["BUN_JSC_gcMaxHeapSize", `${8 * MIB}`],
  ["BUN_JSC_heapGrowthMaxIncrease", "0.56"],
  // Restore the allocator's defaults, which return freed memory to the OS promptly.
  ["MIMALLOC_PURGE_DELAY", "100"],
  ["MIMALLOC_PURGE_HOLES", "1"],
]);

/** `memoryBytes` is the memory limit, or 0 if it is unknown. */
export function heapSettings(memoryBytes: number): Readonly<Record<string, string>> {
  const isSmall = memoryBytes > 0 && memoryBytes <= SMALL_MEMORY_BYTES_MAX;
  return isSmall ? { ...USUAL, ...SMALL } : USUAL;
}
