/**
 * Limits the memory used by concurrent reads of large ranges. Each range is held in memory as a
 * whole, and its response stays in memory until the client has read it. Therefore:
 *
 * - Clients that request a range that is being read, or was just read, share one result and its
 *   encoded bytes.
 * - Different ranges are read a few at a time, in arrival order. Reading all of them concurrently
 *   would delay every response.
 * - New responses wait while clients have too much unread data, unless those clients have stopped
 *   reading.
 *
 * @module
 */
import { RANGES_HELD_BYTES_MAX, RANGES_PARALLEL_MAX } from "../../../../base/limits.ts";
import { nextTurn, sleep } from "../../../../base/runtime/next_turn.ts";
import { toByteString } from "../../../../base/text/byte_string.ts";
import type { KvRange } from "../../../../wire/key_value/kv_messages.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import type { FoundRange } from "./key_value_requests.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";

/** How often to check whether clients have read their pending responses. */
const CHECK_MS = 10;
/**
 * Clients count as stalled if they read fewer than `READ_BYTES` within `IDLE_CHECKS_MAX` checks.
 * The limit counts checks, so clients get more time if the node is busy.
 */
const READ_BYTES = 64 * 1024;
const IDLE_CHECKS_MAX = 50;
/** How long a result is cached for other clients. */
const CACHE_MS = 1_000;

/** Admits waiting callers in FIFO order. */
class Semaphore {
  #freeSlots: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#freeSlots = count;
  }

  async run<Result>(task: () => Promise<Result>): Promise<Result> {
    if (this.#freeSlots > 0) this.#freeSlots -= 1;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    try {
      return await task();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#freeSlots += 1;
      else next();
    }
  }
}

const NOTHING = (): void => {};

export class RangeLimiter {
  static readonly #byNode = new WeakMap<EtcdNode, RangeLimiter>();
  readonly #node: EtcdNode;
  /** The reads in progress and the last completed read, by serialized request. */
  readonly #readsByRequest = new Map<string, Promise<FoundRange>>();
  /** Evicts the last completed read. Only one result is cached, because results are large. */
  #evictLast = NOTHING;
  readonly #readSlots = new Semaphore(RANGES_PARALLEL_MAX);
  readonly #responseSlots = new Semaphore(1);
  /** The number of unread bytes at the last significant change. */
  #lastUnreadBytes = 0;
  #idleChecks = 0;

  private constructor(node: EtcdNode) {
    this.#node = node;
  }

  static forNode(node: EtcdNode): RangeLimiter {
    let limiter = this.#byNode.get(node);
    if (limiter === undefined) this.#byNode.set(node, limiter = new RangeLimiter(node));
    return limiter;
  }

  /**
   * Returns the result of `read`, or shares the result of an identical read by another client.
   * Resolves when the response may be sent. `isSorted` is part of the cache key, because a result
   * that still needs sorting cannot serve as a final response.
   */
  async readShared(
    range: KvRange,
    { revision, isSorted }: { readonly revision: number; readonly isSorted: boolean },
    read: () => Promise<FoundRange>,
  ): Promise<FoundRange> {
    const { key, end } = range.keys;
    const name = JSON.stringify([
      { ...range, keys: [key, end].map(toByteString) },
      revision,
      isSorted,
    ]);
    for (let theirs = this.#readsByRequest.get(name);; theirs = this.#readsByRequest.get(name)) {
      if (theirs === undefined) return await this.#startSharedRead(name, read);
      // The other read may fail because its client disconnected, so try again.
      const result = await theirs.catch((error) => {
        // Otherwise each waiting client would read the range up to the same limit.
        const isTooLarge = error instanceof EtcdError &&
          error.status === GRPC_STATUS.resourceExhausted;
        if (isTooLarge) throw error;
        return null;
      });
      if (result === null) continue;
      await this.#responseSlots.run(async () => {
        // Yield so that the previous response is sent and counted in `heldBytes` first.
        await nextTurn(this.#node.clock);
        await this.#untilResponsesDrain();
      });
      return result;
    }
  }

  /** Runs `read` under the concurrency and memory limits, without sharing its result. */
  async readUnshared<Result>(read: () => Promise<Result>): Promise<Result> {
    return await this.#readSlots.run(async () => {
      await this.#untilResponsesDrain();
      return await read();
    });
  }

  async #startSharedRead(name: string, read: () => Promise<FoundRange>): Promise<FoundRange> {
    const reading = this.readUnshared(read);
    this.#readsByRequest.set(name, reading);
    try {
      return await reading;
    } catch (error) {
      this.#readsByRequest.delete(name);
      throw error;
    } finally {
      this.#cacheResult(name, reading);
    }
  }

  #cacheResult(name: string, reading: Promise<FoundRange>): void {
    this.#evictLast();
    const { clock } = this.#node;
    const timer = clock.setTimer(() => this.#evictLast(), CACHE_MS);
    this.#evictLast = () => {
      this.#evictLast = NOTHING;
      clock.clearTimer(timer);
      if (this.#readsByRequest.get(name) === reading) this.#readsByRequest.delete(name);
    };
  }

  async #untilResponsesDrain(): Promise<void> {
    const { clock, budgets, responses } = this.#node;
    const heldBytesMax = Math.min(RANGES_HELD_BYTES_MAX, budgets.bytesMax("unsentReads"));
    for (;;) {
      const { heldBytes } = this.#node;
      const isRead = heldBytes <= this.#lastUnreadBytes - READ_BYTES;
      if (isRead) this.#idleChecks = 0;
      if (isRead || heldBytes > this.#lastUnreadBytes) this.#lastUnreadBytes = heldBytes;
      const hasRoom = heldBytes <= heldBytesMax && responses?.hasRoom("unsentResults") !== false;
      if (hasRoom || this.#idleChecks >= IDLE_CHECKS_MAX) return;
      this.#idleChecks += 1;
      await sleep(clock, CHECK_MS);
    }
  }
}
