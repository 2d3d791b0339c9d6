/**
 * Leader election for applications, built on locks. The holder of the lock with the election's name
 * is the leader, and publishes a value that observers can read.
 *
 * @module
 */
import { RevisionCompactedError } from "../../base/errors.ts";
import type { BytesOrText } from "../../base/types.ts";
import type { QueryOptions } from "../proposer.ts";
import {
  acquireLock,
  checkLockName,
  HeldLock,
  type LockOptions,
  type LockPlace,
  lockPlaces,
  type LockStore,
} from "./lock.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** This process's leadership in an election. Returned by {@linkcode campaign}. */
export class Leadership extends HeldLock {
  /** Publishes a new value to the observers of the election. */
  async proclaim(value: BytesOrText): Promise<void> {
    const lifetime = { type: "lease", leaseId: this.leaseId } as const;
    const condition = { type: "present" } as const;
    await this.store.put(this.key, value, { condition, lifetime, ...this.lease.pin });
  }

  /**
   * Gives up leadership, so that the next candidate becomes the leader. See
   * {@linkcode KeptLease.release}.
   */
  async resign(): Promise<void> {
    await this.release();
  }
}

/**
 * Joins an election and waits until this process is the leader. Candidates become the leader in the
 * order in which they joined.
 *
 * @param value The value that observers see while this process is the leader, such as its address.
 * @throws {AbortedError} If the signal is aborted while the call is waiting.
 * @example
 * ```ts
 * import { campaign } from "raft";
 *
 * const leadership = await campaign(store, "primary", "10.0.0.1:80");
 * leadership.lost.addEventListener("abort", () => console.log("lost leadership, stopping work"));
 * await leadership.proclaim("10.0.0.1:8080");
 * await leadership.resign();
 * ```
 */
export async function campaign(
  store: LockStore,
  name: string,
  value: BytesOrText,
  options: Omit<LockOptions, "value" | "limit"> = {},
): Promise<Leadership> {
  const lock = await acquireLock(store, name, { ...options, value, limit: 1 });
  return new Leadership(store, name, lock, lock.lease);
}

/**
 * Yields the current leader of an election, and yields again whenever the leader or its value
 * changes. Yields null if there is no leader. A slow consumer receives the latest state and may
 * skip intermediate states.
 *
 * @example
 * ```ts
 * import { campaign, observeElection } from "raft";
 *
 * await campaign(store, "primary", "10.0.0.1:80");
 * for await (const leader of observeElection(store, "primary")) {
 *   if (leader === null) continue;
 *   console.log(new TextDecoder().decode(leader.value), "is the leader");
 *   break;
 * }
 * ```
 */
export async function* observeElection(
  store: LockStore,
  name: string,
  options: QueryOptions = {},
): AsyncGenerator<LockPlace | null, void> {
  checkLockName(name);
  let reported: string | null | undefined;
  let timeout = {};
  for (;;) {
    try {
      await using watch = store.watchPrefix(`${name}/`, { ...options, ...timeout });
      await watch.ready();
      // After the first connection, wait through outages instead of timing out.
      timeout = { timeoutMs: Infinity };
      for (;;) {
        const [leader = null] = await lockPlaces(store, name, { ...options, ...timeout });
        const state = leader && `${leader.key} ${leader.value.join()}`;
        if (state !== reported) yield leader;
        reported = state;
        // The keys of waiting candidates do not affect the leader.
        for (;;) {
          const { value: change, done } = await watch.next();
          if (done === true) return;
          if (leader === null || decoder.decode(change.key) === leader.key) break;
        }
      }
    } catch (error) {
      // If the watch fell behind the retained history, start again from the current state.
      if (!(error instanceof RevisionCompactedError)) throw error;
    }
  }
}
