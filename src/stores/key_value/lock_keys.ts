/**
 * An index of the keys that may be an entry in the queue of a lock, or the record of a `runOnce`
 * job. Such keys can have any prefix. The index is derived from the table, and is never stored.
 *
 * @module
 */
import { endOfRange } from "../../client/key_value/key_range.ts";
import { fromByteString, toByteString } from "../../base/text/byte_string.ts";
import type { KvKeys } from "../../wire/key_value/kv_messages.ts";
import { bigEndianWord, type EntryId, type EntryPages } from "./entry_pages.ts";
import { createOrderedMap, type KeyAttachment } from "./key_value_leases.ts";

/** The name of a queue entry ends with the id of its lease. */
const QUEUE_ENTRY = /\/-?[0-9a-f]+$/;
const RECORD_END = fromByteString(".once");
/** Comparing only this word at first keeps other puts fast. */
const RECORD_LAST_WORD = bigEndianWord(RECORD_END, 1, RECORD_END.length);
/** The memory of a name in the index, apart from its characters. */
const NAME_BYTES = 80;

/** Returns the memory that the index needs for a key, unless the key's lease already has the name. */
export function copiedBytesOf(key: Uint8Array): number {
  const isRecord = RECORD_END.every((byte, at) => key.at(at - RECORD_END.length) === byte);
  return isRecord ? NAME_BYTES + key.length : 0;
}

export class LockKeys {
  /** The memory of the copied names. */
  bytes = 0;
  readonly #pages: EntryPages;
  readonly #names = createOrderedMap<null>();

  constructor(pages: EntryPages) {
    this.#pages = pages;
  }

  add(id: EntryId, attachment: KeyAttachment | null): void {
    const name = this.#indexedName(id, attachment);
    if (name === null) return;
    this.#names.set(name, null);
    this.bytes += copiedBytesOf(this.#pages.key(id));
  }

  remove(id: EntryId): void {
    const name = this.#indexedName(id, this.#pages.attachmentOf(id));
    if (name === null) return;
    this.#names.delete(name);
    this.bytes -= copiedBytesOf(this.#pages.key(id));
  }

  /** Yields the keys of a range in ascending order. */
  *keysIn(keys: KvKeys): Generator<Uint8Array, void> {
    const end = endOfRange(keys);
    const endName = end && toByteString(end);
    for (const name of this.#names.keys(toByteString(keys.key))) {
      if (endName !== null && name >= endName) return;
      yield fromByteString(name);
    }
  }

  /** Returns null if the key does not belong in the index. */
  #indexedName(id: EntryId, attachment: KeyAttachment | null): string | null {
    if (attachment?.leaseId && QUEUE_ENTRY.test(attachment.key)) return attachment.key;
    const pages = this.#pages;
    const lastWord = pages.keyWord(id, Math.max(0, pages.keyBytes(id) - 4));
    const isRecord = lastWord === RECORD_LAST_WORD && copiedBytesOf(pages.key(id)) > 0;
    return isRecord ? toByteString(pages.key(id)) : null;
  }
}
