/**
 * The commands that inspect and reset the jobs of `raft once`.
 *
 * @module
 */
import {
  inspectJob,
  type JobState,
  parseRun,
  RECORD_SUFFIX,
  resetJob,
  startedWallMsOf,
  type StoredRun,
} from "../../../client/recipes/once_record.ts";
import { optional, settings, text } from "../../flags/settings.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import { printable, toBytes } from "../../bytes_text.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { pageOptions } from "../../key_value_requests.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import { holderText } from "./held_lock.ts";

type JobSummary = {
  readonly name: string;
  readonly state: StoredRun["state"] | "interrupted";
  readonly by: string;
  /** ISO 8601, by the system clock of the job's host. Null if it was not recorded. */
  readonly started: string | null;
  readonly attempts: number;
  readonly failures: number;
  /** True until `--within` has passed since the start, on the cluster's clock. */
  readonly isWithin: boolean;
};

const jobArgs = settings({ name: text({ placeholder: "NAME", summary: "The name of the job" }) });

/** Reads a job. The summary is null if the job has no record. */
async function readJobStatus(
  context: CommandContext,
  name: string,
): Promise<{ readonly state: JobState; readonly summary: JobSummary | null }> {
  const { keyValue } = await context.cluster();
  const { state, isInterrupted } = await inspectJob(keyValue, name, pageOptions(context));
  const { last } = state;
  if (last === null) return { state, summary: null };
  const startedWallMs = startedWallMsOf(last);
  const summary: JobSummary = {
    name,
    state: isInterrupted ? "interrupted" : last.state,
    by: holderText(toBytes(last.by ?? "")),
    started: startedWallMs === null ? null : new Date(startedWallMs).toISOString(),
    attempts: last.attempts,
    failures: last.failures,
    isWithin: state.startedRecently,
  };
  return { state, summary };
}

async function jobNames(context: CommandContext, prefix: string): Promise<string[]> {
  const { keyValue } = await context.cluster();
  const options = pageOptions(context);
  const names: string[] = [];
  for await (const { key } of keyValue.items(prefix, { ...options, withValues: false })) {
    const keyText = toText(key);
    if (!keyText?.endsWith(RECORD_SUFFIX)) continue;
    const item = await keyValue.getItem(key, options);
    if (item !== null && parseRun(item) !== null) {
      names.push(keyText.slice(0, -RECORD_SUFFIX.length));
    }
  }
  return names;
}

export const onceLs = declareCommand({
  name: "once ls",
  summary: "List the jobs of raft once, and their last runs",
  description: "The state is running, done, failed, interrupted or abandoned. A result is kept " +
    "for the job's --within period plus 24 hours.\n\n" +
    "The command scans the names of all keys. Give a prefix if the store is large, or if " +
    "access rules allow only some keys.",
  examples: {
    "raft once ls": "list all jobs",
    "raft once ls cron/": "list the jobs whose names start with cron/",
  },
  arguments: settings({
    prefix: optional(
      text({ placeholder: "PREFIX", summary: "List only jobs whose names start with this prefix" }),
    ),
  }),
  async run(context, { arguments: { prefix = "" } }) {
    const jobs: JobSummary[] = [];
    for (const name of await jobNames(context, prefix)) {
      const { summary } = await readJobStatus(context, name);
      if (summary !== null) jobs.push(summary);
    }
    const rows = jobs.map((job) => [printable(toBytes(job.name)), job.state, job.by]);
    return {
      document: { jobs },
      text: rows.map((row) => `${row.join("  ")}\n`).join(""),
      table: { columns: ["job", "state", "by"], rows },
    };
  },
});

export const onceShow = declareCommand({
  name: "once show",
  summary: "Show the last run of a job",
  description:
    "Prints the state of the last run, its host, its start and the number of attempts. " +
    "Exits with code 3 if the job has no record.",
  examples: {
    "raft once show backup": "show whether and where the job ran",
    "raft once show backup --field state": "running, done, failed, interrupted or abandoned",
  },
  arguments: jobArgs,
  async run(context, { arguments: { name } }) {
    const { summary } = await readJobStatus(context, name);
    if (summary === null) {
      throw new CommandFailure(`job "${name}" has no record`, {
        exit: ExitCode.notFound,
        why: ["it has not run, it was reset, or its record has expired"],
        fix: [`list the jobs: ${commandHint(context, ["once ls"])}`],
      });
    }
    const { state, by, started, attempts, failures, isWithin } = summary;
    const lines = [
      `state:    ${state}`,
      `by:       ${by}`,
      `started:  ${started ?? "unknown"}`,
      `attempts: ${attempts}, of which ${failures} failed`,
      `the --within period ${isWithin ? "has not passed yet" : "has passed"}`,
    ];
    return { document: summary, text: `${lines.join("\n")}\n` };
  },
});

export const onceReset = declareCommand({
  name: "once reset",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Let a job run again before --within has passed",
  description: "Deletes the record of the last run, so that the next raft once runs the job. " +
    "Exits with code 4 while the job is running. A job without a record is not an error.",
  examples: { "raft once reset backup": "allow a new run after you have fixed a failure" },
  arguments: jobArgs,
  async run(context, { arguments: { name } }) {
    const { keyValue } = await context.cluster();
    const { state, summary } = await readJobStatus(context, name);
    if (summary === null) {
      return { document: { name, reset: false }, text: `job "${name}" has no record to reset` };
    }
    const word = toBytes(name);
    if (summary.state === "running") {
      const stop = commandHint(context, ["lock break", word, flagWithValue("--confirm", word)]);
      throw new CommandFailure(`job "${name}" is running: it was not reset`, {
        exit: ExitCode.condition,
        why: [`it was started by ${summary.by}`],
        fix: [`wait until it ends, or stop it: ${stop}`],
        isRetryable: true,
      });
    }
    if (!await resetJob(keyValue, name, { state, timeoutMs: context.remainingMs() })) {
      throw new CommandFailure(
        `job "${name}" was not reset, because another client changed its record at the same time`,
        {
          exit: ExitCode.condition,
          fix: [`check its state: ${commandHint(context, ["once show", word])}`],
          isRetryable: true,
        },
      );
    }
    return {
      document: { name, reset: true },
      text: `job "${name}" was reset: the next raft once runs it`,
    };
  },
});
