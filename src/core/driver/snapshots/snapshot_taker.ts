/**
 * The taking of snapshots of the state machine, by each node on its own, and the compaction of the
 * log that they cover.
 *
 * A snapshot begins between two stretches of entries that are applied, so that it is the state at
 * exactly one index. Taking the view costs next to nothing (copy on write); the store draws it in
 * short slices while commands go on being applied.
 *
 * A snapshot is due after a number of entries, a number of bytes, or an amount of time spent in the
 * state machine. The last rule bounds the replay after a restart. Virtual time does not advance
 * while entries are applied, so that rule never affects a simulation.
 *
 * Where the disk runs short, older snapshots go, and the log forgets all that the newest durable
 * one covers, for that needs no room; and the next snapshot is taken while it still fits. However
 * fast the log grows, it leaves the room for that: rather it takes nothing for a moment.
 *
 * A failure (a full disk, a state machine that throws) harms nothing: the log stays as it is, a
 * line says so, and the next try comes a while later.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { InvalidRequestError, ShutdownError, StorageError } from "../../../base/errors.ts";
import {
  ROOM_CHECK_BYTES,
  ROOM_RESERVE_BYTES,
  SNAPSHOT_BYTES_APART_MIN,
  SNAPSHOT_BYTES_DEFAULT,
  SNAPSHOT_BYTES_LARGE,
  SNAPSHOT_EVERY_DEFAULT,
  SNAPSHOT_REPLAY_MS,
  TRAILING_BYTES_DEFAULT,
  TRAILING_ENTRIES_DEFAULT,
} from "../../../base/limits.ts";
import type { SnapshotReadings } from "../../observability/node_readings.ts";
import { randomHexId, type TimerHandle } from "../../../base/runtime/runtime.ts";
import { type KeptPast, pastWithin } from "../../storage/snapshots/older_snapshots.ts";
import { openPassingSnapshot } from "../../storage/snapshots/passing_snapshot.ts";
import type { SnapshotMeta } from "../../storage/snapshots/snapshot_format.ts";
import type {
  SnapshotReader,
  StateChunks,
  StoredSnapshot,
} from "../../storage/snapshots/snapshot_store.ts";
import type { Index } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { AppliedPosition, Facts, Inbox } from "../inbox.ts";
import { lastUnsentIndex } from "../log_contents.ts";

/** The most that the log is expected to grow by while a snapshot is written. */
const LOG_GROWTH_BYTES_MAX = 128 * 1024 * 1024;

/** How long after a failure the next snapshot is tried by itself, in milliseconds. */
const RETRY_AFTER_MS = 60_000;

/**
 * How many times as much as there is between two snapshots the log keeps for the sake of a follower
 * that is slow, in entries and in bytes; one that is slower gets a snapshot.
 */
const SLOW_FOLLOWER_SNAPSHOTS = 10;

type SnapshotTakerOptions = Pick<
  DriverOptions,
  | ("clock" | "random" | "logger" | "log" | "gate" | "snapshots" | "clusterId")
  | ("appliedPosition" | "snapshotEvery" | "snapshotBytes" | "trailingEntries" | "trailingBytes")
  | "rehearsalBytes"
>;

/**
 * The log may grow to that much more than the size of a large snapshot before the next one, each
 * time by another share of it: nodes that all write a large state at once are all slow at once.
 */
const SPREAD_SHARE = 0.25;

/** Replay time triggers a snapshot only if it is this many times the cost of the last one. */
const REPLAY_PER_SNAPSHOT_COST = 10;

/** The assumed speed of a snapshot that this process has not timed: about 100 MB/s. */
const SNAPSHOT_BYTES_PER_MS = 100_000;

/** Somebody who asked for a snapshot. */
interface Waiter {
  readonly resolve: (snapshot: StoredSnapshot) => void;
  readonly reject: (error: Error) => void;
}

/** What had been applied when the last snapshot was begun that did not fail. */
interface Since {
  readonly index: Index;
  readonly appliedBytes: number;
  readonly applyMs: number;
  /** How large the state was in it, or at most. */
  stateBytes: number;
}

export class SnapshotTaker {
  readonly #options: SnapshotTakerOptions;
  readonly #driver: Inbox & Facts;
  readonly #everyEntries: number;
  readonly #everyBytes: number;
  /** The least replay time that triggers a snapshot, in milliseconds. */
  readonly #everyReplayMs: number;
  /** How many of the entries that a snapshot covers stay in the log, for followers that lag. */
  readonly #trailingEntries: number;
  /** How many bytes of log files stay for their sake. */
  readonly #trailingBytes: number;
  #position: AppliedPosition;
  #since: Since;
  /** The random share by which the next snapshot is delayed, after a large one or a slow replay. */
  #spread = 0;
  /** How long the last snapshot took, without the entries that were applied meanwhile. */
  #costMs = 0;
  #isTaking = false;
  #isStopped = false;
  /** Why there is no state to take one of any more; null while there is. */
  #refusal: Error | null = null;
  /** The last snapshot that was found to be of no use. */
  #unusable: StoredSnapshot | null = null;
  /** What had been applied when the room on the disk was looked at last. */
  #lookedAtBytes = 0;
  #isMakingRoom = false;
  #notBeforeMs = -Infinity;
  #retry: TimerHandle | null = null;
  /** When a snapshot was last begun, or not, on a disk without room for the log. */
  #desperateMs = -Infinity;
  /** Those who want a snapshot that begins from now on. */
  #waiters: Waiter[] = [];
  readonly #counts = { taken: 0, takenSeconds: 0, failed: 0, lastFailed: false };

  /** Starts where the state machine stands. */
  constructor(options: SnapshotTakerOptions, driver: Inbox & Facts) {
    this.#options = options;
    this.#driver = driver;
    this.#everyEntries = options.snapshotEvery ?? SNAPSHOT_EVERY_DEFAULT;
    this.#everyBytes = options.snapshotBytes ?? SNAPSHOT_BYTES_DEFAULT;
    // A user who raises the entry count wants fewer snapshots, so the time limit grows with it.
    this.#everyReplayMs = SNAPSHOT_REPLAY_MS *
      Math.max(1, this.#everyEntries / SNAPSHOT_EVERY_DEFAULT);
    this.#trailingEntries = options.trailingEntries ?? TRAILING_ENTRIES_DEFAULT;
    this.#trailingBytes = options.trailingBytes ?? TRAILING_BYTES_DEFAULT;
    assert(this.#everyEntries >= 1, () => `a snapshot every ${this.#everyEntries} entries`);
    assert(this.#trailingEntries >= 0, () => `${this.#trailingEntries} trailing entries`);
    this.#position = options.appliedPosition;
    this.#since = this.#from(this.#position);
    this.#lookedAtBytes = this.#position.appliedBytes;
  }

  /** What became of the snapshots so far. */
  get readings(): Pick<SnapshotReadings, "taken" | "takenSeconds" | "failed" | "lastFailed"> {
    return { ...this.#counts };
  }

  /**
   * Notes how far the state machine is, between two stretches of entries; begins a snapshot where
   * one is due.
   */
  applied(position: AppliedPosition): void {
    this.#position = position;
    this.#beginForWaiters();
    if (this.#isTaking || this.#isStopped) return;
    if (this.#isDue(position)) this.#begin();
    else if (position.appliedBytes - this.#lookedAtBytes >= ROOM_CHECK_BYTES) this.makeRoom();
  }

  /** Looks whether the disk runs short, and gives back what can be given back. */
  makeRoom(): void {
    if (this.#isMakingRoom || this.#isStopped || this.#driver.isRestoring) return;
    this.#isMakingRoom = true;
    this.#lookedAtBytes = this.#position.appliedBytes;
    void this.#makeRoom().finally(() => this.#isMakingRoom = false);
  }

  /** A snapshot of the leader's replaced the state: the next one is due so much later. */
  restored(position: AppliedPosition): void {
    this.#position = position;
    this.#since = this.#from(position);
    this.#beginForWaiters();
  }

  /**
   * Takes a snapshot of what is applied now, or tells the newest one if it is that.
   *
   * @throws {InvalidRequestError} If nothing is applied yet.
   * @throws {StorageError} If it could not be written.
   */
  trigger(): Promise<StoredSnapshot> {
    if (this.#isStopped) return Promise.reject(stopping());
    const { latest } = this.#options.snapshots;
    if (latest !== null && latest.meta.lastIncludedIndex >= this.#position.index) {
      return Promise.resolve(latest);
    }
    if (this.#position.index === 0) {
      const message = "Cannot take a snapshot because no log entry has been applied yet";
      return Promise.reject(new InvalidRequestError(message));
    }
    return this.#wait();
  }

  /**
   * Takes a snapshot in the place of one that is of no use, also where nothing was applied since.
   *
   * @throws {StorageError} If it could not be written.
   */
  replace(unusable: StoredSnapshot): Promise<StoredSnapshot> {
    if (this.#isStopped) return Promise.reject(stopping());
    this.#unusable = unusable;
    const { latest } = this.#options.snapshots;
    if (latest !== null && latest !== unusable) return Promise.resolve(latest);
    return this.#wait();
  }

  /**
   * Opens a snapshot of what is applied now, without the disk, for somebody who saves it elsewhere.
   *
   * @throws {StorageError} If something is applied meanwhile.
   */
  openPassing(): Promise<SnapshotReader> {
    const { clock, gate } = this.#options;
    const position = this.#position;
    return openPassingSnapshot({
      clock,
      meta: this.#metaOf(position),
      takeChunks: () => {
        const { index } = position;
        if (this.#driver.readableIndex === index) return gate.takeSnapshot();
        throw new StorageError(
          `Cannot read the state at index ${index}: the state has changed since then`,
        );
      },
      isStopped: () => this.#isStopped,
    });
  }

  /** Begins nothing more; whoever waits is told. What is written ends with its store. */
  stop(): void {
    this.#isStopped = true;
    if (this.#retry !== null) this.#options.clock.clearTimer(this.#retry);
    for (const { reject } of this.#waiters.splice(0)) reject(stopping());
  }

  /** The state will never be whole again: whoever wants a new snapshot of it is told why. */
  refuse(error: Error): void {
    this.#refusal = error;
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  /** The snapshot that there is, if any, is of this position. */
  #from({ index, appliedBytes, applyMs }: AppliedPosition): Since {
    const stateBytes = this.#options.snapshots.latest?.totalBytes ?? 0;
    return { index, appliedBytes, applyMs, stateBytes };
  }

  #isDue({ index, appliedBytes, applyMs }: AppliedPosition): boolean {
    const isLong = index - this.#since.index >= this.#everyEntries ||
      appliedBytes - this.#since.appliedBytes >= this.#everyBytes;
    const isDue = (isLong && this.#pays(appliedBytes)) || this.#isReplaySlow(applyMs);
    return isDue && this.#options.clock.nowMs() >= this.#notBeforeMs;
  }

  /** Whether a replay of the entries since the last snapshot would justify the cost of a new one. */
  #isReplaySlow(applyMs: number): boolean {
    const replayMs = applyMs - this.#since.applyMs;
    if (replayMs < this.#everyReplayMs) return false;
    const bytes = this.#options.snapshots.latest?.totalBytes ?? 0;
    const costMs = Math.max(this.#costMs, bytes / SNAPSHOT_BYTES_PER_MS);
    const limitMs = Math.max(this.#everyReplayMs, REPLAY_PER_SNAPSHOT_COST * costMs);
    return replayMs >= limitMs * (1 + this.#spread);
  }

  /**
   * A large state is not written anew for a few entries: the log may grow as large as the last
   * snapshot before the next one, so that snapshots at most double what is written, and to a size
   * that costs nobody anything.
   */
  #pays(appliedBytes: number): boolean {
    const bytes = this.#options.snapshots.latest?.totalBytes ?? 0;
    if (bytes < SNAPSHOT_BYTES_LARGE) return true;
    const apart = Math.max(bytes, SNAPSHOT_BYTES_APART_MIN) * (1 + this.#spread);
    return appliedBytes - this.#since.appliedBytes >= apart;
  }

  async #makeRoom(): Promise<void> {
    const { log, snapshots: store } = this.#options;
    // Whatever comes, the next one is to fit.
    if (!this.#isTaking) log.keepFree?.(this.#laterBytes);
    const latestIndex = store.latest?.meta.lastIncludedIndex ?? 0;
    // One that was just received may cover more than is applied here, which is still to be read.
    const covered = Math.min(latestIndex, this.#position.index, log.lastIndex);
    if (store.older?.length && this.#isShort(await store.freeBytes())) await store.removeOlder?.();
    // What followers that keep up still need goes last: they would get a snapshot in its place.
    for (const index of [Math.min(covered, this.#driver.compactableIndex), covered]) {
      if (!this.#isShort(await store.freeBytes())) return;
      await this.#forget(index);
    }
    const freeBytes = await store.freeBytes();
    if (this.#isTaking || this.#isStopped || this.#driver.isRestoring) return;
    if (this.#driver.readableIndex < 0) {
      // An entry is applied in part: behind it this is looked at again.
      this.#lookedAtBytes = -Infinity;
      return;
    }
    if (!this.#isShort(freeBytes)) return;
    if (this.#helps(freeBytes)) this.#begin();
    else if (log.shortage?.isDisk === true) this.#lookAgain();
  }

  /** On a full disk nothing is applied any more that would bring the next try. */
  #lookAgain(): void {
    this.#retry ??= this.#options.clock.setTimer(() => {
      this.#retry = null;
      this.makeRoom();
    }, RETRY_AFTER_MS);
  }

  /** Whether the log may soon have taken the room that the next snapshot needs. */
  #isShort(freeBytes: number | null): boolean {
    if (this.#options.log.shortage?.isDisk === true) return true;
    const growthBytes = ROOM_RESERVE_BYTES + Math.min(this.#nextBytes, LOG_GROWTH_BYTES_MAX);
    return freeBytes !== null && freeBytes < this.#keptBytes(this.#nextBytes) + growthBytes;
  }

  /** Whether a snapshot that is taken now fits, and lets the log forget enough to be worth it. */
  #helps(freeBytes: number | null): boolean {
    const { clock, log, snapshots: store } = this.#options;
    const latestBytes = store.latest?.totalBytes ?? 0;
    const { index, appliedBytes } = this.#position;
    if (index <= this.#since.index || clock.nowMs() < this.#notBeforeMs) return false;
    if (log.shortage?.isDisk === true) {
      // Nothing is taken any more that it could be in the way of, so it may be tried; but what it
      // has not mended the next one will not mend either, unless it covers much more: a node that
      // starts on a full disk is told so before it has applied its log.
      const isSoon = clock.nowMs() < this.#desperateMs + RETRY_AFTER_MS;
      if (isSoon && appliedBytes - this.#since.appliedBytes < ROOM_CHECK_BYTES) return false;
      this.#desperateMs = clock.nowMs();
      return freeBytes === null || freeBytes >= latestBytes;
    }
    const forgets = appliedBytes - this.#since.appliedBytes;
    if (forgets < Math.max(ROOM_CHECK_BYTES, latestBytes / 4)) return false;
    return freeBytes === null || freeBytes >= this.#nextBytes;
  }

  /** The most that the next snapshot takes: all that was applied since the last may be new. */
  get #nextBytes(): number {
    return this.#stateBytesWith(0);
  }

  /** The most that a snapshot takes when the log has got what it may have room for already. */
  get #laterBytes(): number {
    return this.#stateBytesWith(ROOM_RESERVE_BYTES);
  }

  #stateBytesWith(moreBytes: number): number {
    const { appliedBytes, stateBytes } = this.#since;
    const bytes = stateBytes + this.#position.appliedBytes - appliedBytes + moreBytes;
    return Math.min(bytes, this.#options.gate.snapshotBytes ?? Infinity);
  }

  /**
   * What the log has to leave while so much of a snapshot is still to be written: room for that,
   * and for the next one, which gets that of the one before. Else the log might grow by so much
   * meanwhile that it could never forget again.
   */
  #keptBytes(leftBytes: number): number {
    const latestBytes = this.#options.snapshots.latest?.totalBytes ?? 0;
    return leftBytes + Math.max(0, this.#laterBytes - latestBytes);
  }

  /** Has the log leave room while these chunks are written, which take so many bytes at most. */
  #inKeptRoom(chunks: StateChunks, bytesMax: number): StateChunks {
    const { log } = this.#options;
    let leftBytes = bytesMax;
    log.keepFree?.(this.#keptBytes(leftBytes));
    return {
      ...chunks,
      next: () => {
        const next = chunks.next();
        if (next.done !== true) leftBytes = Math.max(0, leftBytes - next.value.length);
        log.keepFree?.(this.#keptBytes(leftBytes));
        return next;
      },
    };
  }

  #begin(): void {
    assert(!this.#isTaking, "a snapshot is being taken");
    this.#isTaking = true;
    const waiters = this.#waiters.splice(0);
    const { clock, logger } = this.#options;
    this.#take().then((snapshot) => {
      for (const { resolve } of waiters) resolve(snapshot);
    }, (cause) => {
      const error = cause instanceof Error ? cause : new Error("Cannot take a snapshot", { cause });
      for (const { reject } of waiters) reject(this.#isStopped ? stopping() : error);
      if (this.#isStopped) return;
      this.#notBeforeMs = clock.nowMs() + RETRY_AFTER_MS;
      this.#counts.failed += 1;
      this.#counts.lastFailed = true;
      const { message: reason } = error;
      const fields = { event: "snapshot_failed", reason };
      logger.error("Could not take a snapshot, so the log was not compacted", fields);
    }).then(() => {
      this.#isTaking = false;
      this.#beginForWaiters();
      this.makeRoom();
    });
  }

  /** Resolves to a snapshot that begins from now on. */
  #wait(): Promise<StoredSnapshot> {
    if (this.#refusal !== null) return Promise.reject(this.#refusal);
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.#beginForWaiters();
    });
  }

  #beginForWaiters(): void {
    if (this.#waiters.length === 0 || this.#isTaking || this.#isStopped) return;
    // They are served once the state is whole again.
    if (this.#driver.readableIndex >= 0) this.#begin();
  }

  async #take(): Promise<StoredSnapshot> {
    const { clock, gate, random, snapshots: store, logger } = this.#options;
    const { index, appliedBytes, applyMs } = this.#position;
    const stateBytes = this.#nextBytes;
    const since = this.#since;
    const begun = this.#since = { index, appliedBytes, applyMs, stateBytes };
    const startMs = clock.nowMs();
    const meta = this.#metaOf(this.#position);
    const past = this.#pastAt(index);
    let snapshot: StoredSnapshot;
    try {
      const chunks = this.#inKeptRoom(gate.takeSnapshot(), stateBytes);
      snapshot = await store.write(meta, chunks, past?.snapshots);
    } catch (error) {
      // One of the leader's that came meanwhile covers more.
      const { latest } = store;
      if (latest !== null && latest.meta.lastIncludedIndex > index) return latest;
      // The log has all that it had: the next try is as worthwhile as this one was.
      if (this.#since === begun) this.#since = since;
      throw error;
    }
    begun.stateBytes = snapshot.totalBytes;
    const wasReplaySlow = applyMs - since.applyMs >= this.#everyReplayMs;
    if (snapshot.totalBytes >= SNAPSHOT_BYTES_LARGE || wasReplaySlow) {
      this.#spread = SPREAD_SHARE * random.uint32() / 2 ** 32;
    }
    const durationMs = Math.round(clock.nowMs() - startMs);
    this.#costMs = durationMs - (this.#position.applyMs - applyMs);
    this.#counts.taken += 1;
    this.#counts.takenSeconds += durationMs / 1000;
    this.#counts.lastFailed = false;
    const { totalBytes: bytes } = snapshot;
    logger.info("Took a snapshot", { event: "snapshot", index, bytes, durationMs });
    await this.#compact(index, past);
    const unsent = lastUnsentIndex(meta);
    if (unsent > 0 && !this.#isStopped) this.#driver.push({ type: "compacted", index: unsent });
    return snapshot;
  }

  /** What stays for rehearsals with a snapshot of this index. */
  #pastAt(index: Index): KeptPast | null {
    const { log, snapshots: { older = [], latest }, rehearsalBytes: bytesMax = 0 } = this.#options;
    const snapshots = [...older, ...latest === null ? [] : [latest]];
    return pastWithin(snapshots.filter((one) => one !== this.#unusable), { log, index, bytesMax });
  }

  /** What a new snapshot of this position says of itself. */
  #metaOf({ index, term, logTimeMs, configuration }: AppliedPosition): SnapshotMeta {
    const { random, clusterId } = this.#options;
    assert(configuration !== null, () => `no configuration was applied up to ${index}`);
    assert(configuration.index <= index, () => `configuration ${configuration.index} at ${index}`);
    return {
      snapshotId: randomHexId(random),
      clusterId,
      lastIncludedIndex: index,
      lastIncludedTerm: term,
      logTimeMs,
      configurationIndex: configuration.index,
      configuration: configuration.configuration,
    };
  }

  /** Lets the log forget what is covered up to `index`, but for trailing entries and `past`. */
  async #compact(index: Index, past: KeptPast | null): Promise<void> {
    const { log } = this.#options;
    /** The last index that is forgotten where so much is kept. */
    const behind = (entries: number, bytes: number): Index =>
      Math.max(index - entries, (log.firstIndexWithin?.(index, bytes) ?? 1) - 1);
    const patience = behind(
      SLOW_FOLLOWER_SNAPSHOTS * this.#everyEntries,
      SLOW_FOLLOWER_SNAPSHOTS * this.#everyBytes,
    );
    const allowed = Math.max(this.#driver.compactableIndex, patience);
    const needless = Math.min(behind(this.#trailingEntries, this.#trailingBytes), allowed);
    await this.#forget(Math.min(needless, past?.index ?? needless));
    if (past === null || past.index >= needless || this.#isStopped) return;
    // Who lacks what stays for rehearsals alone gets the snapshot, as it would without them.
    const unsent = (log.firstIndexWithin?.(needless + 1, 0) ?? 1) - 1;
    if (unsent > 0) this.#driver.push({ type: "compacted", index: Math.min(unsent, needless) });
  }

  /** Lets the log forget the entries up to `index`, which a durable snapshot covers. */
  async #forget(index: Index): Promise<void> {
    const { log } = this.#options;
    const before = log.firstIndex;
    if (this.#isStopped || index < before) return;
    try {
      await log.truncatePrefix(index + 1);
    } catch (error) {
      if (!this.#isStopped) this.#driver.fail(error);
      return;
    }
    if (log.firstIndex <= before || this.#isStopped) return;
    this.#driver.push({ type: "compacted", index: log.firstIndex - 1 });
  }
}

function stopping(): ShutdownError {
  return new ShutdownError("Cannot take a snapshot because the node is stopping", {
    fix: ["try again after the node has restarted, or use another node"],
  });
}
