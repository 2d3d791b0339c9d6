/**
 * Changes as the watches of etcd's API tell them.
 *
 * Thousands of watches may be told of the same change, and it has the same bytes in all their
 * messages. So these are made once, and wait for slow readers once: a message is a few bytes of its
 * own in front of what all share.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import type { LeaseIds } from "../../../../core/state_machine/lease_ids.ts";
import { type Event, WatchResponse } from "../../../../core/wire/etcd/watch_messages.ts";
import type { KvChange } from "../../../../core/wire/messages/kv_messages.ts";
import { encodeMessage } from "../../../../core/wire/protobuf/binary.ts";
import type { Sendable } from "../../../../core/wire/protobuf/message_type.ts";
import type { SharedFields } from "../etcd_calls.ts";
import { etcdKeyValue } from "../key_value/key_value_requests.ts";

/** About how many bytes are made at a time: a further change is the beginning of the next. */
const BLOCK_BYTES = 64 * 1024;

/** An event in binary form, as a part of what was made with it. */
interface EventBytes {
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** That of each change which somebody may still tell of. */
const made = new WeakMap<KvChange, EventBytes>();

export class WatchEvents implements SharedFields<WatchResponse> {
  readonly #changes: readonly KvChange[];
  readonly #leaseIds: LeaseIds;

  /** Tells of these changes, to which nobody writes. */
  constructor(changes: readonly KvChange[], leaseIds: LeaseIds) {
    this.#changes = changes;
    this.#leaseIds = leaseIds;
  }

  /** See {@linkcode SharedFields}. */
  get value(): Sendable<WatchResponse> {
    return { events: this.#changes.map((change) => eventOf(change, this.#leaseIds)) };
  }

  /** See {@linkcode SharedFields}. */
  get pieces(): readonly Uint8Array[] {
    const pieces: Uint8Array[] = [];
    let { block, start, end } = this.#bytesOf(0);
    for (let index = 1; index < this.#changes.length; index += 1) {
      const next = this.#bytesOf(index);
      if (next.block !== block || next.start !== end) {
        pieces.push(block.subarray(start, end));
        ({ block, start } = next);
      }
      ({ end } = next);
    }
    pieces.push(block.subarray(start, end));
    return pieces;
  }

  #bytesOf(index: number): EventBytes {
    const known = made.get(this.#changes[index]!);
    if (known !== undefined) return known;
    this.#make(index);
    return made.get(this.#changes[index]!)!;
  }

  /** Makes the bytes of some changes in one piece. */
  #make(first: number): void {
    const events: Uint8Array[] = [];
    let bytes = 0;
    for (let index = first; index < this.#changes.length && bytes < BLOCK_BYTES; index += 1) {
      const change = this.#changes[index]!;
      if (made.has(change)) break;
      const event = encodeMessage(WatchResponse, { events: [eventOf(change, this.#leaseIds)] });
      events.push(event);
      bytes += event.length;
    }
    const block = events.length === 1 ? events[0]! : joinBytes(events);
    let start = 0;
    for (const [index, { length }] of events.entries()) {
      made.set(this.#changes[first + index]!, { block, start, end: start + length });
      start += length;
    }
  }
}

function eventOf(change: KvChange, leaseIds: LeaseIds): Sendable<Event> {
  const { op, key, revision, previous } = change;
  const prevKv = previous === null ? undefined : etcdKeyValue(previous, leaseIds);
  return op === "put"
    ? { type: "PUT", kv: etcdKeyValue(change, leaseIds), prevKv }
    : { type: "DELETE", kv: { key, modRevision: revision }, prevKv };
}
