/**
 * Restores deleted keys. A key is restored only if it does not exist and has not expired.
 *
 * Entries in the wait queue of a lock are not restored by default. Their owner has already been
 * notified of the deletion, so a restored entry would block all other waiters until its lease
 * expires.
 *
 * A key is treated as a queue entry if its name ends with its lease id and the same lease has no
 * ordinary key in the same folder. The second condition is needed because one of `users/1` to
 * `users/9` may match its lease id by chance.
 *
 * @module
 */
import {
  ConditionFailedError,
  LeaseNotFoundError,
} from "../../../client/key_value/key_value_response.ts";
import { isLockQueueKey } from "../../../client/recipes/lock.ts";
import { DeniedError } from "../../../base/errors.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import { singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { KvCopiedEntry, KvLifetime } from "../../../wire/key_value/kv_messages.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import type { CommandContext } from "../../command.ts";
import { PutWindow } from "../import/put_window.ts";
import { copyPage } from "./key_copies.ts";

/**
 * The result for one key:
 *
 * - `restored`: the key was restored.
 * - `written`: skipped, because the key was written again after the deletion.
 * - `ended`: skipped, because its lease or TTL has expired or belongs to another cluster.
 * - `places`: skipped, because the key looks like an entry in a lock queue.
 */
export type KeyRestoreOutcome = "restored" | "written" | "ended" | "places";

export interface KeyRestoreOptions {
  /** Keys that were created again after the deletion, as byte strings. */
  readonly created: ReadonlySet<string>;
  /**
   * True if the keys come from another cluster, whose lease ids and log time are not valid here.
   */
  readonly isFromOtherCluster: boolean;
  /** True to also restore keys that look like entries in a lock queue. */
  readonly withPlaces: boolean;
  readonly dryRun: boolean;
}

export type Entries = AsyncIterable<KvCopiedEntry> | Iterable<KvCopiedEntry>;

/** Returns an id for the key's lease and its name up to the last slash. */
function leaseFolderId({ key, leaseId }: KvCopiedEntry): string {
  return `${leaseId} ${toByteString(key).replace(/[^/]*$/, "")}`;
}

/**
 * Turns a denied read into false. A lease with keys that this user may not read is not treated as
 * the lease of a lock.
 */
function falseIfDenied(error: unknown): false {
  if (error instanceof DeniedError) return false;
  throw error;
}

export class KeyRestorer {
  readonly counts: Record<KeyRestoreOutcome, number> = {
    restored: 0,
    written: 0,
    ended: 0,
    places: 0,
  };
  firstQueueKey: Uint8Array | null = null;
  /** Keys that are named like lock queue entries. They are classified after all other keys. */
  readonly #possibleQueueEntries: KvCopiedEntry[] = [];
  /** The folders in which a lease has ordinary keys. */
  readonly #ordinaryKeyFolders = new Set<string>();
  readonly #context: CommandContext;
  readonly #store: KeyValueAccess;
  readonly #options: KeyRestoreOptions;
  readonly #requestOptions: { readonly timeoutMs: number };
  #skipQueueCheck: boolean;
  /** The cluster's log time minus this process's clock. */
  #logTimeOffsetMs: Promise<number> | null = null;

  constructor(context: CommandContext, store: KeyValueAccess, options: KeyRestoreOptions) {
    this.#context = context;
    this.#store = store;
    this.#options = options;
    this.#skipQueueCheck = options.withPlaces;
    this.#requestOptions = { timeoutMs: context.globals.timeoutMs };
  }

  async run(entries: Entries, progress: (done: number) => void): Promise<void> {
    await this.#putAll(entries, progress);
    const others = this.#possibleQueueEntries.filter((entry) =>
      this.#ordinaryKeyFolders.has(leaseFolderId(entry))
    );
    this.#skipQueueCheck = true;
    await this.#putAll(others, () => {});
    this.counts.places = this.#possibleQueueEntries.length - others.length;
    this.firstQueueKey =
      this.#possibleQueueEntries.find((one) => !this.#ordinaryKeyFolders.has(leaseFolderId(one)))
        ?.key ?? null;
  }

  async #putAll(entries: Entries, progress: (done: number) => void): Promise<void> {
    const window = new PutWindow();
    let recordNumber = 0;
    try {
      for await (const entry of entries) {
        const { key, value } = entry;
        const send = async (): Promise<void> => {
          const outcome = await this.#restoreKey(entry);
          if (outcome !== "places") this.counts[outcome] += 1;
        };
        recordNumber += 1;
        if (!await window.add({ recordNumber, key, bytes: key.length + value.length, send })) break;
        progress(recordNumber);
      }
    } finally {
      await window.drain();
    }
    if (window.failure !== null) throw window.failure.error;
  }

  async #restoreKey(entry: KvCopiedEntry): Promise<KeyRestoreOutcome> {
    const { key, value, leaseId, deadlineMs } = entry;
    const { created, isFromOtherCluster, dryRun } = this.#options;
    const store = this.#store;
    if (created.has(toByteString(key))) return "written";
    if (isFromOtherCluster && leaseId + deadlineMs > 0) return "ended";
    let lifetime: { readonly lifetime?: KvLifetime } = {};
    if (deadlineMs > 0) {
      const aheadMs = await (this.#logTimeOffsetMs ??= this.#readLogTimeOffset(key));
      const ttlMs = Math.ceil(deadlineMs - aheadMs - this.#context.host.nowMs());
      if (ttlMs <= 0) return "ended";
      lifetime = { lifetime: { type: "ttl", ttlMs } };
    }
    try {
      if (leaseId > 0) {
        if (await this.#deferIfQueueEntry(entry)) return "places";
        if (dryRun) {
          await store.lease(leaseId, { ...this.#requestOptions, limit: 1 }).catch(falseIfDenied);
        }
        lifetime = { lifetime: { type: "lease", leaseId } };
      }
      if (dryRun) {
        return await store.getItem(key, this.#requestOptions) === null ? "restored" : "written";
      }
      await store.put(key, value, {
        ...this.#requestOptions,
        ...lifetime,
        condition: { type: "absent" },
      });
      return "restored";
    } catch (error) {
      if (error instanceof ConditionFailedError) return "written";
      if (error instanceof LeaseNotFoundError) return "ended";
      throw error;
    }
  }

  async #deferIfQueueEntry(entry: KvCopiedEntry): Promise<boolean> {
    if (this.#skipQueueCheck) return false;
    const isQueued = await isLockQueueKey(this.#store, entry, this.#requestOptions).catch(
      falseIfDenied,
    );
    if (isQueued) this.#possibleQueueEntries.push(entry);
    else this.#ordinaryKeyFolders.add(leaseFolderId(entry));
    return isQueued;
  }

  async #readLogTimeOffset(key: Uint8Array): Promise<number> {
    // Commit a no-op entry first. A follower knows the log time only as of its last log entry.
    await this.#store.deletePrefix(key, { ...this.#requestOptions, dryRun: true });
    const { logTimeMs } = await copyPage(this.#context, { keys: singleKeyRange(key), revision: 0 });
    return logTimeMs - this.#context.host.nowMs();
  }
}
