/**
 * Settings of Bun's allocator and JIT for tests that mostly compute. With them, 40 simulator seeds
 * take a fifth less CPU time.
 */
export const BUN_SETTINGS: Readonly<Record<string, string>> = {
  "MIMALLOC_ALLOW_THP": "1",
  "MIMALLOC_PURGE_DELAY": "10000",
  "BUN_JSC_largeHeapSize": "67108864",
  "BUN_JSC_useConcurrentGC": "0",
  "BUN_JSC_thresholdForFTLOptimizeAfterWarmUp": "640000",
};
