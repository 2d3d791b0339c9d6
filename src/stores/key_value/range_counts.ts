/**
 * Counts the keys of ranges for queries. etcd's API reports with each page how many keys remain, so
 * counting them again for each page would make a long listing quadratic. The count of a page is
 * instead derived from that of the previous page.
 *
 * Commands must not use this class, because they change the keys within one revision.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";
import { isOneKey, isUnbounded } from "../../client/key_value/key_range.ts";
import { comesBefore, toByteString } from "../../base/text/byte_string.ts";
import type { LongWork } from "../../core/state_machine/long_work.ts";
import type { KvKeys } from "../../wire/key_value/kv_messages.ts";
import type { KeyValueTable } from "./key_value_table.ts";

const LISTINGS_MAX = 32;

export class RangeCounts {
  static readonly #byTable = new WeakMap<KeyValueTable, RangeCounts>();
  readonly #table: KeyValueTable;
  /** The last count of each listing, by its revision and the end of its range. Oldest first. */
  readonly #counts = new Map<string, { readonly key: Uint8Array; readonly count: number }>();

  private constructor(table: KeyValueTable) {
    this.#table = table;
  }

  static forTable(table: KeyValueTable): RangeCounts {
    let counts = this.#byTable.get(table);
    if (counts === undefined) this.#byTable.set(table, counts = new RangeCounts(table));
    return counts;
  }

  /** Like `KeyValueTable.countIn`. The range must contain a key, and the history must be on. */
  *countIn(keys: KvKeys, revision: Index): LongWork<number> {
    const table = this.#table;
    const { lastRevision } = table.history;
    const name = `${Math.min(revision || lastRevision, lastRevision)} ${toByteString(keys.end)}`;
    const previous = this.#counts.get(name);
    const skipped = { key: previous?.key ?? keys.key, end: keys.key };
    const isLaterPage = previous !== undefined && !isOneKey(keys) &&
      comesBefore(skipped.key, skipped.end) && !isUnbounded(skipped);
    const count = isLaterPage
      ? previous.count - (yield* table.countIn(skipped, revision))
      : yield* table.countIn(keys, revision);
    this.#counts.delete(name);
    this.#counts.set(name, { key: keys.key.slice(), count });
    if (this.#counts.size > LISTINGS_MAX) this.#counts.delete(this.#counts.keys().next().value!);
    return count;
  }
}
