/**
 * `raft watch`: prints each change to the watched keys, or runs a program for each change.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import type { KeyValueWatch, WatchOptions } from "../../../client/key_value/key_value_watch.ts";
import {
  choice,
  data,
  integer,
  optional,
  program,
  settings,
  type SettingValues,
  toggle,
} from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { RevisionCompactedError } from "../../../base/errors.ts";
import type { SignalName } from "../../../base/runtime/process.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { keyBytes, toBytes } from "../../bytes_text.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { BROKEN_PIPE_EXIT, CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { prefixHint, readOptions } from "../../key_value_requests.ts";
import { flagWithValue } from "../../line/suggested_command.ts";
import { onTimeout } from "../../output/repeated_view.ts";
import { inheritedVariables } from "../../line/cluster_selection.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";
import { ChangeCollector, type ChangeHandler, ChangePrinter } from "./change_printer.ts";
import { ChangeRunner, EXEC_MODES, isUnrunnable } from "./change_runner.ts";

const watchOptions = settings({
  prefix: optional(data({ placeholder: "P", summary: "Watch every key with this prefix" })),
  end: optional(data({
    placeholder: "KEY",
    summary: "Watch the range from KEY up to, but not including, this key",
  })),
  from: optional(integer({
    placeholder: "REVISION",
    summary: "Start at this revision, which can be in the past",
    min: 1,
  })),
  initial: toggle({ summary: "Print the current values first" }),
  previous: toggle({ summary: "Also show the previous value of each key" }),
  count: optional(integer({ placeholder: "N", summary: "Stop after this many changes", min: 1 })),
  until: optional(data({ placeholder: "KEY=VALUE", summary: "Stop when the key has this value" })),
  execMode: optional(choice(EXEC_MODES, {
    summary: "How to handle changes while CMD runs: queue a run for each, run once for the " +
      "latest, or restart CMD",
    defaultNote: "queue",
  })),
});

type WatchFlags = SettingValues<(typeof watchOptions)["shape"]>;

/** The condition of `--until KEY=VALUE`. */
interface UntilCondition {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

function parseUntilFlag(until: string | undefined): UntilCondition | null {
  if (until === undefined) return null;
  const at = until.indexOf("=");
  if (at < 0) {
    throw new UsageError(`Invalid --until ${until}: the value is missing`, {
      fix: ["use --until KEY=VALUE; the argument is split at the first ="],
    });
  }
  return { key: keyBytes(until.slice(0, at)), value: toBytes(until.slice(at + 1)) };
}

function openWatch(
  keyValue: KeyValueAccess,
  { key, flags, options }: {
    readonly key: string | undefined;
    readonly flags: WatchFlags;
    readonly options: WatchOptions;
  },
): KeyValueWatch {
  const { prefix, end, from, initial, previous: withPrevious } = flags;
  if (prefix !== undefined && (key ?? end) !== undefined) {
    throw new UsageError("Cannot use --prefix with KEY or --end", {
      fix: [
        "use KEY, KEY with --end, or --prefix P",
        "to run a command for each change, put -- before the command",
      ],
    });
  }
  if (initial && from !== undefined) {
    throw new UsageError("Cannot use both --initial and --from", {
      fix: ["use --initial to start with the current values, or --from REVISION to replay changes"],
    });
  }
  const all = { ...options, initial, withPrevious, ...(from === undefined ? {} : { from }) };
  if (end !== undefined) return keyValue.watchRange(toBytes(key ?? ""), toBytes(end), all);
  if (key === undefined) return keyValue.watchPrefix(toBytes(prefix ?? ""), all);
  return keyValue.watch(keyBytes(key), all);
}

/** True if the key had the `--until` value before the first change that the watch will deliver. */
async function isGoalAlreadyReached(
  context: CommandContext,
  { keyValue, watch, goal }: {
    readonly keyValue: KeyValueAccess;
    readonly watch: KeyValueWatch;
    readonly goal: UntilCondition;
  },
): Promise<boolean> {
  await watch.ready();
  const { found, value, revision } = await keyValue.get(goal.key, readOptions(context));
  return found && isSameBytes(value, goal.value) && revision <= watch.revision;
}

/**
 * `met`: `--count` or `--until` was satisfied. `unwanted`: the handler accepts no more changes.
 * `ended`: a signal or the timeout closed the watch.
 */
type WatchEndReason = "met" | "unwanted" | "ended";

interface ChangeHandling {
  readonly flags: WatchFlags;
  readonly goal: UntilCondition | null;
  readonly handler: ChangeHandler;
  /** False if a single key is watched. */
  readonly isRange: boolean;
}

async function handleChanges(
  watch: KeyValueWatch,
  { flags: { count = Infinity, execMode = "queue", initial }, goal, handler, isRange }:
    ChangeHandling,
): Promise<WatchEndReason> {
  // In these modes, the command reacts to a new state, and not to each key of it.
  const isPerState = execMode !== "queue";
  let taken = 0;
  let isMet = false;
  let isFinished = false;
  /** Call this if the stop condition holds. After a failed run, the watch continues until a success. */
  const mayFinish = async (): Promise<boolean> => {
    if (await handler.hasSucceeded?.() !== false) return true;
    void handler.untilSuccess!().then((hasSucceeded) => {
      isFinished = hasSucceeded;
      watch.close();
    });
    return false;
  };
  const emptyAt = isPerState && initial && isRange ? await watch.revisionIfEmpty() : null;
  if (emptyAt !== null) {
    handler.handleEmptyRange?.(emptyAt);
    taken += 1;
    if (taken >= count && await mayFinish()) return "met";
  }
  for await (const change of watch) {
    taken += 1;
    isMet ||= goal !== null && change.op === "put" && isSameBytes(change.key, goal.key) &&
      isSameBytes(change.value, goal.value);
    if (isPerState && !await watch.isLastOfRevision(change)) continue;
    await handler.handle(change);
    if (handler.isOver) return "unwanted";
    // The revision is 0 during the `--initial` values, which must all be delivered.
    const isLast = (isMet && watch.revision > 0) || taken >= count;
    if (isLast && await mayFinish()) return "met";
  }
  if (handler.isOver) return "unwanted";
  return isFinished ? "met" : "ended";
}

/** Suggests `--prefix`, because `raft watch flags/` would otherwise wait forever. */
async function hintAtPrefix(context: CommandContext, key: string): Promise<void> {
  const asked = {
    key: toBytes(key),
    words: ["watch", flagWithValue("--prefix", key)],
    isAwaited: true,
  };
  (await prefixHint(context, asked)).forEach(context.info);
}

const CHECK_MS = 1_000;
/** The number of consecutive failed connection checks before a warning. */
const CHECKS_MAX = 3;

/** Reports when the watch loses and regains its connection. Returns a function that stops this. */
function reportOutages(context: CommandContext, clock: Clock, watch: KeyValueWatch): () => void {
  let count = 0;
  let hasBegun = false;
  watch.ready().then(() => hasBegun = true, () => {});
  const check = (): void => {
    // A watch that has not started needs no warning, because it fails at the timeout.
    if (hasBegun) report();
    else if (watch.isCutOff) context.reportWaiting("a node to accept the watch");
    timer = clock.setTimer(check, CHECK_MS);
    clock.unref?.(timer);
  };
  const report = (): void => {
    if (count >= CHECKS_MAX && !watch.isCutOff) context.info("reconnected: the watch has resumed");
    count = watch.isCutOff ? count + 1 : 0;
    if (count === CHECKS_MAX) {
      context.warn("no reachable node can serve the watch; it will resume when one is available");
    }
  };
  let timer = clock.setTimer(check, CHECK_MS);
  clock.unref?.(timer);
  return () => clock.clearTimer(timer);
}

/** Closes the watch at `--timeout`. Returns a function that cancels the timer. */
function closeWatchAtTimeout(
  context: CommandContext,
  clock: Clock,
  { watch, handler }: { readonly watch: KeyValueWatch; readonly handler: ChangeHandler },
): () => void {
  const close = (): void => {
    handler.stopRetrying?.();
    watch.close();
  };
  let cancel: (() => void) | null = () => {};
  // Wait until a node accepts the watch, because an earlier timeout must fail the command.
  watch.ready().then(() => {
    if (cancel !== null) cancel = onTimeout(context, clock, close);
  }, () => {});
  return () => {
    cancel?.();
    cancel = null;
  };
}

function explainCompacted(error: unknown): never {
  if (!(error instanceof RevisionCompactedError)) throw error;
  const { keptFrom } = error;
  throw new CommandFailure(`changes before revision ${keptFrom} have been compacted`, {
    exit: ExitCode.notFound,
    fix: [
      `start at the oldest available revision: --from ${keptFrom}`,
      "or start with the current values: --initial",
    ],
    // Keep exit code 3 even with `-- CMD`, so that a script can detect the compaction.
    preservesExitCode: true,
    cause: error,
  });
}

async function createChangeHandler(
  context: CommandContext,
  { command, flags: { previous: withPrevious, execMode: mode = "queue" }, closeWatch }: {
    readonly command: readonly string[] | undefined;
    readonly flags: WatchFlags;
    readonly closeWatch: () => void;
  },
): Promise<ChangeHandler> {
  const { host, isInShell, isJson } = context;
  const { clock } = await context.runtime();
  if (command !== undefined) {
    const onFailure = (exit: number, retryMs: number | null): void => {
      const retry = retryMs === null ? "" : `; retrying in ${formatDuration(retryMs)}`;
      context.warn(`${command[0]} exited with code ${exit}${retry}`);
    };
    const onOver = (exit: number): void => {
      if (!isUnrunnable(exit)) context.warn(`${command[0]} exited with code ${exit}; stopping`);
      closeWatch();
    };
    const variables = inheritedVariables(context);
    return new ChangeRunner({
      host,
      clock,
      command,
      variables,
      mode,
      withPrevious,
      onFailure,
      onOver,
    });
  }
  // If `raft shell` reads its commands from a script, it prints one JSON document per command.
  const isCollected = isInShell && isJson && !host.standardInput.isTerminal;
  if (isCollected) return new ChangeCollector(withPrevious);
  return new ChangePrinter(context, clock, withPrevious);
}

function checkProgram(
  { isInShell }: CommandContext,
  command: readonly string[] | undefined,
  { execMode }: WatchFlags,
): void {
  if (execMode !== undefined && command === undefined) {
    throw new UsageError("Cannot use --exec-mode without a command", {
      fix: ["put the command after --: raft watch KEY --exec-mode latest -- CMD"],
    });
  }
  if (isInShell && command !== undefined) {
    throw new UsageError("Cannot run a program for each change inside the shell", {
      fix: ["run raft watch in another terminal"],
    });
  }
}

function hasStopCondition({ count, until }: WatchFlags): boolean {
  return count !== undefined || until !== undefined;
}

/** Without `--count` or `--until`, the timeout is the normal end of the watch. */
function throwIfConditionUnmet({ globals }: CommandContext, flags: WatchFlags): void {
  if (!hasStopCondition(flags)) return;
  const { count, until } = flags;
  const what = until ?? (count === 1 ? "a change" : `${count} changes`);
  throw new CommandFailure(
    `gave up waiting for ${what} after ${formatDuration(globals.timeoutMs)}`,
    {
      exit: ExitCode.condition,
      fix: ["wait longer with --timeout 60s, or omit --timeout to wait without a limit"],
      isRetryable: true,
    },
  );
}

export const watch = declareCommand({
  name: "watch",
  summary: "Follow changes to keys",
  description: "Prints each change exactly once and in order, even if nodes fail. A line has the " +
    "revision, the operation (put, del or expire), the key and its value.\n\n" +
    "CMD gets the change as one line of JSON on standard input, and in RAFT_WATCH_KEY, " +
    "RAFT_WATCH_VALUE, RAFT_WATCH_OP and RAFT_WATCH_REVISION. A variable is unset if its data is " +
    "binary or too large. With --exec-mode latest or restart, a transaction causes one run for " +
    "its last change, and --initial causes one run for all keys. If a prefix or range has no " +
    "keys, that run has the operation empty, and counts as one change. The mode restart stops " +
    "CMD with SIGTERM.\n\n" +
    "With queue and latest, a failed run is repeated with a backoff of 1s to 30s. With latest, a " +
    "newer change replaces it. --count and --until end the watch only after a successful run. " +
    "Exit codes 126 and 127 end it at once. With restart, any failure does.\n\n" +
    "The exit code is that of the last run. It is 3 if the revision in --from has been " +
    "compacted, and 4 if --timeout expires before --count or --until is reached.",
  examples: {
    "raft watch config/color": "watch one key until Ctrl-C",
    "raft watch --prefix jobs/ --until jobs/7=done": "print changes until job 7 is done",
    "raft watch --from 1042 -o json": "print every change since revision 1042 as JSON",
    "raft watch config --initial -- sh -c 'echo \"$RAFT_WATCH_VALUE\" > app.conf'":
      "write the value to a file, now and after each change",
    "raft watch config --initial --exec-mode restart -- ./server":
      "start ./server now (--initial), and restart it after each change",
  },
  returnsProgramCode: true,
  arguments: settings({
    key: optional(data({
      placeholder: "KEY",
      summary: "The key to watch; all keys by default",
    })),
    command: program({ summary: "The command to run for each change" }),
  }),
  options: watchOptions,
  async run(context, { arguments: { key, command }, options: flags }) {
    const goal = parseUntilFlag(flags.until);
    checkProgram(context, command, flags);
    const { keyValue } = await context.cluster();
    const { clock } = await context.runtime();
    const closeWatch = (): void => watch.close();
    const handler = await createChangeHandler(context, { command, flags, closeWatch });
    const watch = openWatch(keyValue, { key, flags, options: readOptions(context) });
    const isRange = key === undefined || flags.end !== undefined;
    if (!isRange) void hintAtPrefix(context, key);
    let stopExit = 0;
    const stop = (signal: SignalName): void => {
      stopExit = signalExitCode(signal);
      handler.stop?.();
      watch.close();
    };
    const releases = [
      onStopSignals(context, stop, () => handler.kill?.()),
      reportOutages(context, clock, watch),
      closeWatchAtTimeout(context, clock, { watch, handler }),
      ...(command === undefined ? [context.host.onReaderGone(() => watch.close())] : []),
    ];
    try {
      const mayHold = goal !== null && !flags.initial;
      const ending = mayHold && await isGoalAlreadyReached(context, { keyValue, watch, goal })
        ? "met"
        : await handleChanges(watch, { flags, goal, handler, isRange });
      if (ending === "ended") handler.abort?.();
      const result = await handler.end();
      if (stopExit !== 0) return { ...result, exit: stopExit };
      if (ending === "ended") throwIfConditionUnmet(context, flags);
      const isCut = ending === "unwanted" && command === undefined && hasStopCondition(flags);
      return isCut ? { ...result, exit: BROKEN_PIPE_EXIT } : result;
    } catch (error) {
      // Otherwise the program would overlap with the one that the next `raft watch` starts.
      handler.abort?.();
      await handler.end();
      explainCompacted(error);
    } finally {
      watch.close();
      releases.forEach((release) => release());
    }
  },
});
