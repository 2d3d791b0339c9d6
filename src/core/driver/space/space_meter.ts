/**
 * Measures the sizes from which space_plan.ts decides. That file defines the terms.
 *
 * @module
 */
import {
  SCRATCH_BYTES_MIN,
  SEGMENT_BYTES_DEFAULT,
  SPACE_CHECK_BYTES,
  SPACE_RESERVE_BYTES,
} from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import { hasQuorum } from "../../consensus/quorum.ts";
import { ownFileBytes } from "../../storage/directory/own_file_bytes.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView } from "../inbox.ts";
import { bytesAfterFailure, type SpaceSizes, type StateSizes } from "./space_plan.ts";

/** A node learns within this time after its start which entries of its log are committed. */
const START_MS = 5_000;

/** Within this time, a leader restricts writes and commits those that it has admitted before. */
const RESTRICTION_MS = 1_500;

export type SpaceOptions = Pick<
  DriverOptions,
  "clock" | "consensus" | "directory" | "gate" | "log" | "snapshots" | "transport"
>;

/** snapshots/snapshot_taker.ts describes these members. */
interface SnapshotTaker {
  readonly running: { readonly bytes: number; readonly writtenBytes: number } | null;
  readonly failure: { count: number; lacksSpace: boolean; writtenBytes: number } | null;
  readonly hasNewEntries: boolean;
  readonly hasShrunk: boolean;
  readonly freeableLogBytes: number;
  nextBytes(): number;
  beginEarly(): void;
  endDelay(): void;
  truncateLogPrefix(index: Index): Promise<void>;
}

export interface SpaceMeterDriver extends DriverView {
  readonly snapshotTaker: SnapshotTaker;
  readonly applyLoop: { readonly appliableIndex: number };
  readonly applyLag: { readonly lacksCommittedEntries: boolean } | null;
}

type MeasuredSizes = Omit<SpaceSizes, "changeBytes" | "incomingBytes" | "isBlocked">;

export class SpaceMeter {
  readonly #options: SpaceOptions;
  readonly #driver: SpaceMeterDriver;
  readonly #startMs: number;
  /** The last time at which the other voters had a quorum without this node. */
  #quorumElsewhereAtMs = -Infinity;

  constructor(options: SpaceOptions, driver: SpaceMeterDriver) {
    this.#options = options;
    this.#driver = driver;
    this.#startMs = options.clock.nowMs();
  }

  /** The size of the replaced snapshots that are still open. */
  get replacedBytes(): number {
    return this.#options.snapshots.readers?.replacedBytes ?? 0;
  }

  get stateSizes(): StateSizes {
    const { gate: { store: { database } }, snapshots: { latest } } = this.#options;
    const taker = this.#driver.snapshotTaker;
    const { running } = taker;
    return {
      hasDatabase: database !== null,
      nextSnapshotBytes: taker.nextBytes(),
      storedSnapshotBytes: latest?.totalBytes ?? 0,
      unwrittenBytes: running && Math.max(0, running.bytes - running.writtenBytes),
      shrinkTargetBytes: database?.shrinkTargetBytes ?? null,
      saveBytes: database?.recordBytes ?? 0,
    };
  }

  /** The size of the committed log files of which the node has not applied any entry yet. */
  get #backlogBytes(): number {
    const { log } = this.#options;
    if (log.bytesAfter === undefined) return 0;
    const { appliedIndex, applyLoop: { appliableIndex } } = this.#driver;
    return Math.max(0, log.bytesAfter(appliedIndex) - log.bytesAfter(appliableIndex));
  }

  /** Returns the free space including the replaced snapshots, or Infinity if it is unknown. */
  async freeBytes(): Promise<number> {
    const freeBytes = await this.#options.snapshots.freeBytes().catch(() => null) ?? Infinity;
    return freeBytes + this.replacedBytes;
  }

  /** Returns the disk space that the data directory can use: the free space plus its own files. */
  async usableBytes(): Promise<number> {
    return await this.freeBytes() + await ownFileBytes(this.#options.directory);
  }

  async measure(): Promise<MeasuredSizes> {
    const { gate, log } = this.#options;
    const { store } = gate;
    const taker = this.#driver.snapshotTaker;
    const scratchBytes = await store.database?.scratchBytes?.() ?? 0;
    const logFreeBytes = await this.#logFreeBytes();
    const freeBytes = await this.freeBytes();
    const writtenBytes = taker.running?.writtenBytes ?? 0;
    const fits = freeBytes + writtenBytes + scratchBytes >= this.#snapshotSize.bytesMax;
    // The log can take the space of a snapshot only if both are on one disk.
    const sharesDisk = Math.abs(logFreeBytes - freeBytes) < SPACE_RESERVE_BYTES;
    const otherBytes = fits || !sharesDisk ? Infinity : await this.#otherBytes(freeBytes);
    return {
      ...this.stateSizes,
      freeBytes: freeBytes + writtenBytes,
      logFreeBytes: logFreeBytes + writtenBytes,
      // A small rest may be impossible to free, and the node must not wait for it.
      scratchBytes: scratchBytes < SCRATCH_BYTES_MIN ? Math.min(0, scratchBytes) : scratchBytes,
      otherBytes,
      logBytes: log.usage?.bytes ?? 0,
      // With small segments, the writes between two checks still need as much space.
      segmentBytes: Math.max(log.segmentBytes ?? 0, SEGMENT_BYTES_DEFAULT),
      freeableLogBytes: taker.freeableLogBytes,
      backlogBytes: this.#backlogBytes,
      snapshot: this.#snapshotSize,
      historyBytes: store.history?.bytes() ?? 0,
      leaderStagedBytes: store.database?.isReplicatingWal ? store.database.stagedBytes ?? 0 : 0,
      hasEstimate: gate.snapshotBytes !== null,
      classifiesWrites: store.addsData !== null,
      hasSnapshotFailed: taker.failure?.lacksSpace === true,
      hasShrunk: taker.hasShrunk,
      canCompact: taker.running !== null || this.#wouldSnapshotFreeSpace,
      isApplying: this.#isApplying,
      wouldRestrictWrites: !fits && store.addsData !== null && this.#isNeededForQuorum(),
    };
  }

  async #logFreeBytes(): Promise<number> {
    if (this.#options.log.keepFree === undefined) return Infinity;
    const { files, path } = this.#options.directory;
    const freeBytes = await files.freeBytes(`${path}/spare`).catch(() => null) ?? Infinity;
    return freeBytes + this.replacedBytes;
  }

  async #otherBytes(freeBytes: number): Promise<number> {
    const { directory } = this.#options;
    const path = `${directory.path}/snapshots`;
    const capacityBytes = await directory.files.capacityBytes?.(path).catch(() => null) ?? Infinity;
    return Math.max(0, capacityBytes - freeBytes - await ownFileBytes(directory));
  }

  /** A store without a database is probably as large as its last snapshot, until an attempt fails. */
  get #snapshotSize(): SpaceSizes["snapshot"] {
    const { gate, snapshots: { latest } } = this.#options;
    const taker = this.#driver.snapshotTaker;
    const nextBytes = taker.running?.bytes ?? taker.nextBytes();
    const isExact = gate.store.database !== null;
    let bytesMin = isExact ? nextBytes : Math.min(nextBytes, latest?.totalBytes ?? 0);
    if (taker.failure?.lacksSpace) {
      const bytesMax = gate.snapshotBytes ?? Infinity;
      bytesMin = bytesAfterFailure(taker.failure.writtenBytes, { bytesMin, bytesMax });
    }
    // Without the store's own estimate, `nextBytes` also counts every overwritten value.
    const bytesMax = gate.snapshotBytes === null ? bytesMin : Math.max(bytesMin, nextBytes);
    return { bytesMin, bytesMax };
  }

  get #isApplying(): boolean {
    const { clock, log } = this.#options;
    const { applyLoop, appliedIndex } = this.#driver;
    const isStarting = clock.nowMs() < this.#startMs + START_MS;
    return appliedIndex < (isStarting ? log.lastIndex : applyLoop.appliableIndex);
  }

  /**
   * A stopped log has no spare segment, so the writes in flight would take two more. It therefore
   * waits briefly. If the others commit those writes meanwhile, the node is behind and stays so.
   */
  #isNeededForQuorum(): boolean {
    const { clock, log } = this.#options;
    if (this.#hasQuorumElsewhere) {
      this.#quorumElsewhereAtMs = clock.nowMs();
      return false;
    }
    const isStopped = log.shortage?.isDisk === true;
    return !isStopped || clock.nowMs() >= this.#quorumElsewhereAtMs + RESTRICTION_MS;
  }

  /**
   * True if the other voters can commit entries while this node stores none. For a node that is
   * behind, overdrawn voters count too: no restriction can limit the entries that it has missed.
   */
  get #hasQuorumElsewhere(): boolean {
    const { consensus: { configuration }, transport } = this.#options;
    const isBehind = this.#driver.applyLag?.lacksCommittedEntries === true;
    return configuration.voters.length > 0 && hasQuorum(configuration, (id) => {
      const peer = transport.stateOf?.(id) ?? null;
      return peer !== null && (isBehind || peer.isOverdrawn !== true);
    });
  }

  /** The log cannot remove its last segment, and a snapshot stores the pages of an incomplete change. */
  get #wouldSnapshotFreeSpace(): boolean {
    const { gate: { store: { database } }, log: { usage }, snapshots: { latest } } = this.#options;
    const taker = this.#driver.snapshotTaker;
    const [nextBytes, latestBytes] = [taker.nextBytes(), latest?.totalBytes ?? 0];
    if (!taker.hasNewEntries) return false;
    if (usage === undefined || nextBytes + SPACE_CHECK_BYTES < latestBytes) return true;
    const addedBytes = Math.min(database?.stagedBytes ?? 0, Math.max(0, nextBytes - latestBytes));
    return usage.bytes - usage.bytes / usage.segments > addedBytes;
  }
}
