/**
 * Measures the cost of idle Raft groups in the three processes of examples/groups.ts: disk, memory,
 * CPU, and the time to start and to restart.
 *
 * @module
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { memoryMebibytes, processorSeconds } from "./processes.ts";

/** Time for elections and JIT compilation to finish. */
const SETTLE_MS = 20_000;
const POLL_MS = 50;
const READY_MS_MAX = 300_000;
const BLOCK_BYTES = 512;

interface IdleGroupsOptions {
  /** Starts the processes. They must capture their output and store their data in `folder`. */
  readonly start: () => readonly OwnProcess[];
  readonly folder: string;
  readonly groupCount: number;
  readonly idleMs: number;
}

/** Each figure is the mean per process, except the seconds until all processes are ready. */
export async function measureIdleGroups(
  options: IdleGroupsOptions,
): Promise<Record<string, number>> {
  let processes: readonly OwnProcess[] = [];
  const mean = (read: (pid: number) => number | null): number =>
    processes.reduce((sum, { pid }) => sum + read(pid)!, 0) / processes.length;
  const kill = () => Promise.all(processes.map((one) => one.kill()));
  const start = async (): Promise<readonly [number, number]> => {
    const startMs = performance.now();
    processes = options.start();
    while (!processes.every((one) => readyCount(one) === options.groupCount)) {
      if (performance.now() - startMs > READY_MS_MAX) throw new Error("The groups are not ready");
      await sleep(POLL_MS);
    }
    return [(performance.now() - startMs) / 1_000, mean(processorSeconds)];
  };
  try {
    const [newSeconds, newProcessorSeconds] = await start();
    await sleep(SETTLE_MS);
    const [beforeMs, before] = [performance.now(), mean(processorSeconds)];
    await sleep(options.idleMs);
    const restSeconds = (performance.now() - beforeMs) / 1_000;
    const restPercent = 100 * (mean(processorSeconds) - before) / restSeconds;
    const memoryMiB = mean((pid) => memoryMebibytes(pid).now);
    await kill();
    const diskMiB = diskBytes(options.folder) / processes.length / 2 ** 20;
    const [againSeconds, againProcessorSeconds] = await start();
    return {
      diskMiB,
      memoryMiB,
      restPercent,
      newSeconds,
      newProcessorSeconds,
      againSeconds,
      againProcessorSeconds,
    };
  } finally {
    await kill();
  }
}

function readyCount({ output, isRunning }: OwnProcess): number {
  const errors = Buffer.concat(output.stderr).toString();
  if (!isRunning || errors.includes("failed to start")) {
    throw new Error(`A group failed: ${errors}`);
  }
  return Buffer.concat(output.stdout).toString().split(" is ready").length - 1;
}

/** Allocated bytes, as `du` counts them. */
function diskBytes(folder: string): number {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .reduce((sum, name) => sum + statSync(join(folder, name)).blocks * BLOCK_BYTES, 0);
}
