/**
 * Times the sides of one cell in alternating rounds, and prints a row for each side.
 *
 * @module
 */
import process from "node:process";
import { elapse } from "../../../tests/e2e/kit/eventually.ts";
import { median } from "../figures.ts";
import { printRow } from "../print_row.ts";
import { childProcessorSeconds, exitedChildrenSeconds, processorSeconds } from "../processes.ts";
import type { Schedule } from "../sql/warm_rounds.ts";
import type { Side } from "./cell.ts";

/** The followers finish their part of a job after the client has its result. */
const SETTLE_MS = 100;

/** The times of one job. */
interface Times {
  readonly wallMs: number;
  readonly cpuMs: number;
  readonly nodesMs: number;
}

function nodeSeconds({ cluster }: Side): number {
  const pids = cluster?.nodes.map(({ pid }) => pid) ?? [];
  return pids.reduce((sum, pid) => sum + processorSeconds(pid)! + childProcessorSeconds(pid), 0);
}

async function timeSide(side: Side, seconds: number): Promise<Times> {
  await side.prepare?.();
  const nodesBefore = nodeSeconds(side);
  const commandsBefore = exitedChildrenSeconds(process.pid);
  const ownBefore = process.cpuUsage();
  const startMs = performance.now();
  let count = 0;
  do {
    await side.run();
    count += 1;
  } while (side.prepare === undefined && performance.now() - startMs < 1_000 * seconds);
  const wallMs = performance.now() - startMs;
  const { user, system } = process.cpuUsage(ownBefore);
  const commandsMs = 1_000 * (exitedChildrenSeconds(process.pid) - commandsBefore);
  // This process is the client only if the side runs no command.
  const clientMs = commandsMs > 0 ? commandsMs : (user + system) / 1_000;
  await elapse(SETTLE_MS);
  const nodesMs = 1_000 * (nodeSeconds(side) - nodesBefore);
  return { wallMs: wallMs / count, cpuMs: (clientMs + nodesMs) / count, nodesMs: nodesMs / count };
}

export function printHeader(): void {
  printRow("cell, size and side", "wall ms", "CPU ms", "nodes ms", "wall ratio", "CPU ratio");
}

export async function compareSides(
  title: string,
  sides: readonly Side[],
  { rounds, seconds, warmUpSeconds }: Schedule,
): Promise<void> {
  for (const side of sides) await timeSide(side, warmUpSeconds);
  const results = new Map(sides.map((side): [Side, Times[]] => [side, []]));
  for (let round = 0; round < rounds; round += 1) {
    for (const [side, times] of results) times.push(await timeSide(side, seconds));
  }
  const peer = sides.find(({ isPeer }) => isPeer);
  const peerTimes = peer && results.get(peer);
  for (const [side, times] of results) {
    const medians = (["wallMs", "cpuMs", "nodesMs"] as const).map((figure) =>
      median(times.map((one) => one[figure]))
    );
    const hasRatios = peerTimes !== undefined && side !== peer;
    const ratios = !hasRatios
      ? []
      : (["wallMs", "cpuMs"] as const).map((figure) =>
        median(times.map((one, round) => one[figure] / peerTimes[round]![figure])).toFixed(2)
      );
    printRow(`${title} ${side.name}`, ...medians, ...ratios);
  }
}
