/**
 * Summarizes the contents of a snapshot file by reading only its first frames.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { MachineKind } from "../../base/types.ts";
import { ByteSource } from "../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../core/state_machine/exactly_once/session_table.ts";
import {
  type KeyValueSummary,
  readKeyValueSummary,
} from "../../stores/key_value/key_value_snapshot.ts";
import { isSqlSnapshot } from "../../core/state_machine/sql_magic.ts";
import { readSnapshotState } from "../../core/storage/snapshots/snapshot_file.ts";

export interface SnapshotContents {
  readonly sessions: number;
  readonly answers: number;
  readonly machineKind: MachineKind;
  /** Null unless the snapshot belongs to the key-value store. */
  readonly keyValue: KeyValueSummary | null;
}

/** Returns null if the start of the file is corrupt. */
export async function readSnapshotContents(
  runtime: Runtime,
  path: string,
  totalBytes: number,
): Promise<SnapshotContents | null> {
  const file = await runtime.files.open(path, "read");
  const source = new ByteSource(readSnapshotState(file, totalBytes));
  try {
    const sessions = (await restoreSessions(source, SESSION_LIMITS)).count;
    const answers = (await restoreDeduplication(source, DEDUPLICATION_LIMITS)).count;
    const otherKind = await isSqlSnapshot(source) ? MachineKind.sql : MachineKind.custom;
    const keyValue = await readKeyValueSummary(source).catch(nullIfBad);
    const machineKind = keyValue === null ? otherKind : MachineKind.keyValue;
    return { sessions, answers, machineKind, keyValue };
  } catch (error) {
    return nullIfBad(error);
  } finally {
    await source.close();
    await file.close();
  }
}

function nullIfBad(error: unknown): null {
  if (error instanceof BadDataError) return null;
  throw error;
}
