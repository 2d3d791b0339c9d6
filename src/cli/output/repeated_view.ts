/**
 * Fetches and prints a result at regular intervals. On a terminal, each result replaces the
 * previous one. Otherwise the results are printed one after another.
 *
 * @module
 */
import { pause } from "../../base/runtime/pause.ts";
import { duration, integer, optional } from "../flags/settings.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { CommandContext, CommandResult } from "../command.ts";
import { errorDocument, formatErrorText, toErrorReport } from "../errors/error_report.ts";

/** Clears the terminal and moves the cursor to the top left corner. */
const CLEAR = "\x1b[2J\x1b[H";

const INTERVAL_MS = 1_000;
const INTERVAL_MS_MAX = 86_400_000;

export const repeatSettings = {
  intervalMs: optional(duration({
    flag: "interval",
    summary: "Refresh interval",
    min: 100,
    max: INTERVAL_MS_MAX,
    defaultNote: "1s",
  })),
  count: optional(integer({
    placeholder: "N",
    summary: "Exit after this many refreshes, instead of running until Ctrl-C",
    min: 1,
  })),
};

/**
 * Returns the time until the `--timeout` flag expires, or Infinity without that flag. A timeout
 * from the environment or the configuration file is ignored, because it is intended for ordinary
 * requests.
 */
export function timeLeftMs(context: CommandContext): number {
  const timeout = context.resolvedGlobals.find(({ field }) => field.key === "timeoutMs");
  return timeout?.source === "flag" ? context.remainingMs() : Infinity;
}

/** Calls `stop` when the `--timeout` flag expires. Returns a function that cancels the timer. */
export function onTimeout(context: CommandContext, clock: Clock, stop: () => void): () => void {
  const leftMs = timeLeftMs(context);
  if (leftMs === Infinity) return () => {};
  const timer = clock.setTimer(stop, leftMs);
  return () => clock.clearTimer(timer);
}

export interface RepeatedViewOptions {
  readonly intervalMs: number | undefined;
  readonly count: number | undefined;
  readonly poll: () => Promise<CommandResult>;
}

/**
 * Calls `poll` at each interval, and prints its result. An error in the first fetch is thrown.
 * Later errors are only printed, because the cluster may recover.
 */
export async function showRepeatedly(
  context: CommandContext,
  { intervalMs = INTERVAL_MS, count = Infinity, poll }: RepeatedViewOptions,
): Promise<CommandResult> {
  const { host, style, isJson } = context;
  const { standardOutput } = host;
  const { clock } = await context.runtime();
  const isCleared = standardOutput.isTerminal && !isJson && host.environment["TERM"] !== "dumb";
  const pipeClosed = new AbortController();
  const signal = AbortSignal.any([context.signal, pipeClosed.signal]);
  const release = host.onReaderGone(() => pipeClosed.abort());
  try {
    for (let shown = 0; !signal.aborted && !standardOutput.readerIsGone;) {
      const startMs = clock.nowMs();
      const result = await poll().catch((error): CommandResult => {
        if (shown === 0) throw error;
        const report = toErrorReport(error);
        return { document: errorDocument(report), text: formatErrorText(report, style) };
      });
      if (signal.aborted) break;
      if (isCleared) await standardOutput.write(CLEAR);
      await context.print(result);
      shown += 1;
      if (shown >= count) break;
      const pauseMs = Math.max(0, startMs + intervalMs - clock.nowMs());
      const leftMs = timeLeftMs(context);
      await pause(Math.min(pauseMs, leftMs), { clock, signal });
      if (leftMs <= pauseMs) break;
    }
  } finally {
    release();
  }
  return { document: {}, isPrinted: true };
}
