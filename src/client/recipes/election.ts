/**
 * Elections: who holds the lock of that name leads, and says something that others can read.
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

/** That this process leads; {@linkcode campaign} gives it. */
export class Leadership extends HeldLock {
  /** Says something else to those who observe the election. */
  async proclaim(value: BytesOrText): Promise<void> {
    const lifetime = { type: "lease", leaseId: this.leaseId } as const;
    await this.store.put(this.key, value, { condition: { type: "present" }, lifetime });
  }

  /** Leads no more: who waits next does. See {@linkcode KeptLease.release}. */
  async resign(): Promise<void> {
    await this.release();
  }
}

/**
 * Waits until this process leads, behind all who came before.
 *
 * @param value What others read of the leader, such as its address.
 * @throws {AbortedError} If its signal gave up waiting.
 * @example
 * ```ts
 * import { campaign } from "raft";
 *
 * const leadership = await campaign(store, "primary", "10.0.0.1:80");
 * leadership.lost.addEventListener("abort", () => console.log("stop to lead at once"));
 * await leadership.proclaim("10.0.0.1:8080");
 * await leadership.resign();
 * ```
 */
export async function campaign(
  store: LockStore,
  name: string,
  value: BytesOrText,
  options: Omit<LockOptions, "value"> = {},
): Promise<Leadership> {
  const lock = await acquireLock(store, name, { ...options, value });
  return new Leadership(store, name, lock, lock.lease);
}

/**
 * Tells who leads, now and whenever that or what the leader says has changed; null where nobody
 * does. Who is slow to take it is told the last state, and not all that came between.
 *
 * @example
 * ```ts
 * import { campaign, observeElection } from "raft";
 *
 * await campaign(store, "primary", "10.0.0.1:80");
 * for await (const leader of observeElection(store, "primary")) {
 *   if (leader === null) continue;
 *   console.log(new TextDecoder().decode(leader.value), "leads");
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
  let told: string | null | undefined;
  let patience = {};
  for (;;) {
    try {
      await using watch = store.watchPrefix(`${name}/`, { ...options, ...patience });
      await watch.ready();
      // From now on a cluster that is away comes back.
      patience = { timeoutMs: Infinity };
      for (;;) {
        const [leader = null] = await lockPlaces(store, name, { ...options, ...patience });
        const state = leader && `${leader.key} ${leader.value.join()}`;
        if (state !== told) yield leader;
        told = state;
        // Others come and go behind it, and nothing changes by that.
        for (;;) {
          const { value: change, done } = await watch.next();
          if (done === true) return;
          if (leader === null || decoder.decode(change.key) === leader.key) break;
        }
      }
    } catch (error) {
      // So much has changed at once that the history does not hold it: look again.
      if (!(error instanceof RevisionCompactedError)) throw error;
    }
  }
}
