/**
 * Garbage collector settings for a node on Bun. engine_settings.ts applies them.
 *
 * By default the heap may grow to three or six times the live data, even beyond the cgroup limit.
 * More frequent collections are cheap, because most of a node's heap is byte arrays, which the
 * collector does not scan.
 *
 * @module
 */

type Environment = Readonly<Record<string, string | undefined>>;

const MIB = 1024 * 1024;

/** Up to this memory limit, the settings favor low memory use over speed. */
const SMALL_MEMORY_BYTES_MAX = 512 * MIB;

/**
 * Up to this limit, the program stops during a collection. On a busy machine, a concurrent collector
 * falls behind by more than the free memory. A larger heap would make those pauses too long.
 */
const STOPS_FOR_COLLECTION_BYTES_MAX = 320 * MIB;

/**
 * Below this memory limit, the allocator returns the gaps that deleted values leave. They would
 * otherwise count as used, and the node would reject keys that fit.
 */
const RETURNS_GAPS_BELOW_BYTES = 1024 * MIB;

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

/**
 * The built-in store keeps its keys and values in byte arrays, so frequent full collections cost
 * little. Only a key with a lease or TTL also has objects. A custom state machine may keep all of
 * its data in objects, which each full collection has to visit.
 */
const BUILT_IN_STORE: Readonly<Record<string, string>> = Object.fromEntries([
  ["BUN_JSC_gcMaxHeapSize", `${10 * MIB}`],
  ["BUN_JSC_heapGrowthMaxIncrease", "0.58"],
]);

/** These overrides increase the CPU time per put by 10 to 20% under full load. */
const SMALL: Readonly<Record<string, string>> = Object.fromEntries([
  ["BUN_JSC_gcMaxHeapSize", `${8 * MIB}`],
  ["BUN_JSC_heapGrowthMaxIncrease", "0.56"],
  // Restore the allocator's defaults, which return freed memory to the OS promptly.
  ["MIMALLOC_PURGE_DELAY", "100"],
  ["MIMALLOC_PURGE_HOLES", "1"],
]);

/**
 * True if the arguments or the environment select the SQL store. Ignores the configuration file,
 * which is read only after the runtime has started.
 */
export function usesSqlStore(args: readonly string[], environment: Environment): boolean {
  return environment["RAFT_STORE"] === "sql" || /--store[= ]sql\b/.test(args.join(" "));
}

/**
 * True if the node certainly runs the key-value store. False if it may run SQL or a custom state
 * machine. That includes any node with a configuration file.
 */
export function usesBuiltInStore(
  args: readonly string[],
  environment: Environment,
): boolean {
  if (usesSqlStore(args, environment)) return false;
  if (environment["RAFT_STATE_MACHINE"] || environment["RAFT_CONFIG"]) return false;
  return !args.some((argument) => /^--(state-machine|config)(=|$)/.test(argument));
}

/**
 * Returns the environment variables that tune the JavaScript engine's heap for a node.
 * `memoryBytes` is the memory limit, or 0 if it is unknown.
 */
export function heapSettings(
  memoryBytes: number,
  isBuiltInStore = false,
): Readonly<Record<string, string>> {
  if (memoryBytes > 0 && memoryBytes <= SMALL_MEMORY_BYTES_MAX) {
    const stops = memoryBytes <= STOPS_FOR_COLLECTION_BYTES_MAX;
    return { ...USUAL, ...SMALL, ...stops && { ["BUN_JSC_useConcurrentGC"]: "0" } };
  }
  const settings = isBuiltInStore ? { ...USUAL, ...BUILT_IN_STORE } : USUAL;
  const returnsGaps = memoryBytes > 0 && memoryBytes < RETURNS_GAPS_BELOW_BYTES;
  return returnsGaps ? { ...settings, ["MIMALLOC_PURGE_HOLES"]: "1" } : settings;
}
