/**
 * Derives the plan of a run from its seed: cluster size, timeouts, faults and workload.
 *
 * Each seed enables only some kinds of faults and operations, because one kind often hides a bug
 * that another would expose (swarm testing, Groce et al. 2012).
 */
import { type FaultKind, faultKinds, witnessFaultKinds } from "./faults/fault_table.ts";
import type { FaultPlan } from "./faults/simulated_faults.ts";
import { Prng } from "./prng.ts";

/** Optional client behaviors, in addition to put and get. */
export const workloadFeatures = [
  "conditional_puts",
  "deletes",
  "increments",
  "follower_reads",
  "stale_reads",
  "retries",
  "bursts",
  "hot_keys",
  "big_values",
  "transfers",
] as const;

export type WorkloadFeature = (typeof workloadFeatures)[number];

export interface WorkloadPlan {
  readonly clientCount: number;
  readonly features: readonly WorkloadFeature[];
  readonly keyCount: number;
  /** The maximum pause between two operations of a client. */
  readonly pauseMs: number;
  readonly leaseReads: boolean;
  readonly timeoutMs: number;
}

/** Additional clients that some runs have. */
export interface PartyPlan {
  readonly watcherCount: number;
  readonly etcdWatcherCount: number;
  /** These clients run multi-key transactions and read earlier revisions. */
  readonly transactionCount: number;
  readonly holderCount: number;
  /** These clients write through the HTTP API and the etcd gateway. Default: 0. */
  readonly gatewayWriterCount?: number;
  /** Set only in runs whose deduplication cache is so small that request ids expire. */
  readonly requestIdsMax?: number;
  /** The history retention as a number of changes, or null for the default. */
  readonly historyMax: number | null;
  /** A quota that the clients set and later remove, or null. */
  readonly quotaBytes: number | null;
}

export interface SimulationPlan {
  readonly nodeCount: number;
  readonly witness?: true;
  /** Set only in runs that make the witness's log small enough to fill up. */
  readonly witnessStoreBytes?: number;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly segmentBytes: number;
  readonly appendBytesMax: number;
  /** With 1 byte, only the last batch is cached, and replication reads older entries from disk. */
  readonly tailCacheBytesMax: number;
  /** Above this many bytes in flight to a peer, entries use a second connection. */
  readonly unreceivedBytesMax: number;
  /** The number of applied entries between two snapshots. */
  readonly snapshotEvery: number;
  readonly trailingEntries: number;
  /** If true, clock drift stays within the bound that lease reads tolerate. */
  readonly leaseReads: boolean;
  /** The probability that a node starts with an older binary. */
  readonly olderChance: number;
  /**
   * When the remaining older binaries are upgraded. Null means that a node is upgraded only when
   * the cluster's format requires it.
   */
  readonly upgradeAtMs: number | null;
  readonly intensity: Intensity;
  readonly faults: FaultPlan;
  readonly workload: WorkloadPlan;
  readonly parties: PartyPlan | null;
}

export type Intensity = keyof typeof intensities;

const intensities = {
  calm: { everyMs: 5_000, lastsMsMin: 500, lastsMsMax: 9_000 },
  brisk: { everyMs: 1_500, lastsMsMin: 200, lastsMsMax: 4_000 },
  rough: { everyMs: 600, lastsMsMin: 100, lastsMsMax: 2_000 },
  furious: { everyMs: 250, lastsMsMin: 20, lastsMsMax: 1_000 },
} as const;

const KIB = 1024;

/** Pairs of heartbeat interval and election timeout, in milliseconds. */
const TIMINGS = [[30, 200], [50, 300], [75, 500], [100, 600], [100, 1_000]] as const;

/** Most sizes are odd, as in production. Even sizes have different quorum behavior. */
const NODE_COUNTS = [1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7];

/**
 * Few clients with long pauses keep runs cheap. Running more seeds finds more bugs than running
 * more operations.
 */
const CLIENT_COUNTS = [1, 1, 1, 2, 2, 2, 3, 5];
const PAUSES_MS = [80, 150, 300, 400, 600];

const PARTIES_CHANCE = 0.3;

export interface PlanOverrides {
  readonly witness?: boolean;
  readonly nodeCount?: number;
  readonly clientCount?: number;
  readonly kinds?: readonly FaultKind[];
}

/**
 * Draws the random settings of a simulation from its seed. Each part uses its own forked generator,
 * so an override does not change the other parts.
 */
export function drawPlan(seed: number | string, overrides: PlanOverrides = {}): SimulationPlan {
  const prng = new Prng(seed).fork("plan");
  const [heartbeatMs, electionTimeoutMs] = prng.fork("timing").pick(TIMINGS);
  const sizes = prng.fork("sizes");
  const snapshots = prng.fork("snapshots");
  const intensity = prng.fork("intensity").pick<Intensity>([
    ...["calm", "brisk", "brisk"] as const,
    ...["rough", "rough", "furious"] as const,
  ]);
  const leaseReads = prng.fork("lease").chance(0.5);
  const kinds = overrides.kinds ?? drawSubset(prng.fork("kinds"), faultKinds);
  const plan: SimulationPlan = {
    nodeCount: overrides.nodeCount ?? prng.fork("nodes").pick(NODE_COUNTS),
    heartbeatMs,
    electionTimeoutMs,
    segmentBytes: sizes.pick([64 * KIB, 64 * KIB, 64 * KIB, 128 * KIB]),
    appendBytesMax: sizes.pick([1, 300, 4 * KIB, 1024 * KIB]),
    tailCacheBytesMax: prng.fork("cache").pick([1, 1, 1024 * KIB]),
    unreceivedBytesMax: prng.fork("bulk").pick([0, 300, 2 * KIB, 256 * KIB]),
    snapshotEvery: snapshots.pick([5, 20, 50, 200]),
    trailingEntries: snapshots.pick([0, 5, 50, 10_000]),
    leaseReads,
    olderChance: prng.fork("older").pick([0, 0, 0, 0.3, 0.7]),
    upgradeAtMs: prng.fork("upgrade").pick([null, 2_000, 5_000, 10_000]),
    intensity,
    faults: { ...intensities[intensity], kinds },
    workload: { ...drawWorkload(prng.fork("workload"), overrides), leaseReads },
    parties: drawClientMix(prng.fork("parties")),
  };
  return overrides.witness === true ? withWitness(plan, prng.fork("witness"), overrides) : plan;
}

/** About a third of the faults target the witness. */
function withWitness(plan: SimulationPlan, prng: Prng, overrides: PlanOverrides): SimulationPlan {
  const { kinds } = plan.faults;
  const aimed = drawSubset(prng.fork("kinds"), witnessFaultKinds);
  // Repeating a kind in the list makes it more frequent.
  const often = Array.from(
    { length: Math.max(aimed.length, Math.round(kinds.length / 2)) },
    (_, at) => aimed[at % aimed.length]!,
  );
  const witnessStoreBytes = prng.fork("store").pick([null, null, null, 300, 3_000]);
  return {
    ...plan,
    witness: true,
    ...(witnessStoreBytes === null ? {} : { witnessStoreBytes }),
    nodeCount: overrides.nodeCount ?? prng.fork("nodes").pick([3, 3, 5]),
    // The witness cannot join until all older binaries are upgraded.
    upgradeAtMs: 2_000,
    faults: { ...plan.faults, kinds: overrides.kinds ?? [...kinds, ...often] },
  };
}

function drawWorkload(
  prng: Prng,
  overrides: PlanOverrides,
): Omit<WorkloadPlan, "leaseReads"> {
  const features = drawSubset(prng, workloadFeatures);
  const clientCount = prng.pick(CLIENT_COUNTS);
  return {
    clientCount: overrides.clientCount ?? clientCount,
    features,
    keyCount: prng.range(2, 8),
    pauseMs: prng.pick(PAUSES_MS),
    timeoutMs: prng.pick([500, 1_000, 3_000]),
  };
}

function drawClientMix(prng: Prng): PartyPlan | null {
  if (!prng.chance(PARTIES_CHANCE)) return null;
  return {
    watcherCount: prng.range(1, 2),
    transactionCount: prng.range(0, 2),
    holderCount: prng.pick([0, 0, 2, 3]),
    historyMax: prng.pick([null, null, 20, 100]),
    quotaBytes: prng.pick([null, 1_000, 4_000]),
    etcdWatcherCount: prng.pick([0, 1, 2]),
    gatewayWriterCount: prng.pick([0, 2, 3]),
    ...(prng.chance(0.5) && { requestIdsMax: prng.pick([2, 8]) }),
  };
}

function drawSubset<Choice>(prng: Prng, choices: readonly Choice[]): Choice[] {
  const chance = prng.pick([0.15, 0.3, 0.5, 0.8]);
  const chosen = choices.filter(() => prng.chance(chance));
  return chosen.length > 0 ? chosen : [prng.pick(choices)];
}
