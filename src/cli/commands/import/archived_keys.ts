/**
 * Adds the archived changes to the backup that `raft export` prints.
 *
 * @module
 */
import { type Configuration, MachineKind } from "../../../base/types.ts";
import type { Entry } from "../../../server/backup/archive/archive_chunk.ts";
import { replayKeys } from "../../../server/backup/restore/replay_keys.ts";
import { SqlWithKeys } from "../../../server/sql/sql_with_keys.ts";
import { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import { DEFAULT_SQL_LIMITS } from "../../../stores/sql/protocol/sql_limits.ts";
import type { CommandContext } from "../../command.ts";
import { withTemporaryDirectory } from "../../temporary_copy.ts";

type Bytes = AsyncIterable<Uint8Array>;

interface ArchivedState {
  readonly machineKind: MachineKind | undefined;
  readonly state: Bytes;
  readonly configuration: Configuration;
  readonly entries: AsyncIterable<Entry>;
}

/** Passes the state after the last entry to `read`. */
export async function withArchivedKeys<Result>(
  context: CommandContext,
  backup: ArchivedState,
  read: (state: Bytes) => Promise<Result>,
): Promise<Result> {
  const { machineKind, entries } = backup;
  // Only the SQL store and the key-value store have an archive.
  if (machineKind !== MachineKind.sql) {
    return await read(replayKeys(new KeyValueStore(), backup, entries));
  }
  const { files, clock } = await context.runtime();
  return await withTemporaryDirectory(context, "raft-", async (dataPath) => {
    const store = new SqlWithKeys(() => {
      throw new Error("An export runs no SQL");
    }, DEFAULT_SQL_LIMITS);
    try {
      const save = (): Promise<void> => store.saveState(new Uint8Array());
      await store.openFiles({ files, clock, dataPath, save, reportDamage: () => {} });
      return await read(replayKeys(store, backup, entries));
    } finally {
      await store.closeFiles();
    }
  });
}
