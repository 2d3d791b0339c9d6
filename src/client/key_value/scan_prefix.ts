/**
 * Scans the keys below a prefix for their leases, which the items of a `list` query lack.
 *
 * @module
 */
import { RefusedError } from "../../base/errors.ts";
import { encodeKvQuery } from "../../wire/key_value/kv_codec.ts";
import type { KvEntry, KvQuery, KvRange, KvRangeResult } from "../../wire/key_value/kv_messages.ts";
import type { Proposer, QueryOptions } from "../proposer.ts";
import { rangeOfList } from "./key_range.ts";
import { expectResult } from "./key_value_response.ts";

/**
 * Yields pages of entries without their values. Each page shows the keys at the time of its read.
 * With `onlyLockKeys`, a node may omit the keys that cannot belong to a lock or a job.
 */
export async function* scanPrefixPages(
  client: Pick<Proposer, "query">,
  prefix: Uint8Array,
  pageOptions: () => QueryOptions,
  { onlyLockKeys = false }: { readonly onlyLockKeys?: boolean } = {},
): AsyncGenerator<readonly KvEntry[], void> {
  const read = async (query: KvQuery): Promise<KvRangeResult> =>
    expectResult(await client.query(encodeKvQuery(query), pageOptions()), "range");
  const readLockKeys = (range: KvRange): Promise<KvRangeResult> =>
    read({ type: "lockKeys", keys: range.keys }).catch((error) => {
      // A node of release 0.12.0 does not know this query.
      if (error instanceof RefusedError) return read(range);
      throw error;
    });
  for (let after: Uint8Array = new Uint8Array(0);;) {
    const range = rangeOfList({ type: "list", prefix, after, limit: 0, withValues: false });
    const { entries, more } = await (onlyLockKeys ? readLockKeys(range) : read(range));
    yield entries;
    if (!more || entries.length === 0) return;
    after = entries.at(-1)!.key;
  }
}
