/**
 * The restoration of deleted keys: each is put back only where it is absent and its time is not
 * over.
 *
 * A place in the queue of a lock stays away: who had it has heard that it is gone, and would stand
 * in the way of all others for as long as the lease lives. It is known by its name, which ends with
 * the id of its lease, and by having no key of that lease beside it: of `users/1` to `users/9`, one
 * may be named so by chance.
 *
 * @module
 */
import {
  ConditionFailedError,
  LeaseNotFoundError,
  olderNodeError,
} from "../../../../client/key_value/key_value_answer.ts";
import { belongsToQueue } from "../../../../client/recipes/lock.ts";
import { DeniedError } from "../../../../base/errors.ts";
import { toByteString } from "../../../../core/state_machine/byte_string.ts";
import { keyRange } from "../../../../core/state_machine/key_value/key_range.ts";
import type { KvCopiedEntry, KvLifetime } from "../../../../core/wire/messages/kv_messages.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import type { CommandContext } from "../../command.ts";
import { PutWindow } from "../import/put_window.ts";
import { copyPage } from "./key_copies.ts";

/** What becomes of a key: it is back, or why not. */
export type Outcome = "restored" | "written" | "ended" | "places";

/** How keys are put back. */
export interface PutBackOptions {
  /** The keys that were created since, by their bytes as texts. */
  readonly created: ReadonlySet<string>;
  /** Whether they are of another cluster, whose leases and clock mean nothing here. */
  readonly isForeign: boolean;
  /** To put back also what looks like a place in a queue. */
  readonly withPlaces: boolean;
  /** To count, and write nothing. */
  readonly dryRun: boolean;
}

/** Keys, in any order. */
export type Entries = AsyncIterable<KvCopiedEntry> | Iterable<KvCopiedEntry>;

/** The same for the keys of one lease that differ behind their last slash alone. */
function folderOf({ key, leaseId }: KvCopiedEntry): string {
  return `${leaseId} ${toByteString(key).replace(/[^/]*$/, "")}`;
}

/** A lease that has keys which this user may not read is that of no lock alone. */
function unlessDenied(error: unknown): false {
  if (error instanceof DeniedError) return false;
  throw error;
}

export class PutBack {
  /** How many keys had each outcome so far. */
  readonly counts: Record<Outcome, number> = { restored: 0, written: 0, ended: 0, places: 0 };
  /** The first key that was taken for a place. */
  firstPlace: Uint8Array | null = null;
  /** What is named like a place, and waits until all other keys were seen. */
  readonly #doubtful: KvCopiedEntry[] = [];
  /** Where leases have other keys: see {@linkcode folderOf}. */
  readonly #folders = new Set<string>();
  readonly #context: CommandContext;
  readonly #store: KeyValueAccess;
  readonly #options: PutBackOptions;
  readonly #send: { readonly timeoutMs: number };
  /** Whether no key is taken for a place any more. */
  #isSorted: boolean;
  /** How far log time is ahead of this process's; asked for with the first key that needs it. */
  #aheadMs: Promise<number> | null = null;

  /** Creates it; nothing is sent yet. */
  constructor(context: CommandContext, store: KeyValueAccess, options: PutBackOptions) {
    this.#context = context;
    this.#store = store;
    this.#options = options;
    this.#isSorted = options.withPlaces;
    this.#send = { timeoutMs: context.globals.timeoutMs };
  }

  /** Puts them back, many at a time; throws what the first one throws that fails. */
  async run(entries: Entries, progress: (done: number) => void): Promise<void> {
    await this.#putAll(entries, progress);
    const others = this.#doubtful.filter((entry) => this.#folders.has(folderOf(entry)));
    this.#isSorted = true;
    await this.#putAll(others, () => {});
    this.counts.places = this.#doubtful.length - others.length;
    this.firstPlace = this.#doubtful.find((one) => !this.#folders.has(folderOf(one)))?.key ?? null;
  }

  async #putAll(entries: Entries, progress: (done: number) => void): Promise<void> {
    const window = new PutWindow();
    let number = 0;
    try {
      for await (const entry of entries) {
        const { key, value } = entry;
        const send = async (): Promise<void> => {
          const outcome = await this.#putBack(entry);
          if (outcome !== "places") this.counts[outcome] += 1;
        };
        number += 1;
        if (!await window.add({ number, key, bytes: key.length + value.length, send })) break;
        progress(number);
      }
    } finally {
      await window.settled();
    }
    if (window.failure !== null) throw window.failure.error;
  }

  async #putBack(entry: KvCopiedEntry): Promise<Outcome> {
    const { key, value, leaseId, deadlineMs } = entry;
    const { created, isForeign, dryRun } = this.#options;
    const store = this.#store;
    if (created.has(toByteString(key))) return "written";
    if (isForeign && leaseId + deadlineMs > 0) return "ended";
    let lifetime: { readonly lifetime?: KvLifetime } = {};
    if (deadlineMs > 0) {
      const aheadMs = await (this.#aheadMs ??= this.#readClock(key));
      const ttlMs = Math.ceil(deadlineMs - aheadMs - this.#context.host.nowMs());
      if (ttlMs <= 0) return "ended";
      lifetime = { lifetime: { type: "ttl", ttlMs } };
    }
    try {
      if (leaseId > 0) {
        if (await this.#isDoubtful(entry)) return "places";
        if (dryRun) await store.lease(leaseId, { ...this.#send, limit: 1 }).catch(unlessDenied);
        lifetime = { lifetime: { type: "lease", leaseId } };
      }
      if (dryRun) return await store.getItem(key, this.#send) === null ? "restored" : "written";
      await store.put(key, value, { ...this.#send, ...lifetime, condition: { type: "absent" } });
      return "restored";
    } catch (error) {
      if (error instanceof ConditionFailedError) return "written";
      if (error instanceof LeaseNotFoundError) return "ended";
      throw error;
    }
  }

  async #isDoubtful(entry: KvCopiedEntry): Promise<boolean> {
    if (this.#isSorted) return false;
    const isNamedSo = await belongsToQueue(this.#store, entry, this.#send).catch(unlessDenied);
    if (isNamedSo) this.#doubtful.push(entry);
    else this.#folders.add(folderOf(entry));
    return isNamedSo;
  }

  async #readClock(key: Uint8Array): Promise<number> {
    // An entry that changes nothing: a follower knows no more of the time than the last one says.
    await this.#store.deletePrefix(key, { ...this.#send, dryRun: true });
    const { logTimeMs } = await copyPage(this.#context, { keys: keyRange(key), revision: 0 });
    if (logTimeMs === null) {
      throw olderNodeError("a node is too old to report the cluster time: upgrade it");
    }
    return logTimeMs - this.#context.host.nowMs();
  }
}
