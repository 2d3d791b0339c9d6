/**
 * Simulated clients that compete for locks, write under their fencing tokens, and then release or
 * lose the locks.
 *
 * Sometimes a holder is partitioned for longer than the TTL of its lock, so that its writes arrive
 * after the lock has expired.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import { acquireLock, type HeldLock, tryLock } from "../../../client/recipes/lock.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { isExpectedError } from "../expected_error.ts";
import { MixedClient, type MixedOptions, pauseRandomly } from "./workload.ts";

/** Each client that holds or waits for a lock has a key under `NAME/`. */
export const LOCKS = ["lock/1", "lock/2"] as const;
/** The limits that the contenders choose from. The second lock is a semaphore with mixed limits. */
const LIMITS = { "lock/1": [1], "lock/2": [1, 2, 2, 2, 3] } as const;
/**
 * A lock protects the key with this prefix and the lock's name. The value is the fencing token and
 * the writer's name.
 */
export const GUARDED = "guarded/";

const TTLS_MS = [600, 1_500, 3_000] as const;
const TIMEOUT_MS = 5_000;
const WRITES_MAX = 8;
const WORK_MS_MAX = 300;
const CUT_CHANCE = 0.2;

/**
 * `calledCount` counts attempts to acquire a lock. `answeredCount` counts successful writes under a
 * lock.
 */
export class SimulatedHolder extends MixedClient {
  idle = false;
  stopping = false;
  readonly #store: KeyValueClient;
  /** The handles of the presumed holders, with the limits that they chose. Shared by all clients. */
  readonly #heldLocks: Map<HeldLock, number>;

  constructor(name: string, options: MixedOptions, holders: Map<HeldLock, number>) {
    super(name, options);
    this.#heldLocks = holders;
    this.#store = new KeyValueClient(this.worker.client);
    this.#runLockLoop().catch(options.found);
  }

  async #runLockLoop(): Promise<void> {
    const { prng, client } = this.worker;
    while (!this.stopping) {
      try {
        const name = prng.pick(LOCKS);
        const limit = prng.pick<number>(LIMITS[name]);
        const lock = await this.#acquireLock(name, limit);
        if (lock !== null) await this.#holdLock(lock, limit);
      } catch (error) {
        if (!isExpectedError(error)) throw error;
      }
      await pauseRandomly(this.worker, WORK_MS_MAX);
    }
    client.close();
    this.idle = true;
  }

  async #acquireLock(name: string, limit: number): Promise<HeldLock | null> {
    const { prng, runtime } = this.worker;
    this.calledCount += 1;
    const timeout = new AbortController();
    const timer = runtime.clock.setTimer(() => timeout.abort(), TIMEOUT_MS);
    const options = { ttlMs: prng.pick(TTLS_MS), limit, runtime, signal: timeout.signal };
    try {
      return await (prng.chance(0.3) ? tryLock : acquireLock)(this.#store, name, options);
    } finally {
      runtime.clock.clearTimer(timer);
    }
  }

  /** Throws if a lock has more holders than the limit of one of them allows. */
  #checkHolderCount(name: string): void {
    const holders = [...this.#heldLocks].filter(([one]) => one.name === name && !one.lost.aborted);
    const limit = Math.min(...holders.map(([, chosen]) => chosen));
    if (holders.length <= limit) return;
    throw new PropertyViolation(
      "Lock",
      `${this.worker.name} has acquired ${name}, whose limit is ${limit}, but the holders with the ` +
        `tokens ${holders.map(([{ token }]) => token).join(", ")} all believe that they hold it`,
    );
  }

  async #holdLock(lock: HeldLock, limit: number): Promise<void> {
    const { prng } = this.worker;
    this.#heldLocks.set(lock, limit);
    if (this.options.clocksAgree) this.#checkHolderCount(lock.name);
    if (prng.chance(CUT_CHANCE)) this.#isolateClient(2 * lock.lease.ttlMs);
    for (let left = prng.range(1, WRITES_MAX); left > 0 && !this.stopping; left -= 1) {
      // Sometimes keep writing after the lock is lost, to check that fencing rejects those writes.
      if (lock.lost.aborted && prng.chance(0.5)) break;
      await this.#writeUnderLock(lock);
      await pauseRandomly(this.worker, WORK_MS_MAX);
    }
    this.#heldLocks.delete(lock);
    await lock.release();
  }

  async #writeUnderLock(lock: HeldLock): Promise<void> {
    try {
      const { succeeded } = await this.#store.transaction({
        compare: [lock.isHeld],
        then: [{ put: GUARDED + lock.name, value: `${lock.token} ${this.worker.name}` }],
      });
      if (succeeded) this.answeredCount += 1;
    } catch (error) {
      if (!isExpectedError(error)) throw error;
    }
  }

  #isolateClient(lastsMs: number): void {
    const { world } = this.options;
    const { name } = this.worker;
    const to = world.machines.filter((machine) => machine.name !== name).map(({ name }) => name);
    const selection = { from: [name], to, bothWays: true };
    world.network.cut(selection);
    world.scheduler.schedule(() => world.network.mend(selection), lastsMs);
  }
}
