/**
 * `raft rehearse NEW.ts`: a new release of a state machine, tried with what a cluster has done.
 *
 * @module
 */
import { duration, optional, repeated, settings, text } from "../../../config/settings.ts";
import { formatDuration } from "../../../config/units.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { HEARTBEAT_MS_DEFAULT } from "../../../limits.ts";
import { type RehearsalOptions, rehearse } from "../../../rehearsal/rehearse.ts";
import { toBytes } from "../../bytes_text.ts";
import { declareCommand } from "../../command.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../output/json.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { requireDirectory } from "../log/data_directory.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";
import { machineMaker } from "../start/user_machine.ts";
import { oldFile } from "./old_file.ts";
import { reportText } from "./report_text.ts";

const KEEP_MORE = "A node keeps more with raft start --rehearsal-bytes SIZE";

/** What machines print would come many times, and between the lines of the result. */
async function withoutConsole<Result>(work: () => Promise<Result>): Promise<Result> {
  const { log, info, debug, warn, error } = console;
  const mute = (): void => {};
  Object.assign(console, { log: mute, info: mute, debug: mute, warn: mute, error: mute });
  return await work().finally(() => Object.assign(console, { log, info, debug, warn, error }));
}

/** `raft rehearse NEW.ts` */
export const rehearseCommand = declareCommand({
  name: "rehearse",
  summary: "Try a new release of a state machine with what a cluster has done",
  description: "Sends the snapshot and the commands of a running cluster, or of a data " +
    "directory, through the code in force and the new one, here. Acting as the version in " +
    "force, the new code must give the same answers and have the same state. Where it has a " +
    "later version it is raised to that as well, and other answers are only counted. It must " +
    "never throw, depend on the clock or on chance, lose anything in a snapshot, or take as " +
    "long as a heartbeat; and each of the two must read the snapshots of the other.\n\n" +
    "Exit code 4 where there is a fault. Nothing is changed anywhere, unless the machines do " +
    "that themselves; what they print is left out.\n\nA node has its last snapshot and what " +
    "came since; with raft start --rehearsal-bytes it keeps more. A backup holds no commands. A " +
    "cluster hands them to whoever may save a backup.",
  examples: {
    "raft rehearse next.ts --old released.ts": "with the cluster at --endpoints",
    "raft rehearse next.ts --data data/1": "against the file that this node was started with",
    "raft rehearse next.ts --old released.ts --backup b.snapshot --query total":
      "snapshots alone, and one query",
  },
  isForShell: false,
  arguments: settings({
    file: text({ placeholder: "NEW", summary: "The new code, as for raft start --state-machine" }),
  }),
  options: settings({
    old: optional(text({
      placeholder: "FILE",
      summary: "The code in force",
      defaultNote: "with --data the file that the node was started with",
    })),
    data: optional(text({
      placeholder: "DIR",
      summary: "Read the data directory of a node, which may be running",
    })),
    backup: optional(text({ placeholder: "FILE", summary: "Read a file of raft snapshot save" })),
    query: repeated({ placeholder: "BYTES", summary: "Compare the answers to this query too" }),
    heartbeatMs: duration({
      flag: "heartbeat",
      summary: "That of the cluster: a command must take less",
      min: 1,
      defaultText: formatDuration(HEARTBEAT_MS_DEFAULT),
    }),
  }),
  async run(context, { arguments: { file }, options: { old, data, backup, query, heartbeatMs } }) {
    if (data !== undefined && backup !== undefined) {
      throw new UsageError("Cannot use --data and --backup together", { fix: ["leave out one"] });
    }
    const runtime = await context.runtime();
    if (data !== undefined) await requireDirectory(runtime, data);
    const { path: oldPath, notes } = await withoutConsole(() =>
      oldFile(context, { file, old, data })
    );
    const run = (source: Partial<RehearsalOptions>) =>
      withProgress(context, "entries of all runs", (onProgress) =>
        rehearse({
          createMachine: machineMaker(context, file),
          createOldMachine: oldPath === null ? undefined : machineMaker(context, oldPath),
          queries: (query ?? []).map(toBytes),
          ...{ heartbeatMs, onProgress, runtime, isAlone: true, ...source },
        }), String);
    const cluster = { ...context.reach, timeoutMs: context.remainingMs() };
    const found = await withoutConsole(() =>
      backup === undefined
        ? run(data === undefined ? { cluster } : { dataPath: data })
        : readSnapshotFile(context, backup, (backupPath) => run({ backupPath }))
    );
    const more = found.commands === 0 && backup === undefined ? [KEEP_MORE] : [];
    // What comes through a pipe was read from a copy.
    const origin = backup === undefined ? found.origin : `the backup ${backup}`;
    const report = { ...found, origin, notes: [...found.notes, ...notes, ...more] };
    return {
      document: { ...report as unknown as JsonObject, file, oldFile: oldPath },
      text: reportText(report, { file, oldPath, style: context.style }),
      exit: report.ok ? ExitCode.ok : ExitCode.condition,
    };
  },
});
