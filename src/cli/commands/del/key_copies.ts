/**
 * Reads keys with everything needed to restore them (value, lease and expiry time), and estimates
 * whether their deletion fits in the cluster's history of changes.
 *
 * @module
 */
import { endOfRange, prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import { CHANGE_BYTES } from "../../../stores/key_value/key_value_history.ts";
import type { Index } from "../../../base/types.ts";
import type { KvCopiedEntry, KvCopyResult, KvKeys } from "../../../wire/key_value/kv_messages.ts";
import type { CommandContext } from "../../command.ts";

/** One page of keys, and the history limits of the node that served the read. */
export type CopiedPage = Omit<KvCopyResult, "type">;

/** Reads the first page of a range. Revision 0 selects the current revision. */
export async function copyPage(
  context: CommandContext,
  range: { readonly keys: KvKeys; readonly revision: Index },
): Promise<CopiedPage> {
  const cluster = await context.cluster();
  const options = { timeoutMs: context.globals.timeoutMs };
  return await cluster.keyValue.copy(range, options);
}

/**
 * Yields the entries below a prefix, page by page. Each page is read at the current revision, so
 * the pages are not a consistent snapshot.
 */
export async function* copyPrefix(
  context: CommandContext,
  prefix: Uint8Array,
): AsyncGenerator<CopiedPage, void> {
  const all = prefixRange(prefix);
  for (let after: Uint8Array | null = null;;) {
    const key: Uint8Array = after === null ? prefix : endOfRange(singleKeyRange(after))!;
    const page: CopiedPage = await copyPage(context, { keys: { ...all, key }, revision: 0 });
    yield page;
    if (!page.more) return;
    after = page.entries.at(-1)!.key;
  }
}

/** Adds up how much of the history the deletion of some keys would use. */
export class HistoryUsage {
  #changeCount = 0;
  #bytes = 0;

  add(entries: readonly KvCopiedEntry[]): void {
    this.#changeCount += entries.length;
    for (const { key, value } of entries) this.#bytes += CHANGE_BYTES + key.length + value.length;
  }

  /**
   * True if the deletion would use more than half of the history. The other half is reserved for
   * the writes that restore the keys.
   */
  exceedsHalf({ changesMax, bytesMax }: Pick<CopiedPage, "changesMax" | "bytesMax">): boolean {
    return 2 * this.#changeCount > changesMax || 2 * this.#bytes > bytesMax;
  }
}
