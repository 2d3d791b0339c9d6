/**
 * A bar on the terminal for work that takes seconds. It goes to standard error, and only where a
 * person reads it; nothing is shown of what is done within the first moment.
 *
 * @module
 */
import type { SingleBar } from "cli-progress";
import { formatSize } from "../../../core/config/units.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import type { CommandContext } from "../command.ts";

/** How long work may take before the bar appears, and how often it is drawn. */
const PATIENCE_MS = 300;
const REDRAW_MS = 100;

/** Notes how far some work is; cheap enough to be called often. */
export type Progress = (done: number, total: number) => void;

/**
 * Shows a bar while `work` is done, however it ends.
 *
 * @param context Of the command.
 * @param label What is done, such as `reading the log`.
 * @param work Gets the function to call as it goes on.
 * @param show Writes how much is done, and how much there is: bytes unless told.
 */
export async function withProgress<Result>(
  { host, globals }: Pick<CommandContext, "host" | "globals">,
  label: string,
  work: (progress: Progress) => Promise<Result>,
  show: (amount: number) => string = formatSize,
): Promise<Result> {
  if (!host.standardError.isTerminal || globals.quiet) return await work(() => {});
  const bar = await createBar(host, label);
  let nextMs = host.nowMs() + PATIENCE_MS;
  let isShown = false;
  const update = (doneBytes: number, totalBytes: number): void => {
    const nowMs = host.nowMs();
    if (nowMs < nextMs) return;
    nextMs = nowMs + REDRAW_MS;
    const words = { done: show(doneBytes), all: show(totalBytes) };
    if (!isShown) bar.start(totalBytes, doneBytes, words);
    isShown = true;
    bar.setTotal(totalBytes);
    bar.update(doneBytes, words);
    // The library draws by a timer, which does not fire while the loop is busy.
    bar.render();
  };
  try {
    return await work(update);
  } finally {
    if (isShown) bar.stop();
  }
}

async function createBar({ standardError }: HostProcess, label: string): Promise<SingleBar> {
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
    format: `${label} {bar} {percentage}%  {done} of {all}`,
    barsize: 32,
    // A signal ends this process as it does without a bar, so nothing may need to be put back.
    hideCursor: false,
    gracefulExit: false,
    clearOnComplete: true,
    noTTYOutput: false,
    synchronousUpdate: false,
    barCompleteChar: "#",
    barIncompleteChar: "-",
  });
}
