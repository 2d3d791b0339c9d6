/**
 * Copies keys and leases from a running etcd.
 *
 * Leases keep their ids and what is left of their time, so that clients which keep them alive go on
 * here. They run out while the rest is copied: so keys that belong to one come last, of which only
 * the ranges are remembered.
 *
 * @module
 */
import { prefixRange } from "../../../state_machine/key_value/key_range.ts";
import type { Index } from "../../../types.ts";
import type { KeyValue } from "../../../wire/etcd/key_value_messages.ts";
import type { KvKeys } from "../../../wire/messages/kv_messages.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import type { Progress } from "../../output/progress_bar.ts";
import type { EtcdSource } from "./etcd_source.ts";
import { LeaseCopies } from "./lease_copies.ts";
import { PutWindow } from "./put_window.ts";

export class EtcdImport {
  /** The keys that were put, and the first that was not. */
  readonly window = new PutWindow();
  readonly #source: EtcdSource;
  readonly #cluster: Cluster;
  readonly #timeoutMs: number;
  /** Our ids of leases by theirs; null for one that is gone. */
  readonly #leases = new Map<bigint, Index | null>();
  readonly #copies: LeaseCopies;
  #number = 0;

  /** Copies nothing yet. */
  constructor(source: EtcdSource, cluster: Cluster, { timeoutMs }: { readonly timeoutMs: number }) {
    this.#source = source;
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
    this.#copies = new LeaseCopies(cluster, { timeoutMs });
  }

  /** How many keys went with their leases before they were copied. */
  get expired(): number {
    return this.#copies.expired;
  }

  /** How many leases were copied, or had been before. */
  get leaseCount(): number {
    return [...this.#leases.values()].filter((id) => id !== null).length;
  }

  /** Copies the keys with a prefix, and all leases where that is empty. */
  async run(prefix: Uint8Array, progress: Progress): Promise<void> {
    const keys = prefixRange(prefix);
    const count = await this.#source.count(keys);
    const leased: KvKeys[] = [];
    try {
      await this.#copy(keys, { leased, told: () => progress(this.#number, count) });
      for (const range of leased) {
        await this.#copy(range, { leased: null, told: () => progress(this.#number, count) });
      }
    } finally {
      await this.window.settled();
    }
    if (prefix.length > 0 || this.window.failure !== null) return;
    for (const id of await this.#source.leases()) await this.#leaseOf(id);
  }

  /** Puts the keys without a lease, and notes the ranges of the others; or puts all. */
  async #copy(
    range: KvKeys,
    { leased, told }: { readonly leased: KvKeys[] | null; readonly told: () => void },
  ): Promise<void> {
    let run: Uint8Array | null = null;
    for await (const page of this.#source.pages(range)) {
      for (const entry of page) {
        const isLater = leased !== null && entry.lease !== 0n;
        if (isLater) run ??= entry.key;
        else {
          if (run !== null) leased!.push({ key: run, end: entry.key });
          run = null;
          if (!await this.#put(entry)) return;
        }
      }
      told();
    }
    if (run !== null) leased!.push({ key: run, end: range.end });
  }

  async #put({ key, value, lease }: KeyValue): Promise<boolean> {
    const number = this.#number += 1;
    const leaseId = lease === 0n ? 0 : await this.#leaseOf(lease);
    if (leaseId === null) {
      this.#copies.expired += 1;
      return true;
    }
    if (leaseId !== 0) return await this.#copies.put(this.window, { number, key, value, leaseId });
    const send = () => this.#cluster.keyValue.put(key, value, { timeoutMs: this.#timeoutMs });
    return await this.window.add({ number, key, bytes: key.length + value.length, send });
  }

  async #leaseOf(etcdId: bigint): Promise<Index | null> {
    const known = this.#leases.get(etcdId);
    if (known !== undefined) return known;
    const { ttl, grantedTtl } = await this.#source.lease(etcdId);
    // What is left is told in whole seconds.
    const time = { ttlMs: 1000 * grantedTtl, remainingMs: 1000 * (ttl + 1) };
    const id = ttl < 0 ? null : await this.#copies.grant(etcdId, time);
    this.#leases.set(etcdId, id);
    return id;
  }
}
