/**
 * Applies archived log entries to the keys of a backup, outside a cluster.
 *
 * @module
 */
import { type Configuration, EntryKind } from "../../../base/types.ts";
import {
  COMMAND_ID_BYTES,
  CommandGate,
} from "../../../core/state_machine/exactly_once/command_gate.ts";
import { hasSqlMagic } from "../../../core/state_machine/sql_magic.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { recordHeader, recordPayload } from "../../../core/storage/log/record.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import type { Entry } from "../archive/archive_chunk.ts";

/**
 * Yields the state of a snapshot that includes the entries. It skips the changes of SQL tables.
 *
 * @param machine A new key-value store, or a SQL store whose files are open.
 * @param backup The state and the configuration in the backup, which the entries must follow.
 */
export async function* replayKeys(
  machine: StateMachine,
  backup: { readonly state: AsyncIterable<Uint8Array>; readonly configuration: Configuration },
  entries: AsyncIterable<Entry>,
): AsyncGenerator<Uint8Array, void> {
  const gate = new CommandGate(machine);
  await gate.restoreSnapshot(backup.state, backup.configuration);
  for await (const { record } of entries) {
    const { index, term, kind, timestampMs: logTimeMs } = recordHeader(record, 0);
    const context = { index, term, logTimeMs };
    const payload = recordPayload(record, 0).slice();
    if (kind === EntryKind.configuration) gate.useFormat(decodeConfiguration(payload).format);
    if (kind === EntryKind.tick) gate.tick(context);
    const changesTables = gate.store.database !== null &&
      hasSqlMagic(payload.subarray(COMMAND_ID_BYTES));
    if (kind === EntryKind.command && !changesTables) gate.applyEntry(payload, context);
  }
  yield* { [Symbol.iterator]: () => gate.takeSnapshot() };
}
