/**
 * The commands that read stored backups: `raft backup restore` and `raft backup verify`.
 *
 * @module
 */
import { checkChunks, checkStart, openArchives } from "../../../server/backup/archive/archive.ts";
import { notReplacedAdvice } from "../../../server/backup/destination/backup_advice.ts";
import type { Backup } from "../../../server/backup/destination/backup_names.ts";
import { chooseBackup, selectBackups } from "../../../server/backup/restore/choose_backup.ts";
import { MISSING_KEYS_NOTE } from "../../../server/backup/encryption/key_advice.ts";
import { restoreManually } from "../../../server/backup/restore/manual_restore.ts";
import {
  type BackupProblem,
  keyIdOfBackup,
  verifyStoredBackup,
} from "../../../server/backup/restore/verify_stored_backup.ts";
import { integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { storeSettings } from "../../flags/store_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import { NotFoundError } from "../../../base/errors.ts";
import { type CommandResult, declareCommand } from "../../command.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { aboveSetting, restoredResult } from "../snapshot/restored_result.ts";
import { atSetting } from "./at_setting.ts";
import { parseAt } from "./parse_at.ts";
import { destArgument, explainOutage } from "./backup_arguments.ts";
import { refuseKeyInside } from "./key_file.ts";
import { openDestination } from "./open_destination.ts";

export const backupRestore = declareCommand({
  name: "backup restore",
  isConfirmationOnly: true,
  summary: "Create a new single-node cluster from a stored backup",
  description: "Verifies a backup, and creates a data directory with its state and the archived " +
    "changes. The directory must be empty or not exist. If the command is interrupted, run it " +
    "again.\n\n" +
    "The new cluster keeps the old name, and gets a new cluster id. If the destination has " +
    "backups of several names, choose one with --cluster. The command only reads the " +
    "destination.\n\n" +
    "Stop all nodes of the old cluster first. Start the restored node before the others, which " +
    "then join it with empty directories.",
  examples: {
    "raft backup restore /mnt/backups --data new/1 --id 1":
      "restore the latest backup and all archived changes",
    "raft backup restore /mnt/backups --at 10m --data new/1 --id 1": "go back ten minutes",
    "raft backup restore /mnt/backups --file NAME --data new/1 --id 1":
      "restore an older backup; raft backup ls shows the names",
  },
  canRunInShell: false,
  arguments: destArgument,
  options: settings({
    file: optional(text({
      placeholder: "NAME",
      summary: "The backup to restore",
      defaultNote: "the latest",
    })),
    at: atSetting,
    data: text({ placeholder: "DIR", summary: "The data directory to create" }),
    id: integer({ placeholder: "N", summary: "The id of the node", min: 1 }),
    above: aboveSetting,
    ...storeSettings,
  }),
  async run(context, { arguments: { destination: pathOrUrl }, options: values }) {
    const { file, at, data, id, above = 0 } = values;
    const { signal, globals: { cluster } } = context;
    const runtime = await context.runtime();
    const target = at === undefined ? undefined : parseAt(at, runtime);
    const warnings: string[] = [];
    await refuseKeyInside(context.host.files, values.backupKey, { path: data, role: "data" });
    const destination = await openDestination(context, { pathOrUrl, values });
    const chosen = await chooseBackup(destination, { runtime, signal, clusterName: cluster, file })
      .catch(explainOutage);
    const restored = await withProgress(
      context,
      "restoring",
      (progress) =>
        restoreManually({ runtime, destination, signal, dataPath: data }, {
          backup: chosen,
          isNamed: file !== undefined,
          target,
          warn: (message) => warnings.push(message),
          nodeId: id,
          above,
          // The restore counts each byte twice, but the user expects the size of the data.
          onProgress: (bytes, totalBytes) => progress(bytes / 2, totalBytes / 2),
        }),
    ).catch(explainOutage);
    const { backup, index, oldAddresses, rivalIds } = restored;
    if (rivalIds.length > 0) warnings.push(notReplacedAdvice(destination.name, rivalIds));
    for (const message of warnings) context.warn(`warning: ${message}`);
    const { clusterName } = backup;
    const result = await restoredResult(context, { ...restored, id, data, clusterName });
    const time = new Date(backup.timeMs).toISOString();
    const reached = new Date(restored.reachedMs).toISOString();
    const known = oldAddresses.length === 0 ? "" : ` (last known: ${oldAddresses.join(", ")})`;
    return {
      document: { ...result.document, place: destination.name, file: backup.file, time, reached },
      text: [
        `restored the backup of ${time}: ${destination.name}/${backup.file}`,
        ...index > backup.index ? [`restored the archive up to index ${index} at ${reached}`] : [],
        ...result.text,
      ],
      warnings: [
        `before you start this node, stop all nodes of the old cluster${known} and move their ` +
        "data directories away; otherwise two clusters accept writes",
      ],
      notes: [
        `add ${values.backupKey === undefined ? "" : "--backup-key and "}your other settings to ` +
        "these commands; without --backup, the nodes take no backups",
        ...result.notes,
      ],
    };
  },
});

/** `problem` is null if the backup or archive chunk is intact. */
interface Checked {
  readonly backup: Pick<Backup, "file">;
  /** Null for a plain backup. A chunk omits it. */
  readonly keyId?: string | null;
  readonly problem: BackupProblem | { kind: "bad_chunk"; message: string } | null;
}

interface CheckedChunks {
  count: number;
  readonly failed: Checked[];
}

function verifiedResult(
  destination: string,
  checked: Checked[],
  chunks: CheckedChunks,
): CommandResult {
  const listed = [...checked, ...chunks.failed];
  const problems = listed.flatMap(({ backup: { file }, problem }) =>
    problem === null ? [] : [{ file, ...problem }]
  );
  const ok = problems.length === 0;
  const backups = checked.map(({ backup: { file }, keyId = null, problem }) => (
    { file, ok: !problem, keyId }
  ));
  const lines = listed.map(({ backup: { file }, keyId, problem }) => {
    const key = keyId ? `  key ${keyId}` : "";
    if (problem === null) return `ok      ${file}${key || "  plain"}`;
    const kind = problem.kind === "missing_key" ? "missing_key: " : "";
    return `FAILED  ${file}${key}: ${kind}${problem.message}`;
  });
  const andChunks = chunks.count === 0 ? "" : ` and ${counted(chunks.count, "archive chunk")}`;
  const total = `checked ${counted(checked.length, "backup")}${andChunks} at ${destination}: ` +
    (ok ? "no problems" : `${problems.length} failed`);
  return {
    document: { ok, place: destination, backups, problems },
    text: [...lines, total].join("\n"),
    notes: problems.some(({ kind }) => kind === "missing_key") ? [MISSING_KEYS_NOTE] : [],
    exit: ok ? ExitCode.ok : ExitCode.badData,
  };
}

export const backupVerify = declareCommand({
  name: "backup verify",
  isConfirmationOnly: true,
  summary: "Check every byte of the backups in a directory or S3",
  description: "Checks each backup against its checksums, its name and its .verified file, and " +
    "prints the id of its key. Without --file, it also checks the archived changes. The command " +
    "needs no running cluster.\n\n" +
    "It exits with code 9 if a file is damaged, unreadable or missing, or if its key is missing. " +
    "It exits with code 3 if there is no backup.",
  examples: {
    "raft backup verify /mnt/backups": "check all backups",
    "raft backup verify /mnt/backups --cluster shop --latest":
      "check the backup that a restore would use",
  },
  arguments: destArgument,
  options: settings({
    file: optional(text({ placeholder: "NAME", summary: "Check only this backup" })),
    latest: toggle({ summary: "Check only the latest backup" }),
    ...storeSettings,
  }),
  async run(context, { arguments: { destination: pathOrUrl }, options: values }) {
    const { file, latest } = values;
    if (latest && file !== undefined) throw new UsageError("Cannot use --latest with --file");
    const { signal, globals: { cluster } } = context;
    const runtime = await context.runtime();
    const destination = await openDestination(context, { pathOrUrl, values });
    const selection = { runtime, signal, clusterName: cluster, file };
    const checked: Checked[] = [];
    const chunks: CheckedChunks = { count: 0, failed: [] };
    await withProgress(context, "verifying", async (progress) => {
      const backups = latest
        ? [await chooseBackup(destination, selection)]
        : await selectBackups(destination, selection);
      const io = destination.open(signal);
      const totalBytes = backups.reduce((sum, { bytes }) => sum + bytes, 0);
      let doneBytes = 0;
      for (const backup of backups) {
        const onProgress = (bytes: number): void => progress(doneBytes + bytes, totalBytes);
        const verdict = await verifyStoredBackup(io, backup, runtime.clock, onProgress);
        progress(doneBytes += backup.bytes, totalBytes);
        if (verdict === "removed") {
          context.warn(`warning: ${backup.file} was not verified: it was deleted during the check`);
          continue;
        }
        const keyId = await keyIdOfBackup(io, backup);
        checked.push({ backup, keyId, problem: verdict === "intact" ? null : verdict });
      }
      const starts = file === undefined ? backups : [];
      const archives = await openArchives(io, starts);
      const archiveBytes = archives.flatMap((one) => one.chunks)
        .reduce((sum, { bytes }) => sum + bytes, 0);
      doneBytes = 0;
      for (const archive of archives) {
        for (const backup of archive.backups) await checkStart(archive, backup);
        for await (const { chunk: backup, problem: message, lacksKey } of checkChunks(archive)) {
          chunks.count += 1;
          progress(doneBytes += backup.bytes, archiveBytes, "verifying changes");
          const kind = lacksKey ? "missing_key" : "bad_chunk";
          if (message) chunks.failed.push({ backup, problem: { kind, message } });
        }
      }
    }).catch(explainOutage);
    if (checked.length > 0) return verifiedResult(destination.name, checked, chunks);
    throw new NotFoundError(
      `The selected backups were deleted from ${destination.name} during the check`,
      { fix: ["retention may have replaced them with newer backups: run the command again"] },
    );
  },
});
