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
  /** The handle of the presumed holder of each lock, by lock name. Shared by all clients. */
  readonly #heldLocks: Map<string, HeldLock>;

  constructor(name: string, options: MixedOptions, holders: Map<string, HeldLock>) {
    super(name, options);
    this.#heldLocks = holders;
    this.#store = new KeyValueClient(this.worker.client);
    this.#runLockLoop().catch(options.found);
  }

  async #runLockLoop(): Promise<void> {
    const { prng, client } = this.worker;
    while (!this.stopping) {
      try {
        const lock = await this.#acquireLock(prng.pick(LOCKS));
        if (lock !== null) await this.#holdLock(lock);
      } catch (error) {
        if (!isExpectedError(error)) throw error;
      }
      await pauseRandomly(this.worker, WORK_MS_MAX);
    }
    client.close();
    this.idle = true;
  }

  async #acquireLock(name: string): Promise<HeldLock | null> {
    const { prng, runtime } = this.worker;
    this.calledCount += 1;
    const timeout = new AbortController();
    const timer = runtime.clock.setTimer(() => timeout.abort(), TIMEOUT_MS);
    const options = { ttlMs: prng.pick(TTLS_MS), runtime, signal: timeout.signal };
    try {
      return await (prng.chance(0.3) ? tryLock : acquireLock)(this.#store, name, options);
    } finally {
      runtime.clock.clearTimer(timer);
    }
  }

  async #holdLock(lock: HeldLock): Promise<void> {
    const { prng } = this.worker;
    const before = this.#heldLocks.get(lock.name);
    if (before?.lost.aborted === false && this.options.clocksAgree) {
      throw new PropertyViolation(
        "Lock",
        `${this.worker.name} holds ${lock.name} with token ${lock.token}, but the holder with ` +
          `token ${before.token} was not notified that it lost the lock`,
      );
    }
    this.#heldLocks.set(lock.name, lock);
    if (prng.chance(CUT_CHANCE)) this.#isolateClient(2 * lock.lease.ttlMs);
    for (let left = prng.range(1, WRITES_MAX); left > 0 && !this.stopping; left -= 1) {
      // Sometimes keep writing after the lock is lost, to check that fencing rejects those writes.
      if (lock.lost.aborted && prng.chance(0.5)) break;
      await this.#writeUnderLock(lock);
      await pauseRandomly(this.worker, WORK_MS_MAX);
    }
    if (this.#heldLocks.get(lock.name) === lock) this.#heldLocks.delete(lock.name);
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
