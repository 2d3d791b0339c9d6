/**
 * Scenarios for leader failure, restart, follower catch-up and an idle cluster.
 *
 * @module
 */
import { elapse } from "../../../tests/e2e/kit/eventually.ts";
import type { Cluster, Prober } from "../cluster.ts";
import { type Figures, median } from "../figures.ts";
import { followerOf, positionOf, restartFollower, secondsUntilApplied } from "../node_events.ts";
import { memoryMebibytes, processorSeconds } from "../processes.ts";
import { fill, type Scenario } from "../scenario.ts";

const SETTLE_MS = 2_000;
/** How many writes are acknowledged before a leader is killed. */
const WARM_UP_WRITES = 100;
const LIMIT_MS = 900_000;
const IDLE_MS = 30_000;

/** Retries a write until it is acknowledged. Returns the milliseconds since `sinceMs`. */
async function acknowledgedAfter(prober: Prober, sinceMs: number): Promise<number> {
  for (;;) {
    if (await prober.put()) return performance.now() - sinceMs;
    if (performance.now() - sinceMs > LIMIT_MS) throw new Error("No write was acknowledged");
  }
}

/** Kills or freezes a node. Writes resume only after a returned promise resolves. */
type StopNode = (position: number) => Promise<void> | void;

async function loseLeader(cluster: Cluster, end: StopNode): Promise<number> {
  const leader = positionOf(cluster, (await cluster.leader()).address);
  await elapse(SETTLE_MS);
  const prober = await cluster.prober();
  try {
    for (let calm = 0; calm < WARM_UP_WRITES; calm += 1) {
      await acknowledgedAfter(prober, performance.now());
    }
    const killedMs = performance.now();
    await end(leader);
    return await acknowledgedAfter(prober, killedMs);
  } finally {
    prober.close();
    await cluster.kill(leader);
    cluster.spawn(leader);
  }
}

/** Stops the leader `count` times and measures the time to the next acknowledged write. */
async function outages(cluster: Cluster, count: number, end: StopNode): Promise<Figures> {
  const times: number[] = [];
  while (times.length < count) times.push(await loseLeader(cluster, end));
  return { medianMs: median(times), leastMs: Math.min(...times), mostMs: Math.max(...times) };
}

export const failover: Scenario = {
  name: "failover",
  summary: "kill -9 of the leader to the next acknowledged write",
  nodesMin: 3,
  measure: async (cluster, { kills }) => {
    const figures = await outages(cluster, kills, (position) => cluster.kill(position));
    return [{ name: "kill -9 of the leader", figures }];
  },
};

/**
 * Simulates a dead machine with SIGSTOP. The kernel still acknowledges TCP segments, but neither
 * nodes nor clients use that as a liveness signal.
 */
export const death: Scenario = {
  name: "death",
  summary: "kill -STOP of the leader, as if its machine died, to the next acknowledged write",
  nodesMin: 3,
  measure: async (cluster, { kills }) => {
    const figures = await outages(cluster, kills, (position) => cluster.freeze(position));
    return [{ name: "kill -STOP of the leader", figures }];
  },
};

export const restart: Scenario = {
  name: "restart",
  summary: "restart of a follower, and of all nodes, with --entries in the log",
  compaction: false,
  measure: async (cluster, settings) => {
    await fill(cluster, settings);
    await elapse(SETTLE_MS);
    const { pid, seconds } = await restartFollower(cluster);
    const one: Figures = {
      seconds,
      processorSeconds: processorSeconds(pid) ?? 0,
      mostMiB: memoryMebibytes(pid).most,
    };
    await elapse(SETTLE_MS);
    for (const other of cluster.nodes.keys()) await cluster.kill(other);
    const startMs = performance.now();
    for (const other of cluster.nodes.keys()) cluster.spawn(other);
    const prober = await cluster.prober();
    const all = await acknowledgedAfter(prober, startMs);
    prober.close();
    return [
      { name: `restart of one node, ${settings.entries} entries`, figures: one },
      { name: `restart of all, ${settings.entries} entries`, figures: { seconds: all / 1000 } },
    ];
  },
};

export const catchUp: Scenario = {
  name: "catchup",
  summary: "a follower that has nothing takes --entries from the log",
  compaction: false,
  nodesMin: 3,
  measure: async (cluster, settings) => {
    const position = await followerOf(cluster);
    await cluster.kill(position);
    await fill(cluster, settings);
    await elapse(SETTLE_MS);
    const leader = await cluster.leader();
    const index = (await cluster.appliedIndex(leader)) ?? 0;
    const leaderBefore = processorSeconds(leader.pid) ?? 0;
    cluster.spawn(position);
    const seconds = await secondsUntilApplied(cluster, { position, index });
    const figures = {
      entriesPerSecond: Math.round(settings.entries / seconds),
      seconds,
      leaderProcessorSeconds: (processorSeconds(leader.pid) ?? 0) - leaderBefore,
      processorSeconds: processorSeconds(cluster.nodes[position]!.pid) ?? 0,
    };
    return [{ name: `catch-up of a follower, ${settings.entries} entries`, figures }];
  },
};

/** Measures each node's CPU use, in percent of one core, over the next `IDLE_MS`. */
async function idleFigures(cluster: Cluster, leader: number): Promise<Figures> {
  const look = (): number[] => cluster.nodes.map(({ pid }) => processorSeconds(pid) ?? 0);
  const before = look();
  await elapse(IDLE_MS);
  const percents = look().map((used, position) =>
    (100 * (used - before[position]!)) / (IDLE_MS / 1000)
  );
  return {
    leaderPercent: percents[leader]!,
    ...(percents.length === 1
      ? {}
      : { followerPercent: median(percents.filter((_, position) => position !== leader)) }),
    mostMiB: Math.max(...cluster.nodes.map(({ pid }) => memoryMebibytes(pid).now)),
  };
}

/**
 * The first 30 seconds are reported separately, because the runtime is still JIT-compiling and
 * collecting the garbage from startup.
 */
export const idle: Scenario = {
  name: "idle",
  summary: "processor time of a node while nothing happens, just started and at rest",
  measure: async (cluster) => {
    const leader = positionOf(cluster, (await cluster.leader()).address);
    await elapse(SETTLE_MS);
    return [
      { name: "idle, the first half minute", figures: await idleFigures(cluster, leader) },
      { name: "idle, the next half minute", figures: await idleFigures(cluster, leader) },
    ];
  },
};
