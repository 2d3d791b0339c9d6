/**
 * Writes the log of a data directory that is restored from a backup. The backup is a snapshot. The
 * entries after it come from the _archive_, a copy of the old cluster's log. The node applies them
 * at its first start (restore_state.ts).
 *
 * Those entries can include configurations with the old members, and the new node could not win an
 * election among them. The log therefore ends with an extra configuration in a higher term, whose
 * only member is the new node.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { StorageError } from "../../base/errors.ts";
import { BACKUP_READ_BYTES } from "../../base/limits.ts";
import { type Configuration, EntryKind, FORMAT_MAX, type Term } from "../../base/types.ts";
import { decodeConfiguration, encodeConfiguration } from "../../wire/messages/storage_codec.ts";
import { syncLog } from "../../core/storage/log/log.ts";
import { encodeEntry, recordHeader, recordPayload } from "../../core/storage/log/record.ts";
import type { SegmentedLog } from "../../core/storage/log/segmented_log.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import { checkFormatVersion } from "../../core/storage/storage_errors.ts";

export type LaterEntries = AsyncIterable<{ readonly record: Uint8Array }>;

interface RestoredLogOptions {
  /** The restored snapshot, which the entries follow. */
  readonly from: SnapshotMeta;
  /** Derives the configuration whose only member is the new node from the last archived one. */
  readonly toSingleMember: (before: Configuration) => Configuration;
}

/**
 * Returns a function that syncs the log. On a full disk, the log reports a `shortage`, and
 * `syncLog` waits for free space. A restore would then hang, so the returned function rejects
 * instead.
 */
function createSyncOrReject(log: SegmentedLog): () => Promise<void> {
  const shortage = new Promise<string>((resolve) =>
    log.watchShortage(() => log.shortage && resolve(log.shortage.reason))
  );
  return async (): Promise<void> => {
    const reason = await Promise.race([syncLog(log), shortage]);
    if (typeof reason !== "string") return;
    throw new StorageError(`Cannot store the archived changes: ${reason}`, {
      fix: ["free disk space, and restore again"],
    });
  };
}

/**
 * Appends the entries that follow a restored snapshot to the new log. Returns the term and the
 * format of the last configuration.
 */
export async function appendLaterEntries(
  log: SegmentedLog,
  entries: LaterEntries,
  { from, toSingleMember }: RestoredLogOptions,
): Promise<{ term: Term; format: number }> {
  const sync = createSyncOrReject(log);
  let { configuration, lastIncludedTerm: term, logTimeMs: timestampMs } = from;
  let unsyncedBytes = 0;
  for await (const { record } of entries) {
    const { index, kind, ...header } = recordHeader(record, 0);
    assert(header.term >= term, () => `the term decreases at entry ${index}`);
    term = header.term;
    timestampMs = header.timestampMs;
    if (kind === EntryKind.configuration) {
      configuration = decodeConfiguration(recordPayload(record, 0).slice());
      // A configuration also sets the cluster's data format, which may be too new for this release.
      checkFormatVersion(`archived entry ${index}`, configuration.format, FORMAT_MAX);
    }
    log.append({ firstIndex: index, lastIndex: index, bytes: record });
    unsyncedBytes += record.length;
    // The archive can be larger than the memory, so wait for the disk after each batch.
    if (unsyncedBytes < BACKUP_READ_BYTES) continue;
    unsyncedBytes = 0;
    await sync();
  }
  const last = { firstIndex: log.lastIndex + 1, term: term + 1, timestampMs };
  const alone = encodeConfiguration(toSingleMember(configuration));
  log.append(encodeEntry(EntryKind.configuration, alone, last));
  await sync();
  return { term: last.term, format: configuration.format };
}
