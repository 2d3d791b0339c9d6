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
interface ClientLane<Item> {
  readonly client: object;
  items: Item[];
  head: number;
}

export class FairQueue<Item extends Request> {
  readonly #lanesByClient = new Map<object, ClientLane<Item>>();
  /** The lanes in round-robin order. */
  #roundRobinLanes: ClientLane<Item>[] = [];
  /** The index in `#roundRobinLanes` of the client to serve next. */
  #nextLaneIndex = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  addAll(items: readonly Item[]): void {
    for (const item of items) {
      const client = item.sink.client ?? item.sink;
      const lane = this.#lanesByClient.get(client);
      if (lane === undefined) {
        const added = { client, items: [item], head: 0 };
        this.#lanesByClient.set(client, added);
        this.#roundRobinLanes.push(added);
      } else lane.items.push(item);
    }
    this.#size += items.length;
  }

  /** The queue must not be empty. */
  peek(): Item {
    const lane = this.#roundRobinLanes[this.#nextLaneIndex];
    assert(lane !== undefined, "the queue is empty");
    return lane.items[lane.head]!;
  }

  take(): Item {
    const item = this.peek();
    const lane = this.#roundRobinLanes[this.#nextLaneIndex]!;
    this.#size -= 1;
    lane.head += 1;
    this.#nextLaneIndex += 1;
    if (lane.head === lane.items.length) this.#lanesByClient.delete(lane.client);
    else if (lane.head >= TAKEN_KEPT_MAX) {
      lane.items = lane.items.slice(lane.head);
      lane.head = 0;
    }
    if (this.#nextLaneIndex === this.#roundRobinLanes.length) {
      // Start the next round with the clients that still have requests.
      this.#roundRobinLanes = this.#roundRobinLanes.filter(({ items, head }) =>
        head < items.length
      );
      this.#nextLaneIndex = 0;
    }
    return item;
  }

  takeAll(): Item[] {
    const all: Item[] = [];
    while (this.#size > 0) all.push(this.take());
    return all;
  }
}
