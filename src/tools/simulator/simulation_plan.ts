/**
 * The plan of one seed: how large the cluster, how quick its timers, how much goes wrong and of
 * which kinds, and what the clients do. Each seed enables some kinds only (swarm testing, Groce et
 * al. 2012): where everything may happen, what one kind finds is often undone by another.
 *
 * @module
 */
import { type FaultKind, faultKinds, witnessFaultKinds } from "./faults/fault_table.ts";
import type { FaultPlan } from "./faults/simulated_faults.ts";
import { Prng } from "./prng.ts";

/** What clients may do besides put and get. */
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

/** One of {@linkcode workloadFeatures}. */
export type WorkloadFeature = (typeof workloadFeatures)[number];

/** How clients work. */
export interface WorkloadPlan {
  readonly clientCount: number;
  readonly features: readonly WorkloadFeature[];
  readonly keyCount: number;
  /** The longest pause between two operations of a client, in milliseconds. */
  readonly pauseMs: number;
  /** Whether some reads ask for a lease. */
  readonly leaseReads: boolean;
  /** How long a client waits for an answer. */
  readonly timeoutMs: number;
}

/** Clients that work besides those, in some runs. */
export interface PartyPlan {
  /** How many watch keys. */
  readonly watcherCount: number;
  /** How many do so as clients of etcd's API. */
  readonly etcdWatcherCount: number;
  /** How many change several keys at once, and read what was. */
  readonly transactionCount: number;
  /** How many take locks. */
  readonly holderCount: number;
  /** How many changes they have the nodes keep; null for as many as those do by themselves. */
  readonly historyMax: number | null;
  /** The quota that they set and lift again, in bytes; null where they never do. */
  readonly quotaBytes: number | null;
}

/** Everything that a seed decides before the run. */
export interface SimulationPlan {
  readonly nodeCount: number;
  /** The last node is a witness; left out where none is. */
  readonly witness?: true;
  /** Its room, where that is so small that it is used up. */
  readonly witnessStoreBytes?: number;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly segmentBytes: number;
  readonly appendBytesMax: number;
  /** With one byte only the last batch is in memory: what else is sent comes from the disk. */
  readonly tailCacheBytesMax: number;
  /** With few of them, entries often go on the second connection to a peer. */
  readonly unreceivedBytesMax: number;
  /** Nodes take a snapshot each time that they have applied so many entries. */
  readonly snapshotEvery: number;
  readonly trailingEntries: number;
  /** Lease reads are on, and clients use them: then clocks drift within what those bear. */
  readonly leaseReads: boolean;
  /** How often a node starts as an older program: 0 in most runs. */
  readonly olderChance: number;
  /** When somebody upgrades those that are left, in milliseconds; null where nobody does. */
  readonly upgradeAtMs: number | null;
  readonly intensity: Intensity;
  readonly faults: FaultPlan;
  readonly workload: WorkloadPlan;
  /** Null in most runs. */
  readonly parties: PartyPlan | null;
}

/** How much goes wrong. */
export type Intensity = keyof typeof intensities;

const intensities = {
  calm: { everyMs: 5_000, lastsMsMin: 500, lastsMsMax: 9_000 },
  brisk: { everyMs: 1_500, lastsMsMin: 200, lastsMsMax: 4_000 },
  rough: { everyMs: 600, lastsMsMin: 100, lastsMsMax: 2_000 },
  furious: { everyMs: 250, lastsMsMin: 20, lastsMsMax: 1_000 },
} as const;

const KIB = 1024;

/** Heartbeat and election timeout, in milliseconds: a calm cluster does little but heartbeats. */
const TIMINGS = [[30, 200], [50, 300], [75, 500], [100, 600], [100, 1_000]] as const;

/** Odd clusters are what people run; even ones have quorums of their own. */
const NODE_COUNTS = [1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7];

/**
 * Few clients with time to think, and now and then a crowd. Faults find things, in as many seeds as
 * can be run; operations are there to see what the faults did.
 */
const CLIENT_COUNTS = [1, 1, 1, 2, 2, 2, 3, 5];
const PAUSES_MS = [80, 150, 300, 400, 600];

/** How many runs have clients that watch, and those that change several keys at once. */
const PARTIES_CHANCE = 0.3;

/** What may be given in place of what the seed draws. */
export interface PlanOverrides {
  readonly witness?: boolean;
  readonly nodeCount?: number;
  readonly clientCount?: number;
  readonly kinds?: readonly FaultKind[];
}

/** The plan of a seed. Each part has randomness of its own: an override changes nothing else. */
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
    parties: drawParties(prng.fork("parties")),
  };
  return overrides.witness === true ? withWitness(plan, prng.fork("witness"), overrides) : plan;
}

/** The same with two or four servers and a witness, at which about a third of the faults aim. */
function withWitness(plan: SimulationPlan, prng: Prng, overrides: PlanOverrides): SimulationPlan {
  const { kinds } = plan.faults;
  const aimed = drawSubset(prng.fork("kinds"), witnessFaultKinds);
  // A kind that is named several times happens so much more often.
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
    // It cannot join before.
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

function drawParties(prng: Prng): PartyPlan | null {
  if (!prng.chance(PARTIES_CHANCE)) return null;
  return {
    watcherCount: prng.range(1, 2),
    transactionCount: prng.range(0, 2),
    holderCount: prng.pick([0, 0, 2, 3]),
    historyMax: prng.pick([null, null, 20, 100]),
    quotaBytes: prng.pick([null, 1_000, 4_000]),
    etcdWatcherCount: prng.pick([0, 1, 2]),
  };
}

/** Some of the choices: a few, half, or most of them, but at least one. */
function drawSubset<Choice>(prng: Prng, choices: readonly Choice[]): Choice[] {
  const chance = prng.pick([0.15, 0.3, 0.5, 0.8]);
  const chosen = choices.filter(() => prng.chance(chance));
  return chosen.length > 0 ? chosen : [prng.pick(choices)];
}
