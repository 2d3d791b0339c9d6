/**
 * Stops the growth of the state before the node runs out of memory.
 *
 * A command's _growth_ is the new memory that it needs, after the commands that are still pending.
 * The leader admits a command if its growth is zero, if the gauge has room, or if it is small and
 * fits one fixed budget. If the gauge has no room, every server first frees deleted data and collects
 * garbage. A leader that stays short transfers leadership, or else discards the history of the keys.
 *
 * A refusal reports a full database only if the state has reached its own cap. If the buffers and
 * the garbage of requests cause the shortage, it reports an overload, which clients retry.
 *
 * Like the quota, this is checked before the log. A command in the log is always applied.
 *
 * @module
 */
import { OverloadedError, RefusedError } from "../../base/errors.ts";
import {
  BUFFER_RESERVE,
  LAST_RESERVE,
  SMALL_WRITES_BYTES_MAX,
  STATE_MARGIN,
  STATE_RESERVE,
} from "../../base/limits.ts";
import type { MemoryGauge, MemoryReading } from "../../base/runtime/runtime.ts";
import { reserveBytes, spareMemoryBytes } from "../../base/runtime/spare_memory.ts";
import type { Index } from "../../base/types.ts";
import { REQUEST_COPIES } from "../../base/runtime/memory_budgets.ts";
import { formatSize } from "../../base/text/units.ts";
import { memoryFix } from "../../base/advice/state_machine_advice.ts";
import type { CommandGrowth, StoreMemory } from "../../core/state_machine/store.ts";
import type { Dependencies } from "./dependencies.ts";
import type { GarbageCollector } from "../../base/runtime/garbage_collector.ts";

/** A state below this share of the node's memory is not the cause of a shortage, and may grow. */
const STATE_SHARE_MIN = 1 / 8;
/** The keys leave this much for compiled code and caches, minus what those already use. */
const WARM_UP_BYTES = 36 * 1024 * 1024;
/** Less growth of this process is not worth a collection, and less room does not end a shortage. */
const NOISE_BYTES = 4 * 1024 * 1024;
/** A command can turn data into garbage without any growth. That is collected at this interval. */
const FULL_PAUSE_MS = 500;
/** The state counts as full until a deletion has freed this much. */
const FULL_BYTES = 1024 * 1024;
/** A shorter shortage may be the effect of a burst of requests. */
const LASTING_MS = 2_000;
/** A server with less room would soon have to transfer leadership again. */
const LEADER_ROOM_BYTES_MIN = 16 * 1024 * 1024;
/** The time for freeing deleted entries before each collection. */
const RECLAIM_MS = 20;
/**
 * A restore reads the memory limit divided by this between two collections. Keys fit into the memory,
 * so only the pages of a SQL database can reach this count.
 */
const RESTORE_COLLECTIONS_MAX = 64;

type Deps = Dependencies<"clock" | "driver"> & {
  readonly memory: MemoryGauge;
  readonly collector: GarbageCollector;
  readonly store: StoreMemory;
  /** Returns true while leadership moves to a server that has room. */
  readonly transferLeadership: () => boolean;
};

interface Measurement {
  readonly reading: MemoryReading;
  readonly ownBytes: number;
  /** The memory for more state. It is negative inside the reserve. */
  readonly roomBytes: number;
  /** How much the state can grow until it counts as a cause of a shortage. */
  readonly blamelessBytes: number;
  readonly isInLastReserve: boolean;
  /** True if the state would have almost no room even in an idle process. */
  readonly isStateAtCap: boolean;
}

export class MemoryGate {
  readonly #deps: Deps;
  /** The use of this process before it had a state. */
  readonly #emptyBytes: number;
  #latest: Measurement | null = null;
  /** Commands of this total size can pass before the next measurement. */
  #uncheckedBytes = 0;
  /** The admitted growth that `store.bytes` does not show. */
  #estimatedBytes = 0;
  /** The size at which the state reaches the reserve, as last measured without garbage, or 0. */
  #fittingBytes = 0;
  /**
   * The size of the state at the start of the shortage, or null. The budget starts here. The state may
   * return to this size after a deletion, because it reuses memory that the gauge still counts.
   */
  #fullBytes: number | null = null;
  /** The commands admitted since the gauge had room. Null after all earlier ones are applied. */
  #admittedCount: number | null = 0;
  #notFullAtMs = 0;
  #collected = { ownBytes: 0, index: -1 as Index, atMs: -Infinity };

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#emptyBytes = deps.memory.ownBytes();
  }

  /** True while this node is the leader, and has no memory for more data. */
  get isRefusing(): boolean {
    const isFull = this.#fullBytes !== null && this.#freeBytes < FULL_BYTES;
    return isFull && this.#deps.driver()?.isLeader === true;
  }

  get hasRoomToLead(): boolean {
    return this.#freeBytes >= LEADER_ROOM_BYTES_MIN;
  }

  /**
   * Returns an error if the node has no memory for the command. `idBytes` is the memory for
   * remembering its request id.
   */
  refusal(command: Uint8Array, idBytes: number): RefusedError | OverloadedError | null {
    this.#uncheckedBytes -= command.length;
    if (this.#uncheckedBytes > 0) return null;
    this.update();
    const latest = this.#latest;
    if (latest === null || latest.roomBytes > 0) return null;
    const { store, driver } = this.#deps;
    const pendingCount = driver()?.proposals.pendingCount ?? 0;
    this.#startBudget(pendingCount);
    const { reading, isInLastReserve: isCritical } = latest;
    const freeBytes = reading.limitBytes - reading.usedBytes;
    const growth = store.growthOf(command, { pendingCount, isCritical, freeBytes });
    if (growth !== null) {
      // Garbage alone must not cause a refusal, so the first one does not wait for the collector.
      if (this.#fullBytes === null && !this.#fits(growth, idBytes)) this.update({ isUrgent: true });
      if (!this.#fits(growth, idBytes)) return this.#refuse(latest, growth.bytes === 0);
      growth.reserve?.();
      this.#estimatedBytes += idBytes + (store.bytes() === null ? growth.bytes : 0);
    }
    if (this.#admittedCount !== null) this.#admittedCount += 1;
    return null;
  }

  /** Measures the memory, and frees some if that is necessary. */
  update({ isUrgent = false } = {}): void {
    let latest = this.#measure();
    if (latest === null) return;
    const driver = this.#deps.driver();
    const controlsGrowth = driver?.isLeader === true && driver.appliedTerm === driver.term;
    if (latest.roomBytes > 0 || !controlsGrowth) this.#admittedCount = 0;
    if (latest.roomBytes <= 0) {
      if (this.#mayHaveGarbage(latest) && !this.#collect(isUrgent)) return;
      latest = this.#measure();
      if (latest === null) return;
      const growthMax = Math.max(latest.roomBytes, latest.blamelessBytes);
      this.#fittingBytes = growthMax > 0 ? this.#stateBytes + growthMax : 0;
      if (growthMax < NOISE_BYTES) this.#fullBytes ??= this.#stateBytes;
    }
    this.#reviseShortage(latest);
  }

  /** Call this periodically, in any role. A leader that stays full acts before it has to refuse a command. */
  check(): void {
    // The leader may already have reused the memory of deleted data, so a follower cannot wait.
    if (this.#latest?.isInLastReserve) this.#reclaim();
    this.update();
    const nowMs = this.#deps.clock.nowMs();
    if (!this.isRefusing) this.#notFullAtMs = nowMs;
    else if (nowMs - this.#notFullAtMs >= LASTING_MS) this.#makeRoom();
  }

  /**
   * Passes on the chunks of a snapshot, and collects garbage between them if memory is short. A
   * restore creates garbage so fast that it could use up the reserve during the collector's pause.
   */
  async *collectDuringRestore(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    const { memory, store } = this.#deps;
    const before = this.#measure();
    const fitsTwice = before === null || before.roomBytes > before.ownBytes;
    if (!fitsTwice) store.dropState?.();
    let uncollectedBytes = 0;
    let collectionCount = 0;
    for await (const chunk of chunks) {
      uncollectedBytes += chunk.length;
      yield chunk;
      const latest = collectionCount < RESTORE_COLLECTIONS_MAX ? this.#measure() : null;
      if (latest === null || latest.roomBytes > 0) continue;
      if (uncollectedBytes < latest.reading.limitBytes / RESTORE_COLLECTIONS_MAX) continue;
      memory.collectGarbage();
      collectionCount += 1;
      uncollectedBytes = 0;
    }
  }

  get #stateBytes(): number {
    return (this.#deps.store.bytes() ?? 0) + this.#estimatedBytes;
  }

  /** How much the state may grow without the budget. It is negative while the budget is in use. */
  get #freeBytes(): number {
    if (this.#latest === null) return Infinity;
    const { roomBytes, blamelessBytes } = this.#latest;
    const bytesMax = Math.max(this.#fittingBytes, this.#fullBytes ?? 0);
    const measuredBytes = Math.max(roomBytes, blamelessBytes);
    const freeBytes = bytesMax - this.#stateBytes;
    return measuredBytes > 0 ? Math.max(measuredBytes, freeBytes) : freeBytes;
  }

  #fits({ bytes, pendingBytes, budgetShare }: CommandGrowth, idBytes: number): boolean {
    const allowedBytes = this.#freeBytes + budgetShare * SMALL_WRITES_BYTES_MAX;
    return bytes + idBytes === 0 || pendingBytes + bytes + idBytes <= allowedBytes;
  }

  /** Commands that were admitted before the shortage, or by another leader, use no budget. */
  #startBudget(pendingCount: number): void {
    if (this.#admittedCount === null || this.#fullBytes === null) return;
    this.#fullBytes = Math.max(this.#fullBytes, this.#stateBytes);
    if (pendingCount <= this.#admittedCount) this.#admittedCount = null;
  }

  #reviseShortage({ roomBytes, blamelessBytes, isInLastReserve }: Measurement): void {
    if (this.#fullBytes === null) return;
    const stateBytes = this.#stateBytes;
    const growthMax = Math.max(roomBytes, blamelessBytes);
    const neededBytes = Math.max(0, this.#fullBytes - stateBytes) + NOISE_BYTES;
    if (growthMax >= neededBytes) this.#fullBytes = null;
    // Another process may have taken the memory that a deletion has freed.
    else if (isInLastReserve) this.#fullBytes = Math.min(this.#fullBytes, stateBytes);
  }

  /** Returns true if the shortage may end in a moment. */
  #makeRoom(): boolean {
    const { driver, transferLeadership } = this.#deps;
    // A transfer comes first, because it keeps the history.
    if (transferLeadership()) return true;
    const discard = driver()?.historyDiscard;
    discard?.request();
    return discard?.isUnderWay === true || this.#reclaim() > 0;
  }

  #refuse(
    { reading, isStateAtCap }: Measurement,
    isCausedById: boolean,
  ): RefusedError | OverloadedError {
    const { store } = this.#deps;
    const message = "The write was not applied because the leader is close to its memory limit " +
      `of ${formatSize(reading.limitBytes)}`;
    if (this.#makeRoom() || !isStateAtCap) return new OverloadedError(`${message}; retry shortly`);
    const stateBytes = store.bytes();
    const keys = stateBytes === null ? "" : `, and the keys need ${formatSize(stateBytes)}`;
    return new RefusedError(message, [`${formatSize(reading.usedBytes)} are in use${keys}`], {
      fix: memoryFix(isCausedById),
      lacks: "room",
    });
  }

  #measure(): Measurement | null {
    const { memory, store } = this.#deps;
    const reading = memory.read();
    this.#uncheckedBytes = Infinity;
    if (reading === null) return this.#latest = null;
    const ownBytes = memory.ownBytes();
    // The reserves serve this process, so they do not grow with the memory of other programs.
    const limitBytes = reading.limitBytes - reading.usedBytes + ownBytes;
    const usedBytes = ownBytes + (store.unallocatedBytes?.() ?? 0);
    const own = { limitBytes, usedBytes };
    const spareBytes = spareMemoryBytes(own, LAST_RESERVE);
    const marginBytes = reserveBytes(limitBytes, STATE_MARGIN);
    const stateBytes = store.bytes() ?? ownBytes - this.#emptyBytes;
    const idleBytes = this.#emptyBytes + stateBytes + WARM_UP_BYTES;
    // The gauge cannot tell the code from a typed state, so such a state leaves the usual margin.
    const warmUpBytes = store.bytes() === null ? marginBytes : Math.max(0, idleBytes - usedBytes);
    const roomBytes = Math.min(
      spareMemoryBytes(own, STATE_RESERVE),
      spareMemoryBytes(own, BUFFER_RESERVE) - warmUpBytes,
      spareBytes - marginBytes,
    );
    const blamelessBytes = STATE_SHARE_MIN * limitBytes - stateBytes;
    this.#uncheckedBytes = roomBytes / REQUEST_COPIES;
    this.#collected.ownBytes = Math.min(this.#collected.ownBytes, ownBytes);
    const isInLastReserve = spareBytes <= 0;
    const requestBytes = Math.max(0, usedBytes - idleBytes);
    const isStateAtCap = roomBytes + requestBytes <= marginBytes;
    this.#latest = { reading, ownBytes, roomBytes, blamelessBytes, isInLastReserve, isStateAtCap };
    return this.#latest;
  }

  /** False for an idle node, however much memory other programs take. */
  #mayHaveGarbage({ ownBytes, blamelessBytes }: Measurement): boolean {
    const { clock, driver } = this.#deps;
    const collected = this.#collected;
    if (ownBytes > collected.ownBytes + NOISE_BYTES) return true;
    const hasApplied = (driver()?.appliedIndex ?? 0) !== collected.index;
    return hasApplied && blamelessBytes <= 0 && clock.nowMs() - collected.atMs >= FULL_PAUSE_MS;
  }

  /** Returns false during the collector's pause. */
  #collect(isUrgent: boolean): boolean {
    const { clock, collector, driver, memory, store } = this.#deps;
    if (!collector.collect(() => this.#reclaim(), isUrgent)) return false;
    const index = store.reclaimSome() ? -1 : driver()?.appliedIndex ?? 0;
    this.#collected = { ownBytes: memory.ownBytes(), index, atMs: clock.nowMs() };
    return true;
  }

  /** Frees deleted data for a short time, and returns the number of steps. */
  #reclaim(): number {
    const { clock, store } = this.#deps;
    const endMs = clock.nowMs() + RECLAIM_MS;
    let stepCount = 0;
    while (clock.nowMs() < endMs && store.reclaimSome()) stepCount += 1;
    return stepCount;
  }
}
