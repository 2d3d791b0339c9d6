/**
 * A progress bar on standard error, drawn only on a terminal. It appears after a short delay, so
 * fast operations show no bar.
 *
 * @module
 */
import type { SingleBar } from "cli-progress";
import { formatDuration, formatSize } from "../../base/text/units.ts";
import type { HostProcess } from "../../base/runtime/process.ts";
import type { CommandContext } from "../command.ts";

const SHOW_AFTER_MS = 300;
const REDRAW_MS = 100;
/** The rate of a shorter period is too uncertain. */
const ESTIMATE_AFTER_MS = 1_000;

/**
 * Reports the progress of an operation. Cheap enough to call often. `phase` replaces the label, for
 * a step that has its own total.
 */
export type ProgressCallback = (done: number, total: number, phase?: string) => void;

/**
 * Shows a progress bar while `work` runs.
 *
 * @param label The name of the operation, such as `reading the log`.
 * @param show Formats the completed and the total amount.
 */
export async function withProgress<Result>(
  { host, globals }: Pick<CommandContext, "host" | "globals">,
  label: string,
  work: (progress: ProgressCallback) => Promise<Result>,
  show: (amount: number) => string = formatSize,
): Promise<Result> {
  if (!host.standardError.isTerminal || globals.quiet) return await work(() => {});
  const bar = await createBar(host);
  let nextMs = host.nowMs() + SHOW_AFTER_MS;
  let isShown = false;
  let start: { phase: string; doneBytes: number; timeMs: number } | undefined;
  const update: ProgressCallback = (doneBytes, totalBytes, phase = label) => {
    const nowMs = host.nowMs();
    if (start?.phase !== phase) start = { phase, doneBytes, timeMs: nowMs };
    if (nowMs < nextMs) return;
    nextMs = nowMs + REDRAW_MS;
    const elapsedMs = nowMs - start.timeMs;
    const left = remainingTime(elapsedMs, doneBytes - start.doneBytes, totalBytes - doneBytes);
    const labels = { phase, done: show(doneBytes), all: show(totalBytes), left };
    if (!isShown) bar.start(totalBytes, doneBytes, labels);
    isShown = true;
    bar.setTotal(totalBytes);
    bar.update(doneBytes, labels);
    // The library's redraw timer does not fire while the event loop is busy.
    bar.render();
  };
  try {
    return await work(update);
  } finally {
    if (isShown) bar.stop();
  }
}

/** Uses the average rate, because the library's estimate covers only the last few updates. */
function remainingTime(elapsedMs: number, done: number, left: number): string {
  if (elapsedMs < ESTIMATE_AFTER_MS || done <= 0 || left <= 0) return "";
  const seconds = Math.ceil(elapsedMs * left / done / 1_000);
  return `, ${formatDuration(1_000 * seconds)} left`;
}

async function createBar({ standardError }: HostProcess): Promise<SingleBar> {
  const { SingleBar } = (await import("cli-progress")).default;
  const stream = {
    isTTY: true,
    columns: standardError.columns,
    write: (text: string, callback?: () => void): boolean => {
      standardError.write(text).then(callback, callback);
      return true;
    },
  };
  return new SingleBar({
    stream: stream as unknown as NodeJS.WritableStream,
    format: "{phase} {bar} {percentage}%  {done} of {all}{left}",
    barsize: 20,
    // Leave the cursor visible and install no signal handlers. A signal then ends the process as
    // usual, and there is no terminal state to restore.
    hideCursor: false,
    gracefulExit: false,
    clearOnComplete: true,
    noTTYOutput: false,
    synchronousUpdate: false,
    barCompleteChar: "#",
    barIncompleteChar: "-",
  });
}
