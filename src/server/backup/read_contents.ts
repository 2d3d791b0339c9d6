/**
 * The contents of a snapshot file, as far as its first frames tell.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { ByteSource } from "../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../core/state_machine/exactly_once/session_table.ts";
import {
  type KeyValueSummary,
  readKeyValueSummary,
} from "../../core/state_machine/key_value/key_value_snapshot.ts";
import { readSnapshotState } from "../../core/storage/snapshots/snapshot_file.ts";

/** What a snapshot holds, as far as its first frames tell. */
export interface SnapshotContents {
  readonly sessions: number;
  readonly answers: number;
  /** Null where the state is that of another state machine. */
  readonly keyValue: KeyValueSummary | null;
}

/** Reads the start of the state, up to what tells how much there is; null where it is bad. */
export async function readContents(
  runtime: Runtime,
  path: string,
  totalBytes: number,
): Promise<SnapshotContents | null> {
  const file = await runtime.files.open(path, "read");
  const source = new ByteSource(readSnapshotState(file, totalBytes));
  try {
    const sessions = (await restoreSessions(source, SESSION_LIMITS)).count;
    const answers = (await restoreDeduplication(source, DEDUPLICATION_LIMITS)).count;
    return { sessions, answers, keyValue: await keyValueSummary(source) };
  } catch (error) {
    if (error instanceof BadDataError) return null;
    throw error;
  } finally {
    await source.close();
    await file.close();
  }
}

async function keyValueSummary(source: ByteSource): Promise<KeyValueSummary | null> {
  try {
    return await readKeyValueSummary(source);
  } catch (error) {
    if (error instanceof BadDataError) return null;
    throw error;
  }
}
