/**
 * Long ranges as they are sent: a page of keys at a time becomes bytes, and others have their turn
 * in between.
 *
 * @module
 */
import { LIST_BYTES_MAX, LIST_ITEMS_MAX } from "../../../limits.ts";
import { nextTurn } from "../../../runtime/next_turn.ts";
import { answerBytesOf } from "../../../state_machine/key_value/key_value_range.ts";
import { type KeyValue, RangeResponse } from "../../../wire/etcd/key_value_messages.ts";
import type { KvEntry, KvRangeResult } from "../../../wire/messages/kv_messages.ts";
import { encodeMessage } from "../../../wire/protobuf/binary.ts";
import { EncodedItems } from "../../../wire/protobuf/encoded_items.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import { etcdKeyValue } from "./etcd_key_value.ts";

const NO_BYTES: KvEntry["value"] = new Uint8Array(0);

/** What a range found, whose keys are in binary form where they are more than a page. */
export interface FoundRange extends KvRangeResult {
  /** All keys; there are no `entries` then. */
  readonly encoded?: EncodedItems<KeyValue>;
}

/** Writes a page of keys. */
export function encodeKeys({ leaseIds }: EtcdNode, entries: readonly KvEntry[]): Uint8Array {
  const kvs = entries.map((entry) => etcdKeyValue(entry, leaseIds));
  return encodeMessage(RangeResponse, { kvs });
}

/** Writes what is there as a whole already, page by page; `isAtOnce` without a turn for others. */
export async function encodeInTurns(
  node: EtcdNode,
  entries: readonly KvEntry[],
  { withValues, isAtOnce }: { readonly withValues: boolean; readonly isAtOnce: boolean },
): Promise<EncodedItems<KeyValue>> {
  const pieces: Uint8Array[] = [];
  let page: KvEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    const sent = withValues ? entry : { ...entry, value: NO_BYTES };
    page.push(sent);
    bytes += answerBytesOf(sent);
    if (page.length < LIST_ITEMS_MAX && bytes < LIST_BYTES_MAX) continue;
    pieces.push(encodeKeys(node, page));
    page = [];
    bytes = 0;
    if (!isAtOnce) await nextTurn(node.clock);
  }
  if (page.length > 0) pieces.push(encodeKeys(node, page));
  return new EncodedItems(pieces);
}
