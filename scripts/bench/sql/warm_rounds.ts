/**
 * Measures one load on several running systems: first a warm-up, and then alternating rounds.
 *
 * @module
 */
import assert from "node:assert/strict";
import { median } from "../figures.ts";
import { printRow } from "../print_row.ts";
import { childProcessorSeconds, processorSeconds } from "../processes.ts";

/** This much of the warm-up is reported separately. */
const FIRST_SECONDS = 3;
const COLUMNS = ["per second", "all nodes µs", "leader µs", "children µs", "followers µs"];

export interface Contender {
  readonly name: string;
  /** Returns the process id of each node, with the leader first. */
  pids(): Promise<number[]>;
  /** Returns the number of completed operations, and the duration in seconds. */
  run(seconds: number): Promise<number[]>;
}

export interface Schedule {
  readonly warmUpSeconds: number;
  readonly seconds: number;
  readonly rounds: number;
}

/** Returns the CPU seconds so far, in the order of `COLUMNS`. */
function cpuSecondsOf([leader, ...followers]: readonly number[]): number[] {
  const [own, children] = [processorSeconds(leader!)!, childProcessorSeconds(leader!)];
  let others = 0;
  for (const pid of followers) others += processorSeconds(pid)! + childProcessorSeconds(pid);
  return [own + children + others, own + children, children, others];
}

/** Prints and returns one figure for each of `COLUMNS`. */
async function measure(contender: Contender, title: string, seconds: number): Promise<number[]> {
  const pids = await contender.pids();
  const before = cpuSecondsOf(pids);
  const [count, elapsed] = await contender.run(seconds);
  const micros = cpuSecondsOf(pids).map((after, at) => 1e6 * (after - before[at]!) / count!);
  assert.deepEqual(await contender.pids(), pids, `The leader of ${contender.name} has changed`);
  const figures = [count! / elapsed!, ...micros];
  printRow(`${contender.name}, ${title}`, ...figures);
  return figures;
}

/** Prints each round, the medians, and the ratios of the medians for each pair of systems. */
export async function compareWarm(
  load: string,
  contenders: readonly Contender[],
  { warmUpSeconds, seconds, rounds }: Schedule,
): Promise<void> {
  console.log();
  printRow(load, ...COLUMNS);
  const first = Math.min(FIRST_SECONDS, warmUpSeconds);
  for (const contender of contenders) {
    await measure(contender, `first ${first} s`, first);
    if (warmUpSeconds > first) await contender.run(warmUpSeconds - first);
  }
  const results = contenders.map((): number[][] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const turn of contenders.keys()) {
      const at = (round + turn) % contenders.length;
      results[at]!.push(await measure(contenders[at]!, `round ${round + 1}`, seconds));
    }
  }
  const medians = contenders.map(({ name }, at) => ({
    name,
    figures: COLUMNS.map((_, column) => median(results[at]!.map((row) => row[column]!))),
  }));
  for (const { name, figures } of medians) printRow(`${name}, median`, ...figures);
  for (const [at, one] of medians.entries()) {
    for (const other of medians.slice(at + 1)) {
      const ratios = one.figures.map((figure, column) => figure / other.figures[column]!);
      const cells = ratios.map((ratio) => Number.isFinite(ratio) ? ratio.toFixed(3) : "");
      printRow(`${one.name} / ${other.name}`, ...cells);
    }
  }
}
