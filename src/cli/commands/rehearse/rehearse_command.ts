/**
 * `raft rehearse`: tests a new release of a state machine by replaying the real commands of a
 * cluster.
 *
 * @module
 */
import { duration, optional, repeated, settings, text } from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { HEARTBEAT_MS_DEFAULT } from "../../../base/limits.ts";
import { ignoredAliasWarnings } from "../../host/modules/path_aliases.ts";
import type { RehearsalOptions } from "../../../tools/rehearsal/rehearse.ts";
import { toBytes } from "../../bytes_text.ts";
import { declareCommand } from "../../command.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { requireDirectory } from "../log/data_directory.ts";
import { readSnapshotFile } from "../snapshot/snapshot_contents.ts";
import { machineFactory } from "../start/user_machine.ts";
import { findOldCode } from "./old_file.ts";
import { rehearseUntilSignal } from "./rehearse_until_signal.ts";
import { reportText } from "./report_text.ts";

const KEEP_MORE = "To retain more commands for rehearsals, start the nodes with raft start " +
  "--rehearsal-bytes SIZE";

/** Mutes the console, because a state machine's output would be mixed into the report. */
async function withoutConsole<Result>(work: () => Promise<Result>): Promise<Result> {
  const { log, info, debug, warn, error } = console;
  const mute = (): void => {};
  Object.assign(console, { log: mute, info: mute, debug: mute, warn: mute, error: mute });
  return await work().finally(() => Object.assign(console, { log, info, debug, warn, error }));
}

export const rehearseCommand = declareCommand({
  name: "rehearse",
  summary: "Test new state machine code against a cluster's real commands",
  description: "Replays a snapshot and the commands after it locally, through the old and the " +
    "new code. At the active version, both must return the same results and reach the same " +
    "state. A later version of the new code is tested too, but its changed results are only " +
    "counted.\n\n" +
    "The new code must not throw, depend on the clock or on random numbers, lose state in a " +
    "snapshot, or take a heartbeat interval or longer for one entry. The old and new code must " +
    "be able to read each other's snapshots. Exits with code 4 if a check fails.\n\n" +
    "The command changes nothing, unless your state machine has side effects, and suppresses " +
    "that code's console output. Reading from a cluster requires the permission to save a " +
    "backup. To replay more commands, use raft start --rehearsal-bytes.",
  examples: {
    "raft rehearse next.ts --old released.ts":
      "compare next.ts with released.ts on the running cluster's commands",
    "raft rehearse next.ts --data data/1":
      "use the commands in data/1, and compare with the code that its node ran",
    "raft rehearse next.ts --old released.ts --backup b.snapshot --query total":
      "use a backup: check only snapshots and the result of the query total",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({
      placeholder: "NEW",
      summary: "The new code, in the same form as for raft start " +
        "--state-machine",
    }),
  }),
  options: settings({
    old: optional(text({
      placeholder: "FILE",
      summary: "The old code, which the nodes currently run",
      defaultNote: "with --data, the file that the node was started with",
    })),
    data: optional(text({
      placeholder: "DIR",
      summary: "Read the data directory of a node, which may be running",
    })),
    backup: optional(text({
      placeholder: "FILE",
      summary: "Read a backup written by raft " +
        "snapshot save",
    })),
    query: repeated({ placeholder: "BYTES", summary: "Also compare the results of this query" }),
    heartbeatMs: duration({
      flag: "heartbeat",
      summary: "The cluster's heartbeat interval; each command must take less time",
      min: 1,
      defaultText: formatDuration(HEARTBEAT_MS_DEFAULT),
    }),
  }),
  async run(context, { arguments: { file }, options: { old, data, backup, query, heartbeatMs } }) {
    if (data !== undefined && backup !== undefined) {
      throw new UsageError("Cannot use --data and --backup together", {
        fix: ["remove one of the two flags"],
      });
    }
    const runtime = await context.runtime();
    if (data !== undefined) await requireDirectory(runtime, data);
    const { path: oldPath, notes } = await withoutConsole(() =>
      findOldCode(context, { file, old, data })
    );
    const run = (source: Partial<RehearsalOptions>) =>
      withProgress(context, "entries replayed", (onProgress) =>
        rehearseUntilSignal(context, {
          createMachine: machineFactory(context, file),
          createOldMachine: oldPath === null ? undefined : machineFactory(context, oldPath),
          queries: (query ?? []).map(toBytes),
          heartbeatMs,
          onProgress,
          runtime,
          isAlone: true,
          ...source,
        }), String);
    const cluster = { ...context.connection, timeoutMs: context.remainingMs() };
    const found = await withoutConsole(() =>
      backup === undefined
        ? run(data === undefined ? { cluster } : { dataPath: data })
        : readSnapshotFile(context, backup, (backupPath) => run({ backupPath }))
    );
    for (const warning of ignoredAliasWarnings()) context.warn(`warning: ${warning}`);
    const more = found.commands === 0 && backup === undefined ? [KEEP_MORE] : [];
    // For a piped backup, `found.origin` would name the temporary copy.
    const origin = backup === undefined ? found.origin : `the backup ${backup}`;
    const report = { ...found, origin, notes: [...found.notes, ...notes, ...more] };
    return {
      document: { ...report as unknown as JsonObject, file, oldFile: oldPath },
      text: reportText(report, { file, oldPath, style: context.style }),
      exit: report.ok ? ExitCode.ok : ExitCode.condition,
    };
  },
});
