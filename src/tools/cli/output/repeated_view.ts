/**
 * A result that is looked up again and again: on a terminal one picture in the place of the other,
 * elsewhere one behind the other.
 *
 * @module
 */
import { pause } from "../../../base/runtime/pause.ts";
import { duration, integer, optional } from "../../../core/config/settings.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { CommandContext, CommandResult } from "../command.ts";
import { errorDocument, formatErrorText, reportError } from "../errors/error_report.ts";

/** Clears a terminal, and goes to its upper left corner. */
const CLEAR = "\x1b[2J\x1b[H";

/** How often the result is looked up unless told, in milliseconds, and how seldom: once a day. */
const INTERVAL_MS = 1_000;
const INTERVAL_MS_MAX = 86_400_000;

/** The flags of a command that shows a repeated view. */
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
 * How long a command may go on that has no end of its own: for ever, unless its flag says
 * otherwise. What the environment says is meant for commands that end.
 */
export function timeLeftMs(context: CommandContext): number {
  const timeout = context.resolved.find(({ field }) => field.key === "timeoutMs");
  return timeout?.source === "flag" ? context.remainingMs() : Infinity;
}

/** Calls `stop` at the end of that time; returns a function that forgets it. */
export function onTimeOver(context: CommandContext, clock: Clock, stop: () => void): () => void {
  const leftMs = timeLeftMs(context);
  if (leftMs === Infinity) return () => {};
  const timer = clock.setTimer(stop, leftMs);
  return () => clock.clearTimer(timer);
}

/** How a view is shown. */
export interface RepeatedViewOptions {
  readonly intervalMs: number | undefined;
  /** After how many pictures it ends; never unless given. */
  readonly count: number | undefined;
  readonly look: () => Promise<CommandResult>;
}

/**
 * Shows a view until the person has enough. What fails at first is thrown; later it is shown, for
 * the cluster may come back.
 */
export async function showRepeatedly(
  context: CommandContext,
  { intervalMs = INTERVAL_MS, count = Infinity, look }: RepeatedViewOptions,
): Promise<CommandResult> {
  const { host, style, isJson } = context;
  const { standardOutput } = host;
  const { clock } = await context.runtime();
  const isCleared = standardOutput.isTerminal && !isJson && host.environment["TERM"] !== "dumb";
  const unread = new AbortController();
  const signal = AbortSignal.any([context.signal, unread.signal]);
  const release = host.onReaderGone(() => unread.abort());
  try {
    for (let shown = 0; !signal.aborted && !standardOutput.readerIsGone;) {
      const startMs = clock.nowMs();
      const result = await look().catch((error): CommandResult => {
        if (shown === 0) throw error;
        const report = reportError(error);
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
