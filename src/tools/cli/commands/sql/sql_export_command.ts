/**
 * `raft sql export`: extracts the SQLite file from a snapshot of the cluster, or from a backup.
 *
 * @module
 */
import { RefusedError } from "../../../../base/errors.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import { settings, text, toggle } from "../../../../core/config/settings.ts";
import { formatSize } from "../../../../core/config/units.ts";
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../../core/state_machine/exactly_once/session_table.ts";
import { snapshotToDatabase } from "../../../../stores/sql/pages/page_snapshot.ts";
import { declareCommand } from "../../command.ts";
import { openTarget, type SaveTarget } from "../../output/save_target.ts";
import { interruptible } from "../../terminal.ts";
import { readExportSource, sourceSettings } from "../backup/export_source.ts";

/** Returns the size of the database. */
async function writeDatabase(
  state: AsyncIterable<Uint8Array>,
  target: SaveTarget,
): Promise<number> {
  const source = new ByteSource(state);
  let bytes = 0;
  try {
    await restoreSessions(source, SESSION_LIMITS);
    await restoreDeduplication(source, DEDUPLICATION_LIMITS);
    for await (const chunk of snapshotToDatabase(source)) {
      await target.write(chunk);
      bytes += chunk.length;
    }
    await source.drain();
  } finally {
    await source.close();
  }
  return bytes;
}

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
    "started. It appears only when it is complete. With --consistency stale, the node in " +
    "--endpoints sends its own copy, as for raft snapshot save. With --from, the command reads " +
    "a backup and needs no running cluster.\n\n--timeout limits only the time to find a node.",
  examples: {
    "raft sql export app.db": "export from the leader",
    "raft sql export app.db --from /mnt/backups": "export from the latest backup",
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
    await refuseJournals(await context.runtime(), named);
    const { overwrite } = options;
    const { file, target } = await openTarget(context, { dataKind: "database", named, overwrite });
    let interrupt!: () => void;
    const interrupted = new Promise<never>((_, reject) => interrupt = reject);
    const exported = await interruptible(context, async () => {
      try {
        const written = readExportSource(context, options, (state) => writeDatabase(state, target));
        const exported = await Promise.race([written, interrupted]);
        await target.finish();
        return exported;
      } finally {
        await target.discard();
      }
    }, interrupt);
    const { result: bytes, index, from } = exported;
    const line = `exported ${formatSize(bytes)} as of index ${index}, from ${from}`;
    if (file === "-") context.info(line);
    return {
      document: { file, bytes, index, from },
      text: `${line}, to ${file}`,
      isPrinted: file === "-",
    };
  },
});
