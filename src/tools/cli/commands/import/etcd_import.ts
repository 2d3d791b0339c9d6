/**
 * Copies keys and leases from a running etcd.
 *
 * Leases keep their ids and what is left of their time, so that clients which keep them alive go on
 * here. They run out while the rest is copied: so keys that belong to one come last. They are held
 * until then, or read a second time where they are too many.
 *
 * @module
 */
import { IMPORT_HELD_BYTES_MAX, IMPORT_LEASES_UNDER_WAY_MAX } from "../../../../base/limits.ts";
import {
  endOfRange,
  keyRange,
  prefixRange,
} from "../../../../core/state_machine/key_value/key_range.ts";
import { answerBytesOf } from "../../../../core/state_machine/key_value/key_value_range.ts";
import type { Index } from "../../../../base/types.ts";
import type { KeyValue } from "../../../../core/wire/etcd/key_value_messages.ts";
import type { KvKeys } from "../../../../core/wire/messages/kv_messages.ts";
import type { Cluster } from "../../cluster_client.ts";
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

  /** Copies the keys with a prefix, and all leases where that is empty; tells how many so far. */
  async run(prefix: Uint8Array, told: (count: number) => void): Promise<void> {
    try {
      for await (const entries of this.#leasedLast(prefixRange(prefix))) {
        await this.#copyLeases(entries.map(({ lease }) => lease));
        for (const entry of entries) if (!await this.#put(entry)) return;
        told(this.#number);
      }
    } finally {
      await this.window.settled();
    }
    if (prefix.length > 0 || this.window.failure !== null) return;
    await this.#copyLeases(await this.#source.leases());
  }

  /** The keys without a lease, then the others, some at a time. */
  async *#leasedLast(keys: KvKeys): AsyncGenerator<readonly KeyValue[], void> {
    const held: (readonly KeyValue[])[] = [];
    let heldBytes = 0;
    let first: Uint8Array | null = null;
    let last = keys.key;
    for await (const page of this.#source.pages(keys)) {
      yield page.filter(({ lease }) => lease === 0n);
      const leased = page.filter(({ lease }) => lease !== 0n);
      if (leased.length === 0) continue;
      for (const entry of leased) heldBytes += answerBytesOf(entry);
      if (heldBytes <= IMPORT_HELD_BYTES_MAX) held.push(leased);
      else first ??= leased[0]!.key;
      last = leased.at(-1)!.key;
    }
    yield* held;
    if (first === null) return;
    const rest = { key: first, end: endOfRange(keyRange(last))! };
    for await (const page of this.#source.pages(rest)) {
      yield page.filter(({ lease }) => lease !== 0n);
    }
  }

  /** Copies those that were not, several at a time. */
  async #copyLeases(etcdIds: readonly bigint[]): Promise<void> {
    const wanted = [...new Set(etcdIds)].filter((id) => id !== 0n && !this.#leases.has(id));
    const copyNext = async (): Promise<void> => {
      try {
        for (let id = wanted.pop(); id !== undefined; id = wanted.pop()) await this.#copyLease(id);
      } finally {
        // Where one fails, no more are begun.
        wanted.length = 0;
      }
    };
    const copying = Array.from({ length: IMPORT_LEASES_UNDER_WAY_MAX }, copyNext);
    await Promise.allSettled(copying);
    await Promise.all(copying);
  }

  async #put({ key, value, lease }: KeyValue): Promise<boolean> {
    const number = this.#number += 1;
    const leaseId = lease === 0n ? 0 : this.#leases.get(lease) ?? null;
    if (leaseId === null) {
      this.#copies.expired += 1;
      return true;
    }
    if (leaseId !== 0) return await this.#copies.put(this.window, { number, key, value, leaseId });
    const send = () => this.#cluster.keyValue.put(key, value, { timeoutMs: this.#timeoutMs });
    return await this.window.add({ number, key, bytes: key.length + value.length, send });
  }

  async #copyLease(etcdId: bigint): Promise<void> {
    const { ttl, grantedTtl } = await this.#source.lease(etcdId);
    // What is left is told in whole seconds.
    const time = { ttlMs: 1000 * grantedTtl, remainingMs: 1000 * (ttl + 1) };
    const id = ttl < 0 ? null : await this.#copies.grant(etcdId, time);
    this.#leases.set(etcdId, id);
  }
}
