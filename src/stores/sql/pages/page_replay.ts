/**
 * Applies log records to the pages of a snapshot, outside a cluster. It skips the commands for keys.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { EntryKind } from "../../../base/types.ts";
import { COMMAND_ID_BYTES } from "../../../wire/messages/command_id.ts";
import { recordHeader, recordPayload } from "../../../core/storage/log/record.ts";
import { PageMachine } from "./page_machine.ts";
import { hasSqlMagic } from "../../../core/state_machine/sql_magic.ts";

/** Limits the size of the journal, and of its index in memory. */
const FLUSH_PAGES = 16_384;

/**
 * Yields a snapshot of the final state. The entries must follow the snapshot without a gap.
 * `dataPath` must be an empty directory. `onChange` receives each entry that completes a change.
 */
export async function* replayOnSnapshot<Entry extends { readonly record: Uint8Array }>(
  snapshot: AsyncIterable<Uint8Array>,
  entries: AsyncIterable<Entry>,
  options: Pick<Runtime, "files" | "clock"> & {
    dataPath: string;
    onChange(entry: Entry): void;
    onKeyCommand?(): void;
  },
): AsyncGenerator<Uint8Array, void> {
  const machine = new PageMachine();
  const save = (): Promise<void> => machine.saveState(new Uint8Array());
  try {
    await machine.openFiles({ ...options, save, reportDamage: () => {} });
    await machine.restoreSnapshot(snapshot);
    await machine.withFiles(async (files) => {
      for await (const entry of entries) {
        const { index, term, kind, timestampMs: logTimeMs } = recordHeader(entry.record, 0);
        if (kind !== EntryKind.command) continue;
        const { version } = files.state;
        const command = recordPayload(entry.record, 0).subarray(COMMAND_ID_BYTES);
        if (hasSqlMagic(command)) machine.apply(command, { index, term, logTimeMs });
        else options.onKeyCommand?.();
        if (files.state.version > version) options.onChange(entry);
        if (files.state.dirtyPages.size >= FLUSH_PAGES) await files.flush();
      }
    });
    yield* { [Symbol.iterator]: () => machine.takeSnapshot() };
  } finally {
    await machine.closeFiles();
  }
}
