import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { LIST_BYTES_MAX } from "../../../src/base/limits.ts";
import type { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import {
  acquireLock,
  type HeldLock,
  isLockQueueKey,
  LIMIT_SUFFIX,
  lockPlaces,
  tryLock,
} from "../../../src/client/recipes/lock.ts";
import { RecipeWorld } from "./recipe_world.ts";

/** Contenders for one lock, which are numbered in the order of their arrival. */
class Contenders extends RecipeWorld {
  readonly locks = new Map<number, HeldLock>();
  readonly user = this.client("user");
  #count = 0;

  async join(limits: readonly number[], value = ""): Promise<void> {
    const { store, runtime } = this.user;
    for (const limit of limits) {
      const number = this.#count += 1;
      const options = { limit, value, runtime, ttlMs: 600_000 };
      void acquireLock(store, "a", options).then((lock) => this.locks.set(number, lock));
      await this.pass(300);
    }
  }

  /** Releases the locks at the same time, and returns the holders afterwards. */
  async release(...numbers: readonly number[]): Promise<number[]> {
    await this.settle(Promise.all(numbers.map((number) => this.locks.get(number)!.release())));
    for (const number of numbers) this.locks.delete(number);
    await this.pass(300);
    return this.holders;
  }

  get holders(): number[] {
    return [...this.locks.keys()].sort((a, b) => a - b);
  }
}

async function contenders(limits: readonly number[], value = ""): Promise<Contenders> {
  const world = new Contenders(1);
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  await world.join(limits, value);
  return world;
}

interface QueueWork {
  /** The reads of the whole queue. A waiter makes one when it joins, and one for each wake-up. */
  listings: number;
  watches: number;
  /** The changes that the watches have delivered. */
  events: number;
}

/** Counts the work that locks cause through this store from now on. */
function countWork(store: KeyValueClient): QueueWork {
  const work = { listings: 0, watches: 0, events: 0 };
  const transaction = store.transaction.bind(store);
  store.transaction = (request, options) => {
    if (request.then?.some((step) => "list" in step)) work.listings += 1;
    return transaction(request, options);
  };
  const watchPrefix = store.watchPrefix.bind(store);
  store.watchPrefix = (prefix, options) => {
    work.watches += 1;
    const watch = watchPrefix(prefix, options);
    const next = watch.next.bind(watch);
    watch.next = async () => {
      const result = await next();
      if (!result.done) work.events += 1;
      return result;
    };
    return watch;
  };
  return work;
}

describe("the queue of a semaphore", () => {
  it("wakes each waiter once if the holders leave in order", async () => {
    const count = 40;
    const world = await contenders([]);
    const work = countWork(world.user.store);
    await world.join(Array(count).fill(2));
    assert.equal(work.listings, count);
    for (let number = 1; number <= count - 2; number += 1) {
      assert.deepEqual(await world.release(number), [number + 1, number + 2]);
    }
    assert.equal(work.listings - count, count - 2);
    // A prefix such as `a/3` also matches a few later keys, such as `a/31`.
    assert.ok(work.events <= 5 * count, `${work.events} events`);
  });

  it("wakes each waiter at most twice if the holders leave in reverse order", async () => {
    const limit = 12;
    const world = await contenders(Array(2 * limit).fill(limit));
    const work = countWork(world.user.store);
    for (let number = limit; number >= 1; number -= 1) {
      const holders = await world.release(number);
      assert.deepEqual([holders.length, holders.at(-1)], [limit, 2 * limit + 1 - number]);
    }
    assert.ok(work.listings <= 2 * limit, `${work.listings} listings`);
  });

  it("wakes only the waiters directly after a waiter that leaves, and admits none of them", async () => {
    const world = await contenders(Array(10).fill(2));
    const { store } = world.user;
    const places = await world.settle(lockPlaces(store, "a"));
    const work = countWork(store);
    await world.settle(store.delete(places[2]!.key));
    await world.pass(300);
    assert.equal(work.listings, 2);
    assert.deepEqual(world.holders, [1, 2]);
  });

  it("notices an entry that is deleted just before the watches start", async () => {
    const world = await contenders([2, 2]);
    const { store } = world.user;
    const transaction = store.transaction.bind(store);
    store.transaction = async (request, options) => {
      const result = await transaction(request, options);
      if (request.then?.some((step) => "list" in step)) await world.locks.get(1)!.release();
      return result;
    };
    await world.join([2]);
    assert.ok(world.locks.has(3));
  });

  it("uses few watches for a large limit, and still notices each holder that leaves", async () => {
    const limit = 130;
    const world = await contenders(Array(limit).fill(limit));
    const work = countWork(world.user.store);
    await world.join([limit]);
    assert.ok(work.watches <= 16, `${work.watches} watches`);
    await world.join([limit, limit]);
    for (const [released, number] of [1, 70, limit].entries()) {
      const holders = await world.release(number);
      assert.deepEqual([holders.length, holders.at(-1)], [limit, limit + released + 1]);
    }
  });
});

describe("a lock with a limit", () => {
  it("admits that many holders in order of arrival, whichever holder leaves", async () => {
    const world = await contenders([3, 3, 3, 3, 3, 3, 3]);
    assert.deepEqual(world.holders, [1, 2, 3]);
    const places = await world.settle(lockPlaces(world.user.store, "a"));
    assert.equal(places.map(({ isHolder }) => Number(isHolder)).join(""), "1110000");
    assert.deepEqual(
      world.holders.map((n) => world.locks.get(n)!.token),
      places.slice(0, 3).map(({ token }) => token),
    );
    assert.deepEqual(await world.release(2), [1, 3, 4]);
    assert.deepEqual(await world.release(1, 4), [3, 5, 6]);
    assert.deepEqual(await world.release(6), [3, 5, 7]);
  });

  it("never exceeds the limit of an earlier holder, and lets no contender overtake", async () => {
    const world = await contenders([2, 5, 5, 1, 5, 5]);
    assert.deepEqual(world.holders, [1, 2]);
    assert.deepEqual(await world.release(1), [2, 3]);
    assert.deepEqual(await world.release(3), [2]);
    assert.deepEqual(await world.release(2), [4]);
    assert.deepEqual(await world.release(4), [5, 6]);
  });

  it("finds a limit that is on the page after its entry", async () => {
    const world = await contenders([2], "x".repeat(LIST_BYTES_MAX));
    await world.join([2]);
    await world.until(() => world.holders.length === 2, { what: "two holders" });
    assert.deepEqual([...world.locks.values()].map(({ limit }) => limit), [2, 2]);
  });

  it("is acquired by tryLock only while it has a free slot", async () => {
    const world = await contenders([2]);
    const { store, runtime } = world.user;
    const attempt = (limit: number) => world.settle(tryLock(store, "a", { limit, runtime }));
    assert.equal(await attempt(1), null);
    assert.equal((await attempt(3))?.limit, 3);
    assert.equal(await attempt(3), null);
    for (const limit of [0, 1.5, NaN]) await assert.rejects(attempt(limit), InvalidRequestError);
  });

  it("has limit keys that count as part of the queue, so that undelete skips them", async () => {
    const world = await contenders([2]);
    const { key, leaseId } = world.locks.get(1)!;
    const entry = { key: new TextEncoder().encode(key + LIMIT_SUFFIX), leaseId };
    assert.equal(await world.settle(isLockQueueKey(world.user.store, entry, {})), true);
  });
});
