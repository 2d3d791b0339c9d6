/**
 * Settings of Bun's allocator and JIT for tests that mostly compute. With them, 40 simulator seeds
 * take a fifth less CPU time.
 */
export const BUN_SETTINGS: Readonly<Record<string, string>> = {
  "MIMALLOC_ALLOW_THP": "1",
  "MIMALLOC_PURGE_DELAY": "10000",
  "BUN_JSC_largeHeapSize": "67108864",
  "BUN_JSC_useConcurrentGC": "0",
  "BUN_JSC_numberOfGCMarkers": "1",
  "BUN_JSC_thresholdForOptimizeAfterWarmUp": "5000",
  "BUN_JSC_thresholdForOptimizeSoon": "5000",
  "BUN_JSC_thresholdForFTLOptimizeAfterWarmUp": "640000",
};

/**
 * Makes Bun optimize only very hot code. A node optimizes early by default, which does not pay off
 * in the few seconds that it runs in an end-to-end test.
 */
export const LAZY_JIT_SETTINGS: Readonly<Record<string, string>> = {
  "BUN_JSC_thresholdForOptimizeAfterWarmUp": "5000",
  "BUN_JSC_thresholdForOptimizeSoon": "5000",
  "BUN_JSC_useFTLJIT": "0",
};
