/**
 * Runs the parts of stages in order, a limited number at a time.
 *
 * @module
 */
import {
  mergeResults,
  oneFailed,
  type Part,
  type Stage,
  type StageContext,
  type StageResult,
} from "./stage.ts";

export interface Schedule {
  readonly context: Omit<StageContext, "results">;
  /** How many parts run at a time. */
  readonly jobs: number;
  /** Called after the last part of a stage. `seconds` is the sum of the times of its parts. */
  readonly onEnd: (stage: Stage, result: StageResult, seconds: number) => void;
}

interface Progress {
  readonly stage: Stage;
  readonly waiting: Part[];
  readonly partCount: number;
  readonly ended: StageResult[];
  seconds: number;
}

/** A part that throws has failed, and the other parts still run. */
async function runPart(part: Part): Promise<StageResult> {
  try {
    return await part();
  } catch (error) {
    return oneFailed(error instanceof Error ? error.stack ?? error.message : String(error));
  }
}

/**
 * Runs the stages. A stage starts only after the stages in its `after` list have ended.
 *
 * @returns The results by stage name.
 */
export async function runStages(
  stages: readonly Stage[],
  { context, jobs, onEnd }: Schedule,
): Promise<Map<string, StageResult>> {
  const results = new Map<string, StageResult>();
  const all = stages.map((stage): Progress => {
    const waiting = [...stage.parts({ ...context, results })];
    return { stage, waiting, partCount: waiting.length, ended: [], seconds: 0 };
  });
  const runNextPart = async (progress: Progress): Promise<void> => {
    const startedMs = performance.now();
    progress.ended.push(await runPart(progress.waiting.shift()!));
    progress.seconds += (performance.now() - startedMs) / 1000;
    if (progress.ended.length < progress.partCount) return;
    const result = mergeResults(progress.ended);
    results.set(progress.stage.name, result);
    onEnd(progress.stage, result, progress.seconds);
  };
  const canStart = ({ stage, waiting }: Progress): boolean =>
    waiting.length > 0 && (stage.after ?? []).every((name) => results.has(name));

  const running = new Set<Promise<void>>();
  let busyJobs = 0;
  while (results.size < stages.length) {
    const next = busyJobs < jobs ? all.find(canStart) : undefined;
    if (next !== undefined) {
      const weight = next.stage.isOftenIdle ? 0.5 : 1;
      busyJobs += weight;
      const job: Promise<void> = runNextPart(next).finally(() => {
        busyJobs -= weight;
        running.delete(job);
      });
      running.add(job);
    } else if (running.size > 0) {
      await Promise.race(running);
    } else {
      throw new Error("Cannot start any stage: one has no parts, or they wait for each other");
    }
  }
  return results;
}
