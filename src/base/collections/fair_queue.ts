/**
 * A request queue that serves clients round-robin, so that one request does not wait behind
 * thousands from another client. The requests of each client stay in FIFO order.
 *
 * @module
 */
import { assert } from "../assert.ts";

/** A client's array is compacted after this many requests have been dequeued from it. */
const TAKEN_KEPT_MAX = 1024;

interface Request {
  readonly sink: {
    /** Identifies the client. Default: the sink itself. */
    readonly client?: object;
  };
}

/** The requests of one client. The items before index `head` have already been dequeued. */
interface Lane<Item> {
  readonly client: object;
  items: Item[];
  head: number;
}

export class FairQueue<Item extends Request> {
  readonly #lanes = new Map<object, Lane<Item>>();
  /** The lanes in round-robin order. */
  #order: Lane<Item>[] = [];
  /** The index in `#order` of the client to serve next. */
  #next = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  addAll(items: readonly Item[]): void {
    for (const item of items) {
      const client = item.sink.client ?? item.sink;
      const lane = this.#lanes.get(client);
      if (lane === undefined) {
        const added = { client, items: [item], head: 0 };
        this.#lanes.set(client, added);
        this.#order.push(added);
      } else lane.items.push(item);
    }
    this.#size += items.length;
  }

  /** The queue must not be empty. */
  peek(): Item {
    const lane = this.#order[this.#next];
    assert(lane !== undefined, "the queue is empty");
    return lane.items[lane.head]!;
  }

  take(): Item {
    const item = this.peek();
    const lane = this.#order[this.#next]!;
    this.#size -= 1;
    lane.head += 1;
    this.#next += 1;
    if (lane.head === lane.items.length) this.#lanes.delete(lane.client);
    else if (lane.head >= TAKEN_KEPT_MAX) {
      lane.items = lane.items.slice(lane.head);
      lane.head = 0;
    }
    if (this.#next === this.#order.length) {
      // Start the next round with the clients that still have requests.
      this.#order = this.#order.filter(({ items, head }) => head < items.length);
      this.#next = 0;
    }
    return item;
  }

  takeAll(): Item[] {
    const all: Item[] = [];
    while (this.#size > 0) all.push(this.take());
    return all;
  }
}
