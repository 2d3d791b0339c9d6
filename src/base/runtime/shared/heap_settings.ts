/**
 * Settings of Bun's collector of garbage for a node; engine_settings.ts applies them.
 *
 * The engine allows garbage in proportion to the heap: up to six times what lives on a machine of
 * 16 GiB or more, three times on others, also where a control group has no room for that. But most
 * of a node's heap is pages of bytes, which cost a collection nothing to look at.
 *
 * @module
 */

const MIB = 1024 * 1024;

/** With no more memory than this, of the machine or the control group, it counts above speed. */
const SMALL_MEMORY_BYTES_MAX = 512 * MIB;

const USUAL: Readonly<Record<string, string>> = Object.fromEntries([
  // Young objects are collected after so many bytes, whatever the size of the heap.
  ["BUN_JSC_gcMaxHeapSize", `${24 * MIB}`],
  // All are collected when the heap has twice this share of what lived the last time: at one half
  // more. From 0.5 down every collection would be one of all.
  ["BUN_JSC_heapGrowthMaxIncrease", "0.75"],
  // That holds for every size of the memory, and however full it is.
  ["BUN_JSC_heapGrowthFunctionThresholdInMB", "0"],
  ["BUN_JSC_heapGrowthSteepnessFactor", "0"],
  // A heap well below this size may grow by more, or it would be collected all the time.
  ["BUN_JSC_largeHeapSize", `${32 * MIB}`],
]);

/** A put at full speed takes a tenth to a fifth more of the processor with these. */
const SMALL: Readonly<Record<string, string>> = Object.fromEntries([
  ["BUN_JSC_gcMaxHeapSize", `${8 * MIB}`],
  ["BUN_JSC_heapGrowthMaxIncrease", "0.56"],
  // What is freed goes back to the system as soon as the allocator likes.
  ["MIMALLOC_PURGE_DELAY", "100"],
  ["MIMALLOC_PURGE_HOLES", "1"],
]);

/** The variables of the environment for a node that may have so much memory; 0 is unknown. */
export function heapSettings(memoryBytes: number): Readonly<Record<string, string>> {
  const isSmall = memoryBytes > 0 && memoryBytes <= SMALL_MEMORY_BYTES_MAX;
  return isSmall ? { ...USUAL, ...SMALL } : USUAL;
}
