/**
 * An index of the keys that may be an entry in the queue of a lock, or the record of a `runOnce`
 * job. Such keys can have any prefix. The index is derived from the table, and is never stored.
 *
 * @module
 */
import { endOfRange } from "../../client/key_value/key_range.ts";
import { fromByteString, toByteString } from "../../core/state_machine/byte_string.ts";
import type { KvKeys } from "../../core/wire/messages/kv_messages.ts";
import { bigEndianWord, type EntryId, type EntryPages } from "./entry_pages.ts";
import { createOrderedMap, type KeyAttachment } from "./key_value_leases.ts";

/** The name of a queue entry ends with the id of its lease. */
const QUEUE_ENTRY = /\/-?[0-9a-f]+$/;
/** The last four bytes of a job's record. Comparing one word keeps other puts fast. */
const RECORD_END = bigEndianWord(fromByteString("once"), 0, 4);

export class LockKeys {
  readonly #pages: EntryPages;
  readonly #names = createOrderedMap<null>();

  constructor(pages: EntryPages) {
    this.#pages = pages;
  }

  add(id: EntryId, attachment: KeyAttachment | null): void {
    const name = this.#indexedName(id, attachment);
    if (name !== null) this.#names.set(name, null);
  }

  remove(id: EntryId): void {
    const name = this.#indexedName(id, this.#pages.attachmentOf(id));
    if (name !== null) this.#names.delete(name);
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
    return lastWord === RECORD_END ? toByteString(pages.key(id)) : null;
  }
}
