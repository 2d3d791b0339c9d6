/**
 * Repeatedly kills all nodes at once under full load. After each restart, every acknowledged write
 * must exist.
 *
 * The seed determines the number of writes before each kill, but not the timing of the nodes.
 *
 * @module
 */
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { eventually } from "./eventually.ts";
import { KeyWriter } from "./key_writer.ts";
import { TestCluster } from "./test_cluster.ts";

/** Small limits, so that kills hit snapshots, segment rollovers and log compaction. */
const FLAGS = ["--snapshot-every", "5000", "--segment-bytes", "256KiB", "--trailing-entries", "50"];
/** The keys of every Nth round are kept and checked again at the end. */
const KEPT_EVERY_ROUNDS = 10;

export interface KillAllOptions {
  readonly seed: string;
  readonly rounds: number;
  /** The number of concurrent writes. */
  readonly writes: number;
  /** Upper bound on the acknowledged writes that a round waits for before the kill. */
  readonly acknowledgedMax: number;
  readonly log?: (line: string) => void;
}

/** Totals over all rounds. */
export interface KillAllReport {
  readonly rounds: number;
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
  /** The time until all restarted nodes listen, for each round, sorted. */
  readonly startMs: readonly number[];
  readonly snapshotsTaken: number;
  readonly tornTails: number;
}

export async function runKillAll(options: KillAllOptions): Promise<KillAllReport> {
  const { seed, rounds, writes, acknowledgedMax, log } = options;
  const cluster = await TestCluster.create({ flags: FLAGS });
  const draws = new Prng(seed);
  const sums = { acknowledged: 0, refused: 0, unknown: 0 };
  const startMs: number[] = [];
  const kept: KeyWriter[] = [];
  try {
    await cluster.start();
    const { store } = await cluster.client();
    for (let round = 0; round < rounds; round += 1) {
      const prefix = `${round}/`;
      const writer = new KeyWriter(store, { prefix, count: writes });
      const enough = draws.range(1, acknowledgedMax);
      await eventually({
        what: `${enough} acknowledged writes`,
        look: () => writer.acknowledged.size >= enough || null,
      });
      for (const node of cluster.nodes) node.signal("SIGKILL");
      await Promise.all(cluster.nodes.map((node) => node.process.ended));
      const sinceMs = performance.now();
      await Promise.all(cluster.nodes.map((node) => node.start()));
      startMs.push(Math.round(performance.now() - sinceMs));
      await writer.stop();
      await writer.assertKept(store);
      sums.acknowledged += writer.acknowledged.size;
      sums.refused += writer.refused.size;
      sums.unknown += writer.unknown.size;
      log?.(`round ${round}: ${writer.acknowledged.size} acknowledged, start ${startMs.at(-1)} ms`);
      if (round % KEPT_EVERY_ROUNDS === 0) kept.push(writer);
      else await store.deletePrefix(prefix);
    }
    for (const node of cluster.nodes) {
      for (const writer of kept) await writer.assertKept(store, node.address);
    }
    await cluster.caughtUp();
    const countLines = (text: string): number =>
      cluster.nodes.reduce((sum, { log }) => sum + log.split(text).length - 1, 0);
    return {
      rounds,
      ...sums,
      startMs: startMs.sort((a, b) => a - b),
      snapshotsTaken: countLines("Took a snapshot"),
      tornTails: countLines("Truncated an incomplete write"),
    };
  } catch (error) {
    cluster.showLogs();
    throw error;
  } finally {
    await cluster.dispose();
  }
}
