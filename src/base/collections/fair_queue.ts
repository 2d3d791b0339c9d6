/**
 * Requests that wait, of many clients. Where more wait than fit into a batch, each client has its
 * turn, whatever the others ask for: somebody with one request does not wait for the thousands of
 * somebody else. The requests of one client keep their order.
 *
 * @module
 */
import { assert } from "../assert.ts";

/** A lane forgets the requests that were taken out of it when there are so many. */
const TAKEN_KEPT_MAX = 1024;

/** Something that a client waits for. */
interface Request {
  readonly sink: {
    /** Whose turn it is; the sink itself unless given. */
    readonly client?: object;
  };
}

/** The requests of one client; those before `head` were taken. */
interface Lane<Item> {
  readonly client: object;
  items: Item[];
  head: number;
}

/** Takes the requests of each client in turn. */
export class FairQueue<Item extends Request> {
  readonly #lanes = new Map<object, Lane<Item>>();
  /** The lanes in the order of their turns; the first is next. */
  #order: Lane<Item>[] = [];
  /** Lanes of `#order` before this one had their turn. */
  #next = 0;
  #size = 0;

  /** How many wait. */
  get size(): number {
    return this.#size;
  }

  /** Takes requests in. */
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

  /** The request whose turn it is; it stays. */
  peek(): Item {
    const lane = this.#order[this.#next];
    assert(lane !== undefined, "nobody waits");
    return lane.items[lane.head]!;
  }

  /** Takes out the request whose turn it is. */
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
      // The next round, of those who still wait.
      this.#order = this.#order.filter(({ items, head }) => head < items.length);
      this.#next = 0;
    }
    return item;
  }

  /** Takes out everything. */
  takeAll(): Item[] {
    const all: Item[] = [];
    while (this.#size > 0) all.push(this.take());
    return all;
  }
}
