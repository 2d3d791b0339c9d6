/**
 * Computes the new memory that a command needs, after the commands that are admitted but not applied.
 *
 * Memory comes from _pools_, such as the slots of one size class or one partition of the index. Free
 * space in one pool is of no use to another. A command is therefore a list of demands on pools, and
 * the owner of each pool computes how much it would grow.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { toByteString } from "../../base/text/byte_string.ts";
import type { CommandGrowth } from "../../core/state_machine/store.ts";
import { tryDecode } from "../../wire/key_value/kv_codec.ts";
import type { KvLifetime } from "../../wire/key_value/kv_messages.ts";
import { decodeKvCommand } from "../../wire/key_value/kv_request_decoder.ts";
import { type Addition, traitsOf } from "./command_traits.ts";
import { HEAP, type MemoryDemand, type MemoryPool } from "./entry_pages.ts";
import type { KeyValueData } from "./key_value_data.ts";
import { EXPIRY_BYTES, expiryBytes } from "./key_value_quota.ts";
import { NO_ENTRY } from "./key_value_table.ts";

/** A command that adds more to the keys and values may not use the budget. */
const SMALL_BYTES_MAX = 1024;
/** The longest value of a counter. */
const COUNTER_BYTES = 17;

interface Write {
  readonly key: Uint8Array;
  readonly valueBytes: number;
  readonly lifetime?: KvLifetime | undefined;
  /** True if the value is only known to have from 1 to `valueBytes` bytes. */
  readonly mayBeShorter?: boolean;
}

interface Reservation {
  readonly amounts: ReadonlyMap<MemoryPool, number>;
  readonly keys: readonly string[];
}

/** Returns the memory of the store, including its history and its unused space. */
export function memoryBytes(data: KeyValueData): number {
  return data.table.memoryBytes + expiryBytes(data);
}

export class KeyValueGrowth {
  /** The oldest is first, and is applied first. */
  readonly #reservations: Reservation[] = [];
  readonly #pendingAmounts = new Map<MemoryPool, number>();
  /** The number and the largest value of the pending writes of each key. */
  readonly #pendingKeys = new Map<string, { count: number; valueBytes: number }>();

  /** Implements `StoreMemory.growthOf`. */
  growthOf(data: KeyValueData, bytes: Uint8Array, pendingCount: number): CommandGrowth | null {
    while (this.#reservations.length > pendingCount) this.#release(this.#reservations.shift()!);
    const command = tryDecode(() => decodeKvCommand(bytes));
    // The state machine will reject the command when it is applied.
    if (command === null) return null;
    const { writes, leaseCount } = collect(traitsOf(command).growth(command));
    if (writes.length === 0 && leaseCount === 0) return null;
    const demands = writes.flatMap((write) => this.#demandsOf(data, write, pendingCount > 0));
    if (leaseCount > 0) demands.push({ pool: HEAP, amount: leaseCount * EXPIRY_BYTES });
    const amounts = new Map<MemoryPool, number>();
    for (const { pool, amount } of demands) addAmount(amounts, pool, amount);
    const pending = this.#pendingAmounts;
    let growth = 0;
    for (const [pool, amount] of amounts) {
      const before = pending.get(pool) ?? 0;
      growth += pool.growthFor(before + amount) - pool.growthFor(before);
    }
    let pendingBytes = 0;
    for (const [pool, amount] of pending) pendingBytes += pool.growthFor(amount);
    const reserve = (): void => this.#reserve(amounts, writes);
    return { bytes: growth, pendingBytes, budgetShare: budgetShareOf(data, writes), reserve };
  }

  #demandsOf({ table }: KeyValueData, write: Write, hasPending: boolean): MemoryDemand[] {
    const { key, valueBytes, lifetime } = write;
    const pendingValueBytes = this.#pendingKeys.get(toByteString(key))?.valueBytes;
    // A pending command may delete the key, so its slot is not certain.
    const pending = { mayMove: hasPending, pendingValueBytes };
    // The shortest and the longest value of a counter can belong to two size classes.
    const sizes = write.mayBeShorter ? [1, valueBytes] : [valueBytes];
    const demands = sizes.flatMap((bytes) => table.demandsOfPut(key, bytes, pending));
    return lifetime === undefined ? demands : [...demands, { pool: HEAP, amount: EXPIRY_BYTES }];
  }

  #reserve(amounts: Reservation["amounts"], writes: readonly Write[]): void {
    for (const [pool, amount] of amounts) addAmount(this.#pendingAmounts, pool, amount);
    const keys = writes.map(({ key, valueBytes }) => {
      const name = toByteString(key);
      const before = this.#pendingKeys.get(name) ?? { count: 0, valueBytes };
      const largestBytes = Math.max(before.valueBytes, valueBytes);
      this.#pendingKeys.set(name, { count: before.count + 1, valueBytes: largestBytes });
      return name;
    });
    this.#reservations.push({ amounts, keys });
  }

  #release({ amounts, keys }: Reservation): void {
    for (const [pool, amount] of amounts) addAmount(this.#pendingAmounts, pool, -amount);
    for (const name of keys) {
      const pending = this.#pendingKeys.get(name)!;
      pending.count -= 1;
      if (pending.count === 0) this.#pendingKeys.delete(name);
    }
  }
}

function addAmount(amounts: Map<MemoryPool, number>, pool: MemoryPool, amount: number): void {
  const sum = (amounts.get(pool) ?? 0) + amount;
  if (sum === 0) amounts.delete(pool);
  else amounts.set(pool, sum);
}

/** Adds the writes and leases to `found`. Includes all branches, because any of them can run. */
function collect(
  additions: readonly Addition[],
  found = { writes: [] as Write[], leaseCount: 0 },
): typeof found {
  for (const addition of additions) {
    if (addition.kind === "value") found.writes.push(addition);
    else if (addition.kind === "counter") {
      found.writes.push({ key: addition.key, valueBytes: COUNTER_BYTES, mayBeShorter: true });
    } else if (addition.kind === "lease") found.leaseCount += 1;
    else if (addition.kind === "either") collect(addition.branches.flat(), found);
    else unreachable(addition);
  }
  return found;
}

/**
 * Locks, leases and small overwrites may use the whole budget. Small new keys and large overwrites get
 * half, so that they cannot take it from the locks. Large new keys get none.
 */
function budgetShareOf({ table }: KeyValueData, writes: readonly Write[]): number {
  let addedBytes = 0;
  let copiedBytes = 0;
  let addsLastingKey = false;
  for (const { key, valueBytes, lifetime } of writes) {
    const found = table.find(key);
    const oldBytes = found === NO_ENTRY ? 0 : table.contentBytesOf(found);
    addedBytes += Math.max(0, key.length + valueBytes - oldBytes);
    copiedBytes += oldBytes;
    addsLastingKey ||= found === NO_ENTRY && lifetime?.type !== "lease";
  }
  if (addedBytes > SMALL_BYTES_MAX) return 0;
  return addsLastingKey || copiedBytes > SMALL_BYTES_MAX ? 0.5 : 1;
}
