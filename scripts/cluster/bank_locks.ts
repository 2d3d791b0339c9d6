/**
 * Lock holders and watchers that run beside the bank of sql_bank.ts. The holders compete for one
 * lock, and increment a counter while they hold it. Each watcher must receive every increment
 * exactly once, in order.
 *
 * @module
 */
import { randomInt } from "node:crypto";
import {
  acquireLock,
  type HeldLock,
  type KeyValueClient,
  type KeyValueWatch,
  RaftError,
} from "../../mod.ts";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import type { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";

const HOLDERS = 4;
/** Shorter than many faults, so that leases expire. */
const TTL_MS = 3000;
const PAUSE_MS = 20;
const RECOVERY_MS = 60_000;
const COUNTER = "counter";

interface Report {
  count(name: string): void;
  check(holds: boolean, violation: string): void;
}

const numberOf = (value?: Uint8Array): number => Number(new TextDecoder().decode(value));

export class BankLocks {
  readonly #cluster: TestCluster;
  readonly #report: Report;
  readonly #stop = new AbortController();
  readonly #holders: Promise<void>[] = [];
  /** The locks that were acquired and not released. */
  readonly #unreleased = new Set<HeldLock>();
  /** The revision of each acknowledged value of the counter. */
  readonly #acknowledged = new Map<number, number>();
  /** The revisions that each watch has received. The position is the counter's value. */
  readonly #received = new Map<KeyValueWatch, number[]>();
  #lastToken = 0;

  constructor(cluster: TestCluster, report: Report) {
    this.#cluster = cluster;
    this.#report = report;
  }

  async start(): Promise<void> {
    const { store } = await this.#cluster.client();
    // After an upgrade, the cluster refuses keys until it has enabled format 12.
    const look = () => store.get(COUNTER).catch(() => null);
    await eventually({ what: "the keys to be enabled", withinMs: RECOVERY_MS, look });
    const { revision } = await store.put(COUNTER, "0");
    for (const { address } of this.#cluster.nodes) {
      const watch = (await this.#cluster.client([address])).store.watch(COUNTER, {
        from: revision,
      });
      this.#follow(watch).catch((error) => this.#report.check(false, `A watch failed: ${error}`));
    }
    for (let i = 0; i < HOLDERS; i += 1) this.#holders.push(this.#compete());
  }

  /** Waits until the lock has a new holder and the counter has grown. */
  async awaitProgress(event: string): Promise<void> {
    const [token, writes] = [this.#lastToken, this.#acknowledged.size];
    const look = (): true | null =>
      (this.#lastToken > token && this.#acknowledged.size > writes) || null;
    await eventually({ what: `a lock holder after "${event}"`, withinMs: RECOVERY_MS, look });
  }

  /** Stops the holders, and compares what the watchers received with the acknowledged writes. */
  async finish(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#holders);
    const { store } = await this.#cluster.client();
    const last = numberOf((await store.getItem(COUNTER))?.value);
    for (const [watch, revisions] of this.#received) {
      const look = (): true | null => revisions.length > last || null;
      await eventually({ what: `a watcher to receive ${last}`, withinMs: RECOVERY_MS, look });
      watch.close();
      for (const [value, revision] of this.#acknowledged) {
        this.#report.check(revisions[value] === revision, `A watcher missed revision ${revision}`);
      }
    }
  }

  async #follow(watch: KeyValueWatch): Promise<void> {
    const revisions: number[] = [];
    this.#received.set(watch, revisions);
    for await (const change of watch) {
      const [value, expected] = [numberOf(change.value), revisions.length];
      this.#report.check(value === expected, `A watcher received ${value}, expected ${expected}`);
      revisions[value] = change.revision;
      this.#report.count("watched changes");
    }
  }

  async #compete(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const { raft, store } = await this.#cluster.client();
      try {
        for (;;) {
          const lock = await acquireLock(store, "bank", { ttlMs: TTL_MS, signal });
          this.#checkExclusive(lock);
          await this.#increment(store, lock);
          if (randomInt(30) === 0) break;
          this.#unreleased.delete(lock);
          await lock.release();
        }
        this.#report.count("locks abandoned");
      } catch (error) {
        this.#report.check(error instanceof RaftError, `A lock holder failed: ${error}`);
        if (!signal.aborted) this.#report.count(`lock error: ${(error as RaftError).code}`);
      }
      // This acts like a crash of the holder: its successor must wait until the lease expires.
      raft.close();
      await elapse(TTL_MS / 10);
    }
  }

  #checkExclusive(lock: HeldLock): void {
    const { check, count } = this.#report;
    // `lost` is not used here, because it is also aborted if the cluster ends a lease too early.
    for (const { token, lease } of this.#unreleased) {
      check(lease.remainingMs === 0, `The holders with tokens ${token} and ${lock.token} overlap`);
      count("locks acquired after an expiry");
    }
    check(lock.token > this.#lastToken, `Token ${lock.token} follows ${this.#lastToken}`);
    this.#lastToken = lock.token;
    this.#unreleased.clear();
    this.#unreleased.add(lock);
    count("locks acquired");
  }

  /** Only the lock protects these updates, so two holders would write the same value. */
  async #increment(store: KeyValueClient, lock: HeldLock): Promise<void> {
    for (let remaining = randomInt(1, 8); remaining > 0; remaining -= 1) {
      const value = numberOf((await store.getItem(COUNTER))?.value) + 1;
      await elapse(PAUSE_MS);
      const then = [{ put: COUNTER, value: `${value}` }];
      const { succeeded, revision } = await store.transaction({ compare: [lock.isHeld], then });
      if (!succeeded) return this.#report.count("writes rejected after a lost lock");
      this.#report.check(!this.#acknowledged.has(value), `The counter reached ${value} twice`);
      this.#acknowledged.set(value, revision);
      this.#report.count("writes under the lock");
    }
  }
}
