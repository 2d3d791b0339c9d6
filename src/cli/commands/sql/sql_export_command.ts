/**
 * `raft sql export`: extracts the SQLite file from a snapshot of the cluster, or from a backup.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { settings, text, toggle } from "../../flags/settings.ts";
import { formatSize } from "../../../base/text/units.ts";
import type { Entry } from "../../../server/backup/archive/archive_chunk.ts";
import { replayOnSnapshot } from "../../../stores/sql/pages/page_replay.ts";
import { declareCommand } from "../../command.ts";
import type { ProgressCallback } from "../../output/progress_bar.ts";
import { openTarget } from "../../output/save_target.ts";
import { interruptible } from "../../terminal.ts";
import { explainOutage } from "../backup/backup_arguments.ts";
import { readExportSource } from "../backup/export_source.ts";
import { sourceSettings } from "../backup/source_settings.ts";
import { planExport } from "../backup/plan_export.ts";
import { type Bytes, writeDatabase } from "./database/write_database.ts";

const KEYS_NOTE = "the file does not contain the cluster's keys; print them with raft export";

async function refuseJournals({ files }: Runtime, file: string): Promise<void> {
  for (const journal of [`${file}-wal`, `${file}-journal`]) {
    if (!await files.size(journal)) continue;
    throw new RefusedError(`SQLite would apply "${journal}" to the export and corrupt it`, [], {
      fix: ["choose another file name, or close the programs that use the old database"],
    });
  }
}

export const sqlExport = declareCommand({
  name: "sql export",
  isConfirmationOnly: true,
  summary: "Save the SQL database as a plain SQLite file",
  description: "The file contains every transaction that was acknowledged before the command " +
    "started, and appears only when it is complete. With --consistency stale, the node in " +
    "--endpoints sends its own copy. --from needs no running cluster. --timeout limits only the " +
    "time to find a node.",
  examples: {
    "raft sql export app.db": "export from the leader",
    "raft sql export app.db --from /mnt/backups": "export the latest backup and its archive",
  },
  canRunInShell: false,
  arguments: settings({
    named: text({ placeholder: "FILE", summary: "The file to write; - is standard output" }),
  }),
  options: settings({
    ...sourceSettings,
    overwrite: toggle({ summary: "Replace the file if it exists" }),
  }),
  async run(context, { arguments: { named }, options }) {
    const runtime = await context.runtime();
    await refuseJournals(runtime, named);
    const { overwrite } = options;
    const { source, replay: plan } = await planExport(context, options).catch(explainOutage);
    let reached = plan?.start;
    const { file, target } = await openTarget(context, { dataKind: "database", named, overwrite });
    const onChange = (entry: Entry): void => void (reached = entry);
    let omitsKeys = false;
    const onKeys = (): void => void (omitsKeys = true);
    const replayOptions = {
      files: runtime.files,
      clock: runtime.clock,
      dataPath: "",
      onChange,
      onKeyCommand: onKeys,
    };
    const write = (state: Bytes, { progress }: { progress: ProgressCallback }): Promise<number> => {
      if (plan === null) return writeDatabase(state, target, { replay: (pages) => pages, onKeys });
      return writeDatabase(state, target, {
        replay: (pages) => replayOnSnapshot(pages, plan.entries(progress), replayOptions),
        onKeys,
        onWritten: (bytes, totalBytes) => progress(bytes, totalBytes, "writing"),
      });
    };
    let interrupt!: () => void;
    const interrupted = new Promise<never>((_, reject) => interrupt = reject);
    const exported = await interruptible(context, async () => {
      try {
        if (plan) replayOptions.dataPath = await context.host.files.makeTemporaryDirectory("raft-");
        const written = readExportSource(context, source, write);
        const exported = await Promise.race([written, interrupted]);
        await target.finish();
        return exported;
      } finally {
        if (replayOptions.dataPath) context.host.files.removeDirectory(replayOptions.dataPath);
        await target.discard();
      }
    }, interrupt);
    const { result: bytes, from } = exported;
    const { index } = reached ?? exported;
    const time = reached && { time: new Date(reached.timeMs).toISOString() };
    const point = time ? `index ${index} at ${time.time}` : `index ${index}`;
    const line = `exported ${formatSize(bytes)} as of ${point}, from ${from}`;
    if (omitsKeys) context.warn(KEYS_NOTE);
    if (file === "-") context.info(line);
    return {
      document: { file, bytes, index, from, ...time },
      text: `${line}, to ${file}`,
      isPrinted: file === "-",
    };
  },
});
