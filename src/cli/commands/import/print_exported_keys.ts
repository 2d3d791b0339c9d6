/**
 * Prints the keys of `raft export`, one line of JSON for each.
 *
 * @module
 */
import type { ExportedItem } from "../../../stores/key_value/export_key_values.ts";
import { startsWithBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import type { JsonObject } from "../../format/json.ts";
import { keyDocument } from "./key_line.ts";

/** Returns the number of printed keys, or null if the output pipe closed early. */
export async function printExportedKeys(
  context: CommandContext,
  batches: AsyncIterable<readonly ExportedItem[]>,
  prefix: Uint8Array,
): Promise<number | null> {
  const sink = context.itemPrinter();
  let keys = 0;
  for await (const items of batches) {
    for (const item of items) {
      if (!startsWithBytes(item.key, prefix)) continue;
      const document = (): JsonObject => keyDocument(item);
      sink.add({ document, line: () => JSON.stringify(document()) });
      keys += 1;
      if (sink.isFull) await sink.flush();
    }
    if (sink.isPipeClosed) return null;
  }
  await sink.flush();
  return sink.isPipeClosed ? null : keys;
}
