/**
 * `raft once`: several hosts start the same scheduled job, and only one of them runs it.
 *
 * @module
 */
import {
  type OnceOutcome,
  type OnceRun,
  RESTARTS_MAX,
  runOnce,
  WITHIN_MS_MAX,
} from "../../../client/recipes/once.ts";
import { duration, integer, optional, program, settings, text } from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { AbortedError } from "../../../base/errors.ts";
import type { SignalName } from "../../../base/runtime/process.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import { shellWord, toBytes } from "../../bytes_text.ts";
import { EXIT_SIGNALS } from "../../child/child.ts";
import { runWithLease } from "../../child/run_with_lease.ts";
import { StandbySupervisor } from "../../child/standby_supervisor.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { commandHint } from "../../line/suggested_command.ts";
import {
  describeHost,
  explainNoLeader,
  holderText,
  lockVariables,
  ttlSetting,
  waitSetting,
} from "./held_lock.ts";
import { signalExitCode } from "../../terminal.ts";

/** The exit codes for SIGHUP, SIGINT, SIGKILL and SIGTERM. */
const KILLED = [129, 130, 137, 143];

/** Time allowed after a signal to leave the lock's queue, or to record the end of the run. */
const STOP_MS = 3_000;

class JobFailure extends Error {
  override readonly name = "JobFailure";
  readonly exit: number;

  constructor(exit: number) {
    super(`The command exited with code ${exit}`);
    this.exit = exit;
  }
}

interface RunRequest {
  readonly name: string;
  readonly command: readonly string[];
  readonly withinMs: number;
  readonly ttlMs: number;
  readonly retries: number;
  readonly waitMs: number | undefined;
}

function jobExitResult(exit: number): CommandResult {
  return { document: { state: "ran", exit }, exit, isPrinted: true };
}

function jobOutcomeResult(
  context: CommandContext,
  name: string,
  outcome: OnceOutcome<void>,
): CommandResult {
  if (outcome.state === "ran") {
    const unknown =
      `warning: the cluster did not confirm that job "${name}" is done, so the job may run again`;
    if (!outcome.isKnown) context.warn(unknown);
    return jobExitResult(ExitCode.ok);
  }
  const { state } = outcome;
  const by = holderText(toBytes(outcome.by));
  const reset = commandHint(context, ["once reset", toBytes(name)]);
  if (state === "abandoned") {
    throw new CommandFailure(
      `job "${name}" was interrupted ${RESTARTS_MAX + 1} times and will not be retried`,
      {
        exit: ExitCode.lost,
        applied: "unknown",
        why: [`last run by ${by}`, "the job may have run partly or completely"],
        fix: [`find out what interrupts the job; to allow another run: ${reset}`],
      },
    );
  }
  if (state === "overdue") {
    throw new CommandFailure(`job "${name}" seems to be due, but was not run`, {
      exit: ExitCode.notAcquired,
      why: [
        `last run by ${by}`,
        "the --within period has passed on the hosts' clocks, but not on the cluster's clock",
        "either the cluster's clock stopped during an outage, or the clock of a host is wrong",
      ],
      fix: [`if the job is due, allow another run, and repeat this command: ${reset}`],
    });
  }
  // The exit code is 0, so --quiet must not hide that the work may be missing.
  const report = state === "failed" ? context.warn : context.info;
  report(
    `skipped: job "${name}" ${state === "done" ? "was already done" : "already failed"} in ${by}`,
  );
  report(`to run it again, first use: ${reset}`);
  return { document: { name, state, by, isOverdue: false }, isPrinted: !context.isJson };
}

async function runJob(context: CommandContext, request: RunRequest): Promise<CommandResult> {
  const { host } = context;
  const { name, command, withinMs, ttlMs, retries, waitMs } = request;
  const runtime = await context.dialingRuntime();
  const { keyValue } = await context.cluster();
  const standby = new StandbySupervisor(host);
  const stop = new AbortController();
  const timer = waitMs === undefined ? null : runtime.clock.setTimer(() => stop.abort(), waitMs);
  const timers: TimerHandle[] = timer === null ? [] : [timer];
  let stoppedBy: SignalName | null = null;
  let isRunning = false;
  // Force an exit after a signal, because cleanup could block if the cluster is unreachable.
  const endIfStopped = (withinMs: number): void => {
    if (stoppedBy === null) return;
    const exit = signalExitCode(stoppedBy);
    timers.push(runtime.clock.setTimer(() => host.exitNow(exit), withinMs));
  };
  const releases = EXIT_SIGNALS.map((signal) =>
    host.onSignal(signal, () => {
      const waitMs = stoppedBy === null ? STOP_MS : 0;
      stoppedBy ??= signal;
      if (!isRunning) endIfStopped(waitMs);
      stop.abort();
    })
  );
  const job = async ({ lock, attempt }: OnceRun): Promise<void> => {
    if (timer !== null) runtime.clock.clearTimer(timer);
    if (stoppedBy !== null) throw new JobFailure(signalExitCode(stoppedBy));
    if (attempt > 1) {
      context.info(
        `starting attempt ${attempt} of job "${name}": earlier attempts failed or were interrupted`,
      );
    }
    const environment = { ...lockVariables(lock, "RAFT_LOCK"), RAFT_ONCE_ATTEMPT: String(attempt) };
    const held = { resourceLabel: `lock "${name}"`, lease: lock.lease };
    isRunning = true;
    const { exit = 0 } = await runWithLease(context, held, { command, environment, standby })
      .catch((error) => {
        stop.abort();
        throw error;
      }).finally(() => {
        isRunning = false;
        endIfStopped(STOP_MS);
      });
    // A killed job counts as interrupted, not as failed, so the next host restarts it.
    if (KILLED.includes(exit)) stop.abort();
    // A job that exits with code 0 after a stop signal may not have finished its work.
    if (stoppedBy !== null) throw new JobFailure(exit || signalExitCode(stoppedBy));
    if (exit !== 0) throw new JobFailure(exit);
  };
  try {
    const timeoutMs = waitMs ?? context.remainingMs();
    const own = { value: describeHost(host), runtime, signal: stop.signal, timeoutMs };
    const options = { withinMs, ttlMs, retries, ...own };
    return jobOutcomeResult(context, name, await runOnce(keyValue, name, options, job));
  } catch (error) {
    if (error instanceof JobFailure) return jobExitResult(error.exit);
    if (!(error instanceof AbortedError)) {
      if (waitMs === undefined) explainNoLeader(error);
      throw error;
    }
    if (stoppedBy !== null) return jobExitResult(signalExitCode(stoppedBy));
    throw new CommandFailure(`job "${name}" did not finish within ${formatDuration(waitMs!)}`, {
      exit: ExitCode.notAcquired,
      fix: [`see where it runs: ${commandHint(context, ["lock show", toBytes(name)])}`],
      isRetryable: true,
    });
  } finally {
    standby.discard();
    timers.forEach((one) => runtime.clock.clearTimer(one));
    releases.forEach((release) => release());
  }
}

export const once = declareCommand({
  name: "once",
  isWrite: true,
  returnsProgramCode: true,
  canRunInShell: false,
  summary: "Run a scheduled job on only one of several machines",
  description: "The first machine runs CMD and exits with its exit code. A machine that calls " +
    "raft once less than --within after that start waits for the run to finish, and exits with " +
    "code 0. A later call starts a new run, after the previous one has finished. Set --within " +
    "longer than the spread of start times between machines, and well below the interval between " +
    "runs. If --within has passed only on the hosts' clocks, as after an outage, the job does " +
    "not run, and the exit code is 124.\n\n" +
    "A run is interrupted if its machine fails, this command is stopped, or CMD is ended by " +
    "SIGHUP, SIGINT, SIGTERM or SIGKILL. The next waiting machine then restarts the job. " +
    "RAFT_ONCE_ATTEMPT is greater than 1 in a repeated run. After two restarts, the remaining " +
    "machines exit with code 123. If a run is skipped because the last one failed, a message is " +
    "printed even with --quiet.\n\n" +
    "CMD holds the lock NAME, as with raft lock. A job may be named ls, show or reset, because a " +
    "command line with -- always runs a job. Access rules must allow all keys that begin with " +
    "NAME.",
  examples: {
    "raft once backup --within 1h -q -- ./backup.sh":
      "run on one machine; calls in the next hour skip the job, without a message (-q)",
    "raft once report --within 1m --retries 1 -- ./report.sh":
      "run on one machine, and retry once if it fails; calls in the next minute skip it",
  },
  arguments: settings({
    name: text({ placeholder: "NAME", summary: "The name of the job" }),
    command: program({ summary: "The command to run" }),
  }),
  options: settings({
    within: optional(duration({
      summary: "Do not run the job again for this long after a run starts (required)",
      min: 1,
      max: WITHIN_MS_MAX,
    })),
    retries: optional(integer({
      placeholder: "N",
      summary: "Retry a failed job at most this many times",
      min: 0,
    })),
    ttl: ttlSetting("How soon another machine restarts the job if this one fails"),
    wait: waitSetting(),
  }),
  run(context, { arguments: { name, command }, options: { within, ttl, retries = 0, wait } }) {
    const example = `raft once ${shellWord(toBytes(name))} --within 1h -- ./job.sh`;
    if (command === undefined || within === undefined) {
      const missing = command === undefined ? "a command after --" : "--within DUR";
      throw new UsageError(`raft once needs ${missing}`, {
        why: ["after a run starts, other machines skip the command for the --within period"],
        fix: [`for a nightly job: ${example}`],
      });
    }
    if (wait === 0) {
      throw new UsageError('--wait: Cannot use "0" as a duration: expected at least 1ms');
    }
    return runJob(context, { name, command, withinMs: within, ttlMs: ttl, retries, waitMs: wait });
  },
});
