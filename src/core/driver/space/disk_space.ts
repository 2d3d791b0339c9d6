/**
 * The owner of a running node's disk space. It decides when to measure the disk (space_meter.ts), and
 * carries out the plan of space_plan.ts, which defines the terms and the invariant.
 *
 * If space is low, the node first takes the steps that need none. It deletes older snapshots, and
 * compacts the log up to the newest one. It then takes the next snapshot early, while that still
 * fits. The log leaves the space for that snapshot, even if it must briefly stop writes to do so.
 *
 * @module
 */
import { SPACE_CHECK_BYTES, STATE_FREE_BYTES_MIN } from "../../../base/limits.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { LogShortage } from "../../storage/log/log.ts";
import type { StateChunks } from "../../storage/snapshots/snapshot_store.ts";
import { findDiskFullError } from "../../storage/storage_errors.ts";
import type { Inbox } from "../inbox.ts";
import { describeMissingSpace } from "./space_messages.ts";
import { SpaceMeter, type SpaceMeterDriver, type SpaceOptions } from "./space_meter.ts";
import {
  firstPlan,
  fitsBesideReader,
  freeBytesAfterSnapshot,
  isGrowthRisky,
  isSpaceLow,
  planSpace,
  reserveBytes,
  snapshotNeedsScratch,
  type SpacePlan,
  type SpaceSizes,
} from "./space_plan.ts";
import type { SpaceProbe } from "./space_probe.ts";

/** No entry starts a check on a full disk, in a paused import, or after a flush. */
const RECHECK_MS = 500;

/** Other programs can fill the disk while this node writes too little to start a check. */
const IDLE_CHECK_MS = 10_000;

/** After this many failed snapshots in a row, writes no longer wait for the next attempt. */
const AWAITED_FAILURES_MAX = 2;

interface DiskSpaceDriver extends Inbox, SpaceMeterDriver {
  readonly applyLoop: { readonly appliableIndex: number; setPaused(isPaused: boolean): void };
  readonly logWriter: { readonly stateDiskShortage: LogShortage | null };
  readonly spaceProbe: Pick<SpaceProbe, "failure">;
  readonly snapshotIntake: { readonly isReceiving: boolean; discardIfAbandoned(): Promise<void> };
  readonly snapshotFaults: { readonly readings: { readonly notReceived: boolean } };
}

export class DiskSpace {
  notes: Note[] = [];
  readonly meter: SpaceMeter;
  readonly #options: SpaceOptions;
  readonly #driver: DiskSpaceDriver;
  #plan: SpacePlan;
  /** The last value that the log has received, or -1 before the first. */
  #reserveBytes = -1;
  /** The applied bytes and the size of the state at which the last checks became due. */
  #appliedBytesAtCheck = 0;
  #stateBytesAtCheck = Infinity;
  /** Set from a large change or a growth of the database until a check has found enough space. */
  #changeBytes: number | null = null;
  #checking: Promise<void> | null = null;
  #isCheckDue = false;
  /** The size of the last refused snapshot if it would fit after the node has freed space, or 0. */
  #refusedBytes = 0;
  #releasing: Promise<void> | null = null;
  #isApplyPaused = false;
  #isStopped = false;
  #recheckTimer: TimerHandle | null = null;
  #idleTimer: TimerHandle | null = null;

  constructor(options: SpaceOptions, driver: DiskSpaceDriver) {
    this.#options = options;
    this.#driver = driver;
    this.meter = new SpaceMeter(options, driver);
    this.#plan = firstPlan(options.gate.store.database !== null);
  }

  get isOverdrawn(): boolean {
    return this.#plan.isOverdrawn;
  }

  get isOverdrawnWithoutHistory(): boolean {
    return this.#plan.isOverdrawnWithoutHistory;
  }

  /** True while the node frees space with steps that further writes would endanger. */
  get isFreeingSpace(): boolean {
    return this.#awaitsSnapshot || this.isReleasingScratch;
  }

  get isReleasingScratch(): boolean {
    return this.#releasing !== null;
  }

  /** True if space is low, but a shortage would probably end soon without an operator. */
  get isShortageBrief(): boolean {
    const isLow = this.#plan.isLow || this.#isBlocked;
    if (!isLow || this.#driver.spaceProbe.failure !== null) return false;
    return this.#awaitsSnapshot || this.#plan.availableBytes >= STATE_FREE_BYTES_MIN;
  }

  start(): void {
    if (this.#isStopped) return;
    this.#options.log.watchAllocations?.(() => this.#updatePlan());
    this.updateReserve();
    void this.check();
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#recheckTimer !== null) this.#options.clock.clearTimer(this.#recheckTimer);
    if (this.#idleTimer !== null) this.#options.clock.clearTimer(this.#idleTimer);
  }

  /** Call it after each batch of applied entries. */
  applied(appliedBytes: number): void {
    const hasGrown = this.#options.gate.store.database !== null && this.#noteGrowth();
    if (!hasGrown && appliedBytes - this.#appliedBytesAtCheck < SPACE_CHECK_BYTES) return;
    this.#appliedBytesAtCheck = appliedBytes;
    void this.check();
  }

  /** Starts a snapshot if none would fit after a change of `bytes`. See `isFreeingSpace`. */
  prepareChange(bytes: number): Promise<void> {
    this.#changeBytes = bytes;
    return this.check();
  }

  /** Calls `take` for a requested snapshot, and frees scratch if the snapshot needs that. */
  async withSpaceForSnapshot<T>(take: () => Promise<T>): Promise<T> {
    if (this.#mayNeedScratch) await this.#releaseScratchForSnapshot();
    try {
      return await take();
    } catch (error) {
      // The database's files can grow while the request waits for a running snapshot.
      const mayFitLater = findDiskFullError(error) !== null && this.#mayNeedScratch;
      if (mayFitLater && await this.#releaseScratchForSnapshot()) return await take();
      throw error;
    }
  }

  /** Frees space if that lets the node receive a snapshot of this size, which it has just refused. */
  async makeRoomToReceive(bytes: number): Promise<void> {
    const sizes = await this.meter.measure();
    const wouldHelp = sizes.freeBytes < bytes && bytes <= freeBytesAfterSnapshot(sizes);
    this.#refusedBytes = wouldHelp ? bytes : 0;
    await this.check();
  }

  /** Makes a log that lacks space try again now. By itself, it may wait for many seconds. */
  retryAllocation(): void {
    if (!this.#isStopped) this.#options.log.keepFree?.(Math.max(0, this.#reserveBytes));
  }

  /**
   * True if a new snapshot would replace one whose transfer is advancing, and the disk cannot hold
   * both beside the space for the following one.
   */
  async wouldEndangerTransfer(): Promise<boolean> {
    const { snapshots } = this.#options;
    const isCurrent = (snapshots.latest?.meta.lastIncludedIndex ?? 0) >= this.#driver.appliedIndex;
    if (isCurrent || !snapshots.readers?.isAdvancing) return false;
    const freeBytes = await snapshots.freeBytes() ?? Infinity;
    return !fitsBesideReader(this.meter.stateSizes, freeBytes);
  }

  /** Counts the written bytes of a snapshot, so that the log leaves space only for the rest. */
  track(chunks: StateChunks, running: { bytes: number; writtenBytes: number }): StateChunks {
    void this.#options.snapshots.readers?.makeSpace(running.bytes);
    this.updateReserve();
    const next = (): IteratorResult<Uint8Array, void> => {
      const chunk = chunks.next();
      if (chunk.done !== true) running.writtenBytes += chunk.value.length;
      this.updateReserve();
      return chunk;
    };
    return { ...chunks, next };
  }

  /** Passes the current reserve to the log. A log that lacks space retries if it has changed. */
  updateReserve(): void {
    const wantedBytes = reserveBytes(this.#plan, this.meter.stateSizes);
    const bytes = Math.max(0, wantedBytes - this.meter.replacedBytes);
    if (bytes === this.#reserveBytes || this.#isStopped) return;
    this.#options.log.keepFree?.(this.#reserveBytes = bytes);
  }

  /** Frees space if it is low. Resolves after a check that starts now or later. */
  check(): Promise<void> {
    const { log, snapshots: { readers } } = this.#options;
    // A quota does not show in the free space, which the readers check themselves.
    if (log.shortage?.isDisk || this.#driver.spaceProbe.failure) void readers?.closeReplaced();
    this.#isCheckDue = true;
    return this.#checking ??= this.#runDueChecks();
  }

  /** Under a quota, a snapshot seems to fit, but every attempt fails. */
  get #awaitsSnapshot(): boolean {
    const failureCount = this.#driver.snapshotTaker.failure?.count ?? 0;
    return this.#plan.needsSnapshot && failureCount < AWAITED_FAILURES_MAX;
  }

  get #mayNeedScratch(): boolean {
    return this.#plan.isLow && this.#options.gate.store.database !== null;
  }

  get #incomingBytes(): number {
    const { snapshotFaults, isLeader } = this.#driver;
    const isRefusing = this.#refusedBytes > 0 && !isLeader && snapshotFaults.readings.notReceived;
    return isRefusing ? this.#refusedBytes : 0;
  }

  get #isBlocked(): boolean {
    return this.#options.log.shortage?.isDisk === true ||
      this.#driver.logWriter.stateDiskShortage !== null || this.#incomingBytes > 0;
  }

  /**
   * Returns true if the database has grown enough for a check. A follower cannot delay a change
   * before it is in the log, so it counts the staged pages too, and applies no more until the check.
   */
  #noteGrowth(): boolean {
    const { isLeader, snapshotTaker } = this.#driver;
    this.updateReserve();
    const bytes = isLeader
      ? this.#options.gate.store.database!.databaseBytes
      : snapshotTaker.nextBytes();
    const grownBytes = bytes - this.#stateBytesAtCheck;
    if (grownBytes >= 0 && grownBytes < SPACE_CHECK_BYTES) return false;
    this.#stateBytesAtCheck = bytes;
    if (grownBytes < 0) return false;
    this.#changeBytes ??= 0;
    if (!isLeader && isGrowthRisky(this.#plan, grownBytes)) this.#setApplyPaused(true);
    return true;
  }

  #setApplyPaused(isPaused: boolean): void {
    if (isPaused === this.#isApplyPaused) return;
    this.#driver.applyLoop.setPaused(this.#isApplyPaused = isPaused);
  }

  #restartIdleTimer(): void {
    const { clock } = this.#options;
    if (this.#idleTimer !== null) clock.clearTimer(this.#idleTimer);
    this.#idleTimer = clock.setTimer(() => void this.check(), IDLE_CHECK_MS);
  }

  async #runDueChecks(): Promise<void> {
    try {
      do {
        this.#isCheckDue = false;
        if (!this.#isStopped && !this.#driver.isRestoring) await this.#removeCoveredData();
        await this.#updatePlan();
      } while (this.#isCheckDue && !this.#isStopped);
    } catch (error) {
      this.#driver.fail(error);
    }
    this.#checking = null;
    if (!this.#isStopped) this.#restartIdleTimer();
  }

  async #updatePlan(): Promise<void> {
    const driver = this.#driver;
    if (this.#isStopped) return;
    if (this.#plan.isLow) await driver.snapshotIntake.discardIfAbandoned();
    const sizes = {
      ...await this.meter.measure(),
      changeBytes: this.#changeBytes,
      incomingBytes: this.#incomingBytes,
      isBlocked: this.#isBlocked,
    };
    if (this.#isStopped) return;
    const wasFreeingSpace = this.isFreeingSpace;
    // The sizes of the state are wrong during a restore.
    if (!driver.isRestoring) this.#carryOut(planSpace(sizes), sizes);
    // A leader delays writes before they enter the log, and must apply its log to serve reads.
    if (!this.#awaitsSnapshot || driver.isLeader) this.#setApplyPaused(false);
    if (wasFreeingSpace || this.#plan.isLow) driver.wake();
    if (this.#plan.isLow || driver.isRestoring || driver.snapshotTaker.failure !== null) {
      this.#recheckTimer ??= this.#options.clock.setTimer(() => {
        this.#recheckTimer = null;
        void this.check();
      }, RECHECK_MS);
    }
  }

  /** Removes what the newest snapshot or the applied state makes unnecessary, while space is low. */
  async #removeCoveredData(): Promise<void> {
    const { log, snapshots } = this.#options;
    const { snapshotTaker } = this.#driver;
    if (!this.#isSpaceLow(await this.meter.freeBytes())) return;
    await snapshots.removeOlder?.();
    // A snapshot that was just received may be ahead of the applied index. Keep unapplied entries.
    const latestIndex = snapshots.latest?.meta.lastIncludedIndex ?? 0;
    const covered = Math.min(latestIndex, this.#driver.appliedIndex, log.lastIndex);
    const { firstIndex } = log;
    // Remove the entries that healthy followers still need only as a last resort, because those
    // followers would then need a snapshot.
    for (const index of [Math.min(covered, this.#driver.compactableIndex), covered]) {
      if (this.#isSpaceLow(await this.meter.freeBytes())) {
        await snapshotTaker.truncateLogPrefix(index);
      }
    }
    if (log.firstIndex > firstIndex) this.retryAllocation();
  }

  #isSpaceLow(freeBytes: number): boolean {
    return this.#isBlocked || isSpaceLow(this.meter.stateSizes, freeBytes, this.#plan.marginBytes);
  }

  #carryOut(plan: SpacePlan, sizes: SpaceSizes): void {
    const { snapshotTaker: taker, snapshotIntake: { isReceiving } } = this.#driver;
    // The delay after a failure is for an unchanged situation.
    if (this.#plan.headroomBytes < 0 && plan.headroomBytes >= 0) taker.endDelay();
    // The leader's snapshot uses the space of the node's own, and replaces it.
    this.#plan = isReceiving ? { ...plan, isOverdrawn: false } : plan;
    const lacksSpace = plan.headroomBytes < 0 && !isReceiving;
    this.notes = lacksSpace
      ? [{ code: "disk_low", message: describeMissingSpace({ ...sizes, ...plan }) }]
      : [];
    // When the space returns, it may suffice for the snapshot, but not for a write before it.
    if (plan.headroomBytes < 0) this.#changeBytes = 0;
    else if (!plan.needsSnapshot && !this.#isCheckDue) this.#changeBytes = null;
    this.updateReserve();
    if (plan.releasesScratch) void this.#releaseScratch();
    if (plan.beginsSnapshot) taker.beginEarly();
  }

  /** Returns false if the next snapshot fits anyway, or would not fit even without scratch. */
  async #releaseScratchForSnapshot(): Promise<boolean> {
    if (!snapshotNeedsScratch(await this.meter.measure())) return false;
    await this.#releaseScratch();
    return true;
  }

  #releaseScratch(): Promise<void> {
    const { database } = this.#options.gate.store;
    // A failure frees nothing, and the next check tries again.
    return this.#releasing ??= Promise.resolve(database?.releaseScratch?.()).catch(() => {})
      .finally(() => this.#releasing = null);
  }
}
