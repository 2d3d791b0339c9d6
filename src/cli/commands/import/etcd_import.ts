/**
 * Copies keys and leases from a running etcd.
 *
 * Leases keep their ids and remaining time, so that etcd clients can keep them alive after
 * switching to this cluster. A copied lease could expire during a long import, so keys with a lease
 * are copied last. They are buffered in memory until then. Keys that do not fit in the buffer are
 * read from etcd a second time.
 *
 * @module
 */
import { IMPORT_HELD_BYTES_MAX, IMPORT_INFLIGHT_LEASES_MAX } from "../../../base/limits.ts";
import { endOfRange, prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import { responseBytes } from "../../../stores/key_value/key_value_range.ts";
import type { Index } from "../../../base/types.ts";
import type { KeyValue } from "../../../wire/etcd/key_value_messages.ts";
import type { KvKeys } from "../../../wire/key_value/kv_messages.ts";
import type { EtcdSource } from "./etcd_source.ts";
import type { KeyWriter } from "./key_writer.ts";
import type { LeaseCopies } from "./lease_copies.ts";

export class EtcdImport {
  readonly #source: EtcdSource;
  readonly #writer: KeyWriter;
  /** Maps etcd lease ids to local ones. Null means that the lease has expired in etcd. */
  readonly #leaseIdsByEtcdId = new Map<bigint, Index | null>();
  readonly #leaseCopies: LeaseCopies;
  #lastKeyNumber = 0;

  constructor(source: EtcdSource, writer: KeyWriter, leaseCopies: LeaseCopies) {
    this.#source = source;
    this.#writer = writer;
    this.#leaseCopies = leaseCopies;
  }

  /** Includes leases that an earlier import created. */
  get leaseCount(): number {
    return [...this.#leaseIdsByEtcdId.values()].filter((id) => id !== null).length;
  }

  /**
   * Copies the keys with the prefix. With an empty prefix, also copies the leases that have no
   * keys.
   */
  async run(prefix: Uint8Array, progress: (count: number) => void): Promise<void> {
    try {
      for await (const entries of this.#pagesWithLeasedKeysLast(prefixRange(prefix))) {
        await this.#copyLeases(entries.map(({ lease }) => lease));
        for (const entry of entries) if (!await this.#put(entry)) return;
        progress(this.#lastKeyNumber);
      }
    } finally {
      await this.#writer.window.drain();
    }
    if (prefix.length > 0 || this.#writer.window.failure !== null) return;
    await this.#copyLeases(await this.#source.listLeaseIds());
  }

  async *#pagesWithLeasedKeysLast(keys: KvKeys): AsyncGenerator<readonly KeyValue[], void> {
    const buffered: (readonly KeyValue[])[] = [];
    let bufferedBytes = 0;
    let first: Uint8Array | null = null;
    let last = keys.key;
    for await (const page of this.#source.pages(keys)) {
      yield page.filter(({ lease }) => lease === 0n);
      const leased = page.filter(({ lease }) => lease !== 0n);
      if (leased.length === 0) continue;
      for (const entry of leased) bufferedBytes += responseBytes(entry);
      if (bufferedBytes <= IMPORT_HELD_BYTES_MAX) buffered.push(leased);
      else first ??= leased[0]!.key;
      last = leased.at(-1)!.key;
    }
    yield* buffered;
    if (first === null) return;
    const rest = { key: first, end: endOfRange(singleKeyRange(last))! };
    for await (const page of this.#source.pages(rest)) {
      yield page.filter(({ lease }) => lease !== 0n);
    }
  }

  async #copyLeases(etcdIds: readonly bigint[]): Promise<void> {
    const wanted = [...new Set(etcdIds)].filter((id) =>
      id !== 0n && !this.#leaseIdsByEtcdId.has(id)
    );
    const copyNext = async (): Promise<void> => {
      try {
        for (let id = wanted.pop(); id !== undefined; id = wanted.pop()) await this.#copyLease(id);
      } finally {
        // Empty the queue, so that the other workers stop after a failure.
        wanted.length = 0;
      }
    };
    const copying = Array.from({ length: IMPORT_INFLIGHT_LEASES_MAX }, copyNext);
    await Promise.allSettled(copying);
    await Promise.all(copying);
  }

  async #put({ key, value, lease }: KeyValue): Promise<boolean> {
    const recordNumber = this.#lastKeyNumber += 1;
    const leaseId = lease === 0n ? 0 : this.#leaseIdsByEtcdId.get(lease) ?? null;
    if (leaseId === null) {
      this.#writer.expiredCount += 1;
      return true;
    }
    const lifetime = leaseId === 0 ? null : { type: "lease" as const, leaseId };
    return await this.#writer.add({ recordNumber, key, value, lifetime });
  }

  async #copyLease(etcdId: bigint): Promise<void> {
    const { ttl, grantedTtl } = await this.#source.fetchLeaseTtl(etcdId);
    // etcd truncates the remaining time to whole seconds, so add one second.
    const time = { ttlMs: 1000 * grantedTtl, remainingMs: 1000 * (ttl + 1) };
    const id = ttl < 0 ? null : await this.#leaseCopies.grant(etcdId, time);
    this.#leaseIdsByEtcdId.set(etcdId, id);
  }
}
