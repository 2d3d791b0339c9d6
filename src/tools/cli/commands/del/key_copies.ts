/**
 * Reads keys with everything needed to restore them (value, lease and expiry time), and estimates
 * whether their deletion fits in the cluster's history of changes.
 *
 * Older nodes return less. Version 0.2.0 does not report TTLs, and version 0.1.0 reports neither
 * TTLs nor leases.
 *
 * @module
 */
import { expectResult } from "../../../../client/key_value/key_value_response.ts";
import { InvalidRequestError, RefusedError } from "../../../../base/errors.ts";
import { HISTORY_BYTES_DEFAULT, HISTORY_CHANGES_DEFAULT } from "../../../../base/limits.ts";
import { endOfRange, prefixRange, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import { CHANGE_BYTES } from "../../../../stores/key_value/key_value_history.ts";
import type { Index, LogTimeMs } from "../../../../base/types.ts";
import { encodeKvQuery } from "../../../../core/wire/messages/kv_codec.ts";
import {
  type KvCopiedEntry,
  type KvCopyResult,
  type KvKeys,
  PLAIN_RANGE,
} from "../../../../core/wire/messages/kv_messages.ts";
import type { CommandContext } from "../../command.ts";

/** One page of keys, and the history limits of the node that served the read. */
export interface CopiedPage extends Omit<KvCopyResult, "type" | "logTimeMs"> {
  /** Null if the node is too old to report expiry times. */
  readonly logTimeMs: LogTimeMs | null;
}

function isUnsupportedRequest(error: unknown): boolean {
  return error instanceof RefusedError || error instanceof InvalidRequestError;
}

/** Reads the first page of a range. Revision 0 selects the current revision. */
export async function copyPage(
  context: CommandContext,
  range: { readonly keys: KvKeys; readonly revision: Index },
): Promise<CopiedPage> {
  const cluster = await context.cluster();
  const options = { timeoutMs: context.globals.timeoutMs };
  try {
    return await cluster.keyValue.copy(range, options);
  } catch (error) {
    if (!isUnsupportedRequest(error)) throw error;
  }
  const query = encodeKvQuery({ ...PLAIN_RANGE, ...range });
  const { entries, more, revision } = expectResult(await cluster.query(query, options), "range");
  return {
    entries: entries.map((entry) => ({ ...entry, deadlineMs: 0 })),
    more,
    revision,
    logTimeMs: null,
    changesMax: HISTORY_CHANGES_DEFAULT,
    bytesMax: HISTORY_BYTES_DEFAULT,
  };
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
    const page: CopiedPage = await copyPage(context, { keys: { ...all, key }, revision: 0 })
      .catch((error) => {
        if (!isUnsupportedRequest(error)) throw error;
        return listPage(context, { prefix, after: after ?? "" });
      });
    yield page;
    if (!page.more) return;
    after = page.entries.at(-1)!.key;
  }
}

/** The fallback for a cluster that keeps no history. */
async function listPage(
  context: CommandContext,
  { prefix, after }: { readonly prefix: Uint8Array; readonly after: Uint8Array | string },
): Promise<CopiedPage> {
  const { keyValue } = await context.cluster();
  const { timeoutMs } = context.globals;
  const { items, more, revision } = await keyValue.list(prefix, { after, timeoutMs });
  const entries = items.map(({ key, value }) => ({ key, value, leaseId: 0, deadlineMs: 0 }));
  return { entries, more, revision, logTimeMs: null, changesMax: 0, bytesMax: 0 };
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
