/**
 * Summarizes the contents of a snapshot file by reading only its first frames.
 *
 * @module
 */
import { BadDataError } from "../../../base/errors.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { MachineKind } from "../../../base/types.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { DEDUPLICATION_LIMITS } from "../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../core/state_machine/exactly_once/session_table.ts";
import {
  type KeyValueSummary,
  readKeyValueSummary,
} from "../../../stores/key_value/key_value_snapshot.ts";
import { isSqlSnapshot, skipPages } from "../../../core/state_machine/sql_magic.ts";
import { readSnapshotState } from "../../../core/storage/snapshots/snapshot_file.ts";

export interface SnapshotContents {
  readonly sessions: number;
  readonly answers: number;
  readonly machineKind: MachineKind;
  /** Null if the snapshot has no keys, or if they were not read. */
  readonly keyValue: KeyValueSummary | null;
}

/**
 * Summarizes the state in a snapshot file. Returns null if the bytes that it reads are corrupt. The
 * keys of a SQL cluster follow its whole database, so they are read only with `readsPages`.
 */
export async function readSnapshotContents(
  runtime: Runtime,
  path: string,
  totalBytes: number,
  options: { readonly readsPages?: boolean } = {},
): Promise<SnapshotContents | null> {
  const file = await runtime.files.open(path, "read");
  return await readStateContents(readSnapshotState(file, totalBytes), options)
    .finally(() => file.close());
}

/** Like {@linkcode readSnapshotContents}, for the state machine data of a snapshot. */
export async function readStateContents(
  state: AsyncIterable<Uint8Array>,
  { readsPages = false }: { readonly readsPages?: boolean },
): Promise<SnapshotContents | null> {
  const source = new ByteSource(state);
  try {
    const sessions = (await restoreSessions(source, SESSION_LIMITS)).count;
    const answers = (await restoreDeduplication(source, DEDUPLICATION_LIMITS)).count;
    const isSql = await isSqlSnapshot(source);
    const mayHaveKeys = !isSql || (readsPages && await skipPages(source));
    const keyValue = mayHaveKeys ? await readKeyValueSummary(source).catch(nullIfBad) : null;
    const otherKind = keyValue === null ? MachineKind.custom : MachineKind.keyValue;
    return { sessions, answers, machineKind: isSql ? MachineKind.sql : otherKind, keyValue };
  } catch (error) {
    return nullIfBad(error);
  } finally {
    await source.close();
  }
}

function nullIfBad(error: unknown): null {
  if (error instanceof BadDataError) return null;
  throw error;
}
