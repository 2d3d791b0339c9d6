/**
 * Scans the keys below a prefix for their leases, which the items of a `list` query lack.
 *
 * @module
 */
import { encodeKvQuery } from "../../core/wire/messages/kv_codec.ts";
import type { KvEntry } from "../../core/wire/messages/kv_messages.ts";
import type { Proposer, QueryOptions } from "../proposer.ts";
import { rangeOfList } from "./key_range.ts";
import { expectResult } from "./key_value_response.ts";

/** Yields pages of entries without their values. Each page shows the keys at the time of its read. */
export async function* scanPrefixPages(
  client: Pick<Proposer, "query">,
  prefix: Uint8Array,
  pageOptions: () => QueryOptions,
): AsyncGenerator<readonly KvEntry[], void> {
  for (let after: Uint8Array = new Uint8Array(0);;) {
    const query = rangeOfList({ type: "list", prefix, after, limit: 0, withValues: false });
    const { entries, more } = expectResult(
      await client.query(encodeKvQuery(query), pageOptions()),
      "range",
    );
    yield entries;
    if (!more || entries.length === 0) return;
    after = entries.at(-1)!.key;
  }
}
