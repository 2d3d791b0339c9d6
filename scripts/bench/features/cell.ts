/**
 * The types of measure_features.ts, and the data that its cells share.
 *
 * @module
 */
import type { Cluster } from "../cluster.ts";
import type { Testbed } from "./testbed.ts";

/** One way to do the job of a cell. */
export interface Side {
  readonly name: string;
  /** The nodes whose CPU time counts. */
  readonly cluster?: Cluster | undefined;
  /** True for the other system, to which the ratios refer. */
  readonly isPeer?: boolean;
  /** Runs before the job, and is not timed. A side that has it runs one job in each round. */
  prepare?(): Promise<unknown>;
  run(): Promise<unknown>;
}

export interface Cell {
  readonly name: string;
  /** The size of the job or of the stored data, which `--scale` multiplies. */
  readonly size: number;
  readonly sizeMax?: number;
  summary(size: number): string;
  /** Starts the clusters, and writes the data. */
  setUp(testbed: Testbed, size: number): Promise<readonly Side[]>;
}

export const SMALL_VALUE_BYTES = 100;

/** Returns keys that sort by their number. */
export function numberedKey(prefix: string, number: number): string {
  return prefix + String(number).padStart(9, "0");
}

/** Runs `operation` for each number below `count`, with `inFlight` of them at a time. */
export async function runMany(
  { count, inFlight }: { readonly count: number; readonly inFlight: number },
  operation: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: inFlight }, async () => {
    while (next < count) await operation(next++);
  }));
}

/** Returns a side for each job, by its name. */
export function sidesOf(cluster: Cluster, jobs: Readonly<Record<string, Side["run"]>>): Side[] {
  return Object.entries(jobs).map(([name, run]) => ({ name, cluster, run }));
}
