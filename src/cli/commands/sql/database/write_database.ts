/**
 * Extracts the SQLite file from the state in a Raft snapshot. That state is a stream with these
 * parts, in this order: the client sessions, the deduplication cache, the pages of the database,
 * and optionally the key-value store that runs beside SQL.
 *
 * @module
 */
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../../core/state_machine/exactly_once/session_table.ts";
import { databaseBytes } from "../../../../stores/sql/pages/database_header.ts";
import { pagesOfSnapshot, snapshotToDatabase } from "../../../../stores/sql/pages/page_snapshot.ts";
import { readKeyValueSummary } from "../../../../stores/key_value/key_value_snapshot.ts";
import type { SaveTarget } from "../../../output/save_target.ts";

export type Bytes = AsyncIterable<Uint8Array>;

interface ExportSteps {
  /** Can apply later log entries to the snapshot's pages, for an export at a point in time. */
  readonly replay: (pages: Bytes) => Bytes;
  /** Called if the key-value store has keys, which the SQLite file does not include. */
  readonly onKeys: () => void;
  readonly onWritten?: (bytes: number, totalBytes: number) => void;
}

/** Writes the SQLite database in a snapshot's state to `target`, and returns its size. */
export async function writeDatabase(
  state: Bytes,
  target: Pick<SaveTarget, "write">,
  { replay, onKeys, onWritten }: ExportSteps,
): Promise<number> {
  const source = new ByteSource(state);
  let bytes = 0;
  let totalBytes: number | undefined;
  try {
    // The first two parts are read only to skip them.
    await restoreSessions(source, SESSION_LIMITS);
    await restoreDeduplication(source, DEDUPLICATION_LIMITS);
    const pages = replay(pagesOfSnapshot(source));
    for await (const chunk of snapshotToDatabase(pages)) {
      totalBytes ??= databaseBytes(chunk);
      await target.write(chunk);
      bytes += chunk.length;
      onWritten?.(bytes, totalBytes);
    }
    if (!await source.isAtEnd()) {
      const summary = await readKeyValueSummary(source);
      if (summary.keys > 0) onKeys();
    }
    // The stream may report corruption only at its end.
    await source.drain();
  } finally {
    await source.close();
  }
  return bytes;
}
