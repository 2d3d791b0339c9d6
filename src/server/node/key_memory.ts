/**
 * Stops the growth of the keys before the node runs out of memory.
 *
 * Inside `KEYS_RESERVE`, every server first frees its deleted entries and collects garbage. If that
 * does not help, the leader rejects the commands that would make the store larger than it has been.
 * The store may return to that size after a deletion, because it reuses memory that the gauge still
 * counts. Locks and overwrites continue too. All three can still use memory, above all because the
 * history keeps old values. Inside the smaller `LAST_RESERVE`, they therefore stop as well.
 *
 * Like the quota, this is checked before the log. A command in the log is always applied.
 *
 * @module
 */
import { RefusedError } from "../../base/errors.ts";
import { KEYS_RESERVE, LAST_RESERVE } from "../../base/limits.ts";
import type { MemoryGauge, MemoryReading } from "../../base/runtime/runtime.ts";
import { spareMemoryBytes } from "../../base/runtime/spare_memory.ts";
import { formatSize } from "../../core/config/units.ts";
import { MEMORY_FIX } from "../../core/state_machine/state_machine_advice.ts";
import type { StoreMemory } from "../../core/state_machine/store.ts";
import type { Dependencies } from "./dependencies.ts";
import type { GarbageCollector } from "./garbage_collector.ts";

/** A smaller store is not the cause of a shortage, so rejecting its writes would not help. */
const STORE_SHARE_MIN = 1 / 8;
/** New keys stop this share of the limit before `LAST_RESERVE`, or more if the history can grow. */
const MARGIN_SHARE = { min: 0.05, max: 0.1 };
const MARGIN_BYTES_MAX = 48 * 1024 * 1024;
/** After a collection that has not helped, the next one waits for this time or this much growth. */
const FULL_PAUSE_MS = 500;
const GARBAGE_BYTES_MAX = 4 * 1024 * 1024;
/** The store counts as full until a deletion has freed this much. */
const FULL_BYTES = 1024 * 1024;
/** The time for freeing deleted entries before each collection. */
const RECLAIM_MS = 20;
/** A command needs at most about this multiple of its size until the next collection. */
const COMMAND_COPIES = 8;
/**
 * A restore reads the memory limit divided by this between two collections. Keys fit into the memory,
 * so only the pages of a SQL database can reach this count.
 */
const RESTORE_COLLECTIONS_MAX = 64;

type Deps = Dependencies<"clock" | "driver"> & {
  readonly memory: MemoryGauge;
  readonly collector: GarbageCollector;
  readonly store: StoreMemory;
};

/** The figures directly after a garbage collection. */
interface Collection {
  readonly reading: MemoryReading;
  /** The size at which the store reaches the reserve. */
  readonly storeBytesMax: number;
}

export class KeyMemory {
  readonly #deps: Deps;
  /** Null outside the reserve, and if other processes use most of the memory. */
  #collection: Collection | null = null;
  /** The use after the latest collection. */
  #collectedBytes = 0;
  #nextCollectionMs = -Infinity;
  /** The largest size that the store has had in this process. */
  #peakBytes = 0;
  /** Commands of this total size can pass before the next measurement. */
  #uncheckedBytes = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** True while this node is the leader, and has no memory for new keys. */
  get isRefusing(): boolean {
    return this.#isFull && this.#deps.driver()?.isLeader === true;
  }

  /** Returns an error if the node has no memory for the command. */
  refusal(command: Uint8Array): RefusedError | null {
    this.#notePeak();
    this.#uncheckedBytes -= command.length;
    if (this.#uncheckedBytes > 0) return null;
    this.update();
    const shortage = this.#shortage;
    if (shortage === null) return null;
    const { store } = this.#deps;
    if (store.growth(command, isCritical(shortage)) <= this.#reusableBytes(shortage)) return null;
    const { limitBytes, usedBytes } = shortage;
    return new RefusedError(
      "The write was not applied because the leader is close to its memory limit of " +
        formatSize(limitBytes),
      [`${formatSize(usedBytes)} are in use, and the keys have ${formatSize(store.bytes())}`],
      { fix: MEMORY_FIX, lacks: "room" },
    );
  }

  /** Measures the memory, and frees some if that is necessary. A follower must call it too. */
  update(): void {
    const { clock, memory } = this.#deps;
    this.#notePeak();
    const reading = memory.read();
    const spareBytes = reading === null ? Infinity : this.#spareBytes(reading);
    this.#uncheckedBytes = spareBytes / COMMAND_COPIES;
    if (reading === null || spareBytes > 0) {
      this.#collection = null;
      return;
    }
    const hasGrown = reading.usedBytes > this.#collectedBytes + GARBAGE_BYTES_MAX;
    if (hasGrown || clock.nowMs() >= this.#nextCollectionMs) this.#collect();
  }

  /**
   * Passes on the chunks of a snapshot, and collects garbage between them if memory is short. A
   * restore creates garbage so fast that it could use up the reserve during the collector's pause.
   */
  async *collectDuringRestore(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    const { memory } = this.#deps;
    let uncollectedBytes = 0;
    let collectionCount = 0;
    for await (const chunk of chunks) {
      uncollectedBytes += chunk.length;
      yield chunk;
      const reading = collectionCount < RESTORE_COLLECTIONS_MAX ? memory.read() : null;
      if (reading === null || this.#spareBytes(reading) > 0) continue;
      if (uncollectedBytes < reading.limitBytes / RESTORE_COLLECTIONS_MAX) continue;
      memory.collectGarbage();
      collectionCount += 1;
      uncollectedBytes = 0;
    }
  }

  /** Returns the memory for new keys. Under a small limit, the two reserves alone are too close. */
  #spareBytes(reading: MemoryReading): number {
    const { limitBytes } = reading;
    const historyShare = this.#deps.store.freeHistoryBytes() / limitBytes;
    const marginShare = Math.min(Math.max(historyShare, MARGIN_SHARE.min), MARGIN_SHARE.max);
    const marginBytes = Math.min(marginShare * limitBytes, MARGIN_BYTES_MAX);
    return Math.min(
      spareMemoryBytes(reading, KEYS_RESERVE),
      spareMemoryBytes(reading, LAST_RESERVE) - marginBytes,
    );
  }

  #notePeak(): void {
    this.#peakBytes = Math.max(this.#peakBytes, this.#deps.store.bytes());
  }

  /** Returns null unless the keys would fill the memory even without garbage. */
  get #shortage(): MemoryReading | null {
    if (this.#collection === null) return null;
    const { reading, storeBytesMax } = this.#collection;
    const bytesMax = Math.max(storeBytesMax, STORE_SHARE_MIN * reading.limitBytes);
    return this.#deps.store.bytes() >= bytesMax ? reading : null;
  }

  get #isFull(): boolean {
    const shortage = this.#shortage;
    return shortage !== null && this.#reusableBytes(shortage) < FULL_BYTES;
  }

  #reusableBytes(shortage: MemoryReading): number {
    return isCritical(shortage) ? 0 : Math.max(0, this.#peakBytes - this.#deps.store.bytes());
  }

  #collect(): void {
    const { clock, collector, memory, store } = this.#deps;
    if (!collector.collect(() => this.#reclaim())) return;
    const reading = memory.read();
    if (reading === null) return;
    const isCause = 2 * memory.ownBytes() >= reading.usedBytes;
    const storeBytesMax = store.bytes() + this.#spareBytes(reading);
    this.#collection = isCause ? { reading, storeBytesMax } : null;
    this.#collectedBytes = reading.usedBytes;
    const mayHelpAgain = isCause && storeBytesMax > store.bytes();
    if (!mayHelpAgain) this.#nextCollectionMs = clock.nowMs() + FULL_PAUSE_MS;
  }

  #reclaim(): void {
    const { clock, store } = this.#deps;
    const endMs = clock.nowMs() + RECLAIM_MS;
    let hasMore = true;
    while (hasMore && clock.nowMs() < endMs) hasMore = store.reclaimSome();
  }
}

function isCritical(reading: MemoryReading): boolean {
  return spareMemoryBytes(reading, LAST_RESERVE) <= 0;
}
