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
const COLUMNS = ["per second", "total µs", "leader µs", "children µs", "followers µs"];

export interface Contender {
  readonly name: string;
  /** Returns the process id of each node, with the leader first. */
  pids(): Promise<number[]>;
  /** A process outside the nodes whose CPU time counts towards the total. */
  readonly applicationPid?: number;
  /** Returns the number of completed operations, and the duration in seconds. */
  run(seconds: number): Promise<number[]>;
}

export interface Schedule {
  readonly warmUpSeconds: number;
  readonly seconds: number;
  readonly rounds: number;
}

/** Returns the CPU seconds so far, in the order of `COLUMNS`. */
function cpuSecondsOf(
  [leader, ...followers]: readonly number[],
  { applicationPid }: Contender,
): number[] {
  const [own, children] = [processorSeconds(leader!)!, childProcessorSeconds(leader!)];
  let others = 0;
  for (const pid of followers) others += processorSeconds(pid)! + childProcessorSeconds(pid);
  const application = applicationPid === undefined ? 0 : processorSeconds(applicationPid)!;
  return [own + children + others + application, own + children, children, others];
}

/** Prints and returns one figure for each of `COLUMNS`. */
async function measure(contender: Contender, title: string, seconds: number): Promise<number[]> {
  const pids = await contender.pids();
  const before = cpuSecondsOf(pids, contender);
  const [count, elapsed] = await contender.run(seconds);
  const micros = cpuSecondsOf(pids, contender).map((after, at) =>
    1e6 * (after - before[at]!) / count!
  );
  assert.deepEqual(await contender.pids(), pids, `The leader of ${contender.name} has changed`);
  const figures = [count! / elapsed!, ...micros];
  printRow(`${contender.name}, ${title}`, ...figures);
  return figures;
}

function columnMedians(rows: readonly number[][]): number[] {
  return COLUMNS.map((_, column) => median(rows.map((row) => row[column]!)));
}

/**
 * Prints each round and the medians. For each pair of systems, it prints the median of the rounds'
 * ratios, which cancels slow changes in the machine's speed.
 */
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
  const measured = contenders.map(({ name }, at) => ({ name, rows: results[at]! }));
  for (const { name, rows } of measured) printRow(`${name}, median`, ...columnMedians(rows));
  for (const [at, one] of measured.entries()) {
    for (const other of measured.slice(at + 1)) {
      const ratios = columnMedians(
        one.rows.map((row, round) => row.map((own, column) => own / other.rows[round]![column]!)),
      );
      const cells = ratios.map((ratio) => Number.isFinite(ratio) ? ratio.toFixed(3) : "");
      printRow(`${one.name} / ${other.name}`, ...cells);
    }
  }
}
