/**
 * Extracts the SQLite file from the state in a snapshot.
 *
 * @module
 */
import { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../../core/state_machine/exactly_once/session_table.ts";
import { pagesOfSnapshot, snapshotToDatabase } from "../../../../stores/sql/pages/page_snapshot.ts";
import { readKeyValueSummary } from "../../../../stores/key_value/key_value_snapshot.ts";
import type { SaveTarget } from "../../output/save_target.ts";

export type Bytes = AsyncIterable<Uint8Array>;

interface ExportSteps {
  readonly replay: (pages: Bytes) => Bytes;
  /** Called if the snapshot has keys. */
  readonly onKeys: () => void;
}

/** Returns the size of the database. */
export async function writeDatabase(
  state: Bytes,
  target: Pick<SaveTarget, "write">,
  { replay, onKeys }: ExportSteps,
): Promise<number> {
  const source = new ByteSource(state);
  let bytes = 0;
  try {
    await restoreSessions(source, SESSION_LIMITS);
    await restoreDeduplication(source, DEDUPLICATION_LIMITS);
    for await (const chunk of snapshotToDatabase(replay(pagesOfSnapshot(source)))) {
      await target.write(chunk);
      bytes += chunk.length;
    }
    if (!await source.isAtEnd() && (await readKeyValueSummary(source)).keys > 0) onKeys();
    await source.drain();
  } finally {
    await source.close();
  }
  return bytes;
}
