/**
 * Copies of keys, with all that it takes to put them back, and whether the history would hold them.
 *
 * Older nodes tell less: those of 0.2.0 no times to live, those of 0.1.0 no leases either.
 *
 * @module
 */
import { resultOf } from "../../../../client/key_value/key_value_answer.ts";
import { InvalidRequestError, RefusedError } from "../../../../base/errors.ts";
import { HISTORY_BYTES_DEFAULT, HISTORY_CHANGES_DEFAULT } from "../../../../base/limits.ts";
import {
  endOfRange,
  keyRange,
  prefixRange,
} from "../../../../core/state_machine/key_value/key_range.ts";
import { CHANGE_BYTES } from "../../../../core/state_machine/key_value/key_value_history.ts";
import type { Index, LogTimeMs } from "../../../../base/types.ts";
import { encodeKvQuery } from "../../../../core/wire/messages/kv_codec.ts";
import {
  type KvCopiedEntry,
  type KvCopyResult,
  type KvKeys,
  PLAIN_RANGE,
} from "../../../../core/wire/messages/kv_messages.ts";
import type { CommandContext } from "../../command.ts";

/** Some keys, and what the node that has read them says of its history. */
export interface CopiedPage extends Omit<KvCopyResult, "type" | "logTimeMs"> {
  /** The log time now; null where the node does not tell when keys end. */
  readonly logTimeMs: LogTimeMs | null;
}

/** Whether a node was asked what only later ones know. */
function isTooOld(error: unknown): boolean {
  return error instanceof RefusedError || error instanceof InvalidRequestError;
}

/** Reads the first keys of a range as of a revision, 0 for now. */
export async function copyPage(
  context: CommandContext,
  range: { readonly keys: KvKeys; readonly revision: Index },
): Promise<CopiedPage> {
  const cluster = await context.cluster();
  const options = { timeoutMs: context.globals.timeoutMs };
  try {
    return await cluster.keyValue.copy(range, options);
  } catch (error) {
    if (!isTooOld(error)) throw error;
  }
  const query = encodeKvQuery({ ...PLAIN_RANGE, ...range });
  const { entries, more, revision } = resultOf(await cluster.query(query, options), "range");
  return {
    entries: entries.map((entry) => ({ ...entry, deadlineMs: 0 })),
    more,
    revision,
    logTimeMs: null,
    changesMax: HISTORY_CHANGES_DEFAULT,
    bytesMax: HISTORY_BYTES_DEFAULT,
  };
}

/** The keys with a prefix, page by page, each as it is when it is read. */
export async function* copyPrefix(
  context: CommandContext,
  prefix: Uint8Array,
): AsyncGenerator<CopiedPage, void> {
  const all = prefixRange(prefix);
  for (let after: Uint8Array | null = null;;) {
    const key: Uint8Array = after === null ? prefix : endOfRange(keyRange(after))!;
    const page: CopiedPage = await copyPage(context, { keys: { ...all, key }, revision: 0 })
      .catch((error) => {
        if (!isTooOld(error)) throw error;
        return listPage(context, { prefix, after: after ?? "" });
      });
    yield page;
    if (!page.more) return;
    after = page.entries.at(-1)!.key;
  }
}

/** Of a cluster that has no history. */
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

/** What keys take of the history when they are deleted. */
export class HistoryShare {
  #changes = 0;
  #bytes = 0;

  /** Counts more keys. */
  add(entries: readonly KvCopiedEntry[]): void {
    this.#changes += entries.length;
    for (const { key, value } of entries) this.#bytes += CHANGE_BYTES + key.length + value.length;
  }

  /** Whether it is more than half: the other half is for the changes that put them back. */
  exceeds({ changesMax, bytesMax }: Pick<CopiedPage, "changesMax" | "bytesMax">): boolean {
    return 2 * this.#changes > changesMax || 2 * this.#bytes > bytesMax;
  }
}
