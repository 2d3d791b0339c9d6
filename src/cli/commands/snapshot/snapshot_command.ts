/**
 * `raft snapshot save`, `restore`, `inspect` and `verify`. `save` downloads a snapshot from a
 * running cluster. The other commands work offline on a snapshot file.
 *
 * @module
 */
import { baseName } from "../../../base/runtime/file_path.ts";
import { describeKind } from "../../../base/advice/state_machine_advice.ts";
import { parseBackupName } from "../../../server/backup/destination/backup_names.ts";
import type {
  SnapshotDownload,
  SnapshotSource,
} from "../../../client/administration/snapshot_download.ts";
import { integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { CLUSTER_DEFAULT } from "../../flags/start_settings.ts";
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import { BadDataError } from "../../../base/errors.ts";
import { Sha256 } from "../../../base/crypto/sha256.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { restoreDirectory } from "../../../server/repair/restore_directory.ts";
import { readBackupInfo, verifyBackup } from "../../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault } from "../../../core/storage/snapshots/snapshot_format.ts";
import { NewerFormatError } from "../../../core/storage/storage_errors.ts";
import { type Configuration, MachineKind, machineVersionOf } from "../../../base/types.ts";
import { issuedRevisions } from "../../../server/backup/restore/issued_revisions.ts";
import { verifySnapshot } from "../../../server/backup/verified_state.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import {
  configurationText,
  machineVersionRows,
  machineVersionText,
} from "../log/command_decoding.ts";
import {
  readSnapshotContents,
  type SnapshotContents,
} from "../../../server/backup/restore/read_contents.ts";
import { openDownload } from "./open_download.ts";
import { aboveSetting, restoredResult } from "./restored_result.ts";
import { readSnapshotFile, snapshotFields } from "./snapshot_contents.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { openTarget, type SaveTarget } from "../../output/save_target.ts";
import { labeledLines } from "../../format/style.ts";
import { interruptible } from "../../terminal.ts";
import { BASE_TEXT } from "../../../core/storage/directory/witness_files.ts";

interface SavedSnapshot {
  /** The SHA-256 of the saved file. */
  readonly checksum: string;
  readonly configuration: Configuration;
}

async function writeDownloadToTarget(
  context: CommandContext,
  { download, target }: { readonly download: SnapshotDownload; readonly target: SaveTarget },
): Promise<SavedSnapshot> {
  const { address, totalBytes } = download.source;
  const sum = new Sha256();
  let done = 0;
  let configuration: Configuration | undefined;
  await withProgress(context, `saving the snapshot of ${address}`, async (progress) => {
    for await (const { bytes, meta } of verifySnapshot(download.chunks(), address)) {
      configuration = meta?.configuration;
      sum.update(bytes);
      await target.write(bytes);
      done += bytes.length;
      progress(done, totalBytes);
    }
  });
  await target.finish();
  return { checksum: sum.digest(), configuration: configuration! };
}

/** Downloads a snapshot. An interrupt at any point leaves no partial file. */
async function downloadSnapshot(
  context: CommandContext,
  target: SaveTarget,
): Promise<SavedSnapshot & { readonly source: SnapshotSource }> {
  let download: SnapshotDownload | null = null;
  let interrupt!: (error: Error) => void;
  const interrupted = new Promise<never>((_, reject) => interrupt = reject);
  interrupted.catch(() => {});
  const work = async () => {
    try {
      download = await Promise.race([openDownload(context), interrupted]);
      const { source } = download;
      return { source, ...await writeDownloadToTarget(context, { download, target }) };
    } finally {
      download?.close();
      await target.discard();
    }
  };
  return await interruptible(context, work, () => {
    interrupt(new Error("Interrupted"));
    download?.close();
  });
}

export const snapshotSave = declareCommand({
  name: "snapshot save",
  isConfirmationOnly: true,
  summary: "Save a backup of the cluster to a file",
  description: "The file contains every write that was acknowledged before the command started, " +
    "including leases, sessions and the deduplication cache. With --consistency stale, any node " +
    "can send the writes that it knows to be committed.\n\n" +
    "Every byte is verified, and the file appears only when it is complete. If FILE is a " +
    "directory, the command creates a file with a timestamped name in it. --timeout limits only " +
    "the time to find a node.",
  examples: {
    "raft snapshot save backup.snapshot": "save a snapshot from the leader",
    "raft snapshot save /var/backups/ -q":
      "write a new timestamped file in the directory, with no output (-q)",
    "raft snapshot save - | zstd > backup.zst": "compress it through a pipe",
    "raft snapshot save b.snapshot --consistency stale":
      "let any node send the snapshot, to avoid load on the leader",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "The file to write; - is standard output" }),
  }),
  options: settings({
    overwrite: toggle({ summary: "Replace the file if it exists" }),
  }),
  async run(context, { arguments: { file: named }, options: { overwrite } }) {
    const { file, target } = await openTarget(context, { dataKind: "snapshot", named, overwrite });
    const { source, checksum, configuration } = await downloadSnapshot(context, target);
    const { nodeId, index, term, totalBytes: bytes, clusterId } = source;
    const machineVersion = machineVersionOf(configuration);
    const { uncommittedEntries } = source;
    const saved = { file, index, term, bytes, clusterId, checksum, nodeId, machineVersion };
    const document = { ...saved, ...(uncommittedEntries !== undefined && { uncommittedEntries }) };
    const line = `saved ${formatSize(bytes)} up to index ${index}, term ${term}, from node ` +
      `${nodeId}, cluster ${clusterId}${machineVersionText(configuration)}`;
    if (file !== "-") {
      return {
        document,
        text: [file === named ? line : `${line}, to ${file}`, `sha256 ${checksum}`],
      };
    }
    context.info(line);
    context.info(`sha256 ${checksum}`);
    return { document, isPrinted: true };
  },
});

export const snapshotRestore = declareCommand({
  name: "snapshot restore",
  isConfirmationOnly: true,
  summary: "Create a new single-node cluster from a snapshot file",
  description: "Verifies FILE, and creates a data directory with its state. DIR must be empty or " +
    "not exist. If the restore is interrupted, run the same command again.\n\n" +
    "The new cluster has a new cluster id, and the default name unless you pass --cluster. Start " +
    "its node with an address that other nodes can reach, and then let them --join.\n\n" +
    "The restore raises the revision by 10^12. If you have restored another cluster from this " +
    "snapshot before, pass one of its last revisions with --above.",
  examples: {
    "raft snapshot restore backup.snapshot --data new/1 --id 1": "create the data directory",
    "raft start --id 1 --data new/1 --listen 10.0.0.1:7238": "start the restored node",
    "raft start --id 2 --listen 10.0.0.2:7238 --join 10.0.0.1:7238": "add a second node",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "A file written by raft snapshot save" }),
  }),
  options: settings({
    data: text({ placeholder: "DIR", summary: "The data directory to create" }),
    id: integer({ placeholder: "N", summary: "The id of the node", min: 1 }),
    cluster: optional(text({ placeholder: "NAME", summary: "A name for the new cluster" })),
    above: aboveSetting,
  }),
  async run(context, { arguments: { file }, options: { data, id, cluster, above } }) {
    const clusterName = cluster ?? CLUSTER_DEFAULT;
    const runtime = await context.runtime();
    const restored = await withProgress(
      context,
      "restoring",
      (progress) =>
        readSnapshotFile(context, file, async (path) => {
          const directory = await restoreDirectory(runtime, {
            file: path,
            path: data,
            nodeId: id,
            clusterName,
            ...(above === undefined ? {} : { above }),
            revisionFloorOf: issuedRevisions,
            // The file is read twice: first to verify it, then to copy it.
            onProgress: (step, { bytes, totalBytes }) =>
              progress((step === "verify" ? bytes : totalBytes + bytes) / 2, totalBytes),
          });
          const contents = await readSnapshotContents(runtime, path, directory.totalBytes);
          return { ...directory, machineKind: contents?.machineKind };
        }),
    );
    const result = await restoredResult(context, { ...restored, id, data, clusterName });
    if (cluster === undefined) warnOfDefaultName(context, file);
    return result;
  },
});

/** A snapshot does not store its cluster's name, so only a backup's file name can show it. */
function warnOfDefaultName(context: CommandContext, file: string): void {
  const oldName = parseBackupName(baseName(file))?.clusterName;
  if (oldName === CLUSTER_DEFAULT) return;
  const named = `warning: the restored cluster has the default name "${CLUSTER_DEFAULT}"`;
  if (oldName === undefined) {
    context.info(
      `${named}. If the old cluster had another name, restore again into an empty directory ` +
        "with --cluster NAME",
    );
  } else {
    context.warn(
      `${named}, but this is a backup of cluster "${oldName}". To keep that name, restore again ` +
        `into an empty directory with --cluster ${shellQuote(oldName)}, or use raft backup restore`,
    );
  }
}

function contentsText(contents: SnapshotContents | null): string {
  if (contents === null) return "cannot be read: see raft snapshot verify";
  const { sessions, answers, keyValue } = contents;
  const state = keyValue === null
    ? `the state of ${describeKind(contents.machineKind)}`
    : `${counted(keyValue.keys, "key")}, ${counted(keyValue.leases, "lease")}`;
  const database = keyValue && contents.machineKind === MachineKind.sql ? "a SQL database, " : "";
  return `${database}${state}, ${counted(sessions, "session")}, ${
    counted(answers, "cached result")
  }`;
}

const snapshotArgument = settings({
  file: text({ placeholder: "FILE", summary: "The snapshot file" }),
});

export const snapshotInspect = declareCommand({
  name: "snapshot inspect",
  summary: "Show a summary of a snapshot file, offline",
  description: "Shows the last index and term, the cluster, its members and the amount of data. " +
    "The command checks only the header, trailer and counts, and exits with code 9 if they are " +
    "damaged. FILE can be a backup, or a file in snapshots/ in a data directory.",
  examples: {
    "raft snapshot inspect backup.snapshot": "print a summary",
    "raft snapshot inspect backup.snapshot --field index": "print one field, for scripts",
  },
  arguments: snapshotArgument,
  async run(context, { arguments: { file } }) {
    const runtime = await context.runtime();
    const { snapshot, contents } = await readSnapshotFile(context, file, async (path) => {
      const snapshot = await readBackupInfo(runtime, path);
      return {
        snapshot,
        contents: await readSnapshotContents(runtime, path, snapshot.totalBytes, {
          readsPages: true,
        }),
      };
    });
    const { meta, totalBytes } = snapshot;
    const members = configurationText(meta.configuration);
    const rows: (readonly [string, string])[] = [
      ["covers", `up to index ${meta.lastIncludedIndex} of term ${meta.lastIncludedTerm}`],
      ["log time", formatDuration(meta.logTimeMs)],
      ["size", formatSize(totalBytes)],
      ["holds", meta.isBase ? `nothing: it is ${BASE_TEXT}` : contentsText(contents)],
      ...machineVersionRows(meta.configuration),
      ["cluster", meta.clusterId],
      ["snapshot", meta.snapshotId],
      ["members", `${members} (as of index ${meta.configurationIndex})`],
    ];
    return {
      document: {
        ...snapshotFields(file, snapshot),
        ...(contents === null ? {} : {
          sessions: contents.sessions,
          answers: contents.answers,
          ...(contents.keyValue === null ? {} : { ...contents.keyValue }),
        }),
      },
      text: labeledLines(rows, context.style),
      ...(contents === null && !meta.isBase
        ? {
          exit: ExitCode.badData,
          notes: [`fix: see what is damaged: raft snapshot verify ${shellQuote(file)}`],
        }
        : {}),
    };
  },
});

function findSnapshotFault(error: Error): SnapshotFault | null {
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof SnapshotFault) return cause;
  }
  return null;
}

function badSnapshotResult(file: string, error: BadDataError): CommandResult {
  const kind = error instanceof NewerFormatError ? "newer_format" : "bad_snapshot";
  const offset = findSnapshotFault(error)?.offset ?? 0;
  const problem = { segment: file, offset, kind, message: error.message };
  return {
    document: { ok: false, file, problems: [problem] },
    text: `damage: ${error.message}`,
    exit: ExitCode.badData,
    notes: error.fix.map((step) => `fix: ${step}`),
  };
}

export const snapshotVerify = declareCommand({
  name: "snapshot verify",
  isConfirmationOnly: true,
  summary: "Check every byte of a snapshot file, offline",
  description: "If the file is damaged or truncated, the command prints the offset and exits " +
    "with code 9. FILE can be a backup, or a file in snapshots/ in a data directory.",
  examples: { "raft snapshot verify backup.snapshot": "check a backup before you rely on it" },
  arguments: snapshotArgument,
  async run(context, { arguments: { file } }) {
    const runtime = await context.runtime();
    try {
      const snapshot = await withProgress(
        context,
        "reading the snapshot",
        (progress) =>
          readSnapshotFile(
            context,
            file,
            (path) =>
              verifyBackup(runtime, path, ({ bytes, totalBytes }) => progress(bytes, totalBytes)),
          ),
      );
      const { meta, totalBytes } = snapshot;
      return {
        document: { ok: true, ...snapshotFields(file, snapshot), problems: [] },
        text: `${file} is intact: ${formatSize(totalBytes)}, up to index ` +
          `${meta.lastIncludedIndex} of term ${meta.lastIncludedTerm}` +
          (meta.isBase
            ? `; it is not a backup, but ${BASE_TEXT}`
            : machineVersionText(meta.configuration)),
        quietWarnings: meta.isBase ? [`${file} is not a backup, but ${BASE_TEXT}`] : [],
      };
    } catch (error) {
      if (error instanceof BadDataError) return badSnapshotResult(file, error);
      throw error;
    }
  },
});
