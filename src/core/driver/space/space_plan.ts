/**
 * The rules that divide a disk between the log and the next snapshot, as a pure function of the
 * current sizes. space_meter.ts measures those sizes, and disk_space.ts carries out the plan.
 *
 * The invariant: unless other files take the space or the state outgrows its disk, the next snapshot
 * fits into the available space. A shrink of the database may break it until the next snapshot. The
 * staged pages of the leader's change may break it until that change ends.
 *
 * - _Free_ space includes the replaced snapshots that are still open, because the node can close them.
 * - _Scratch_ is the part of a database's WAL and journal that the node can free without a snapshot.
 * - _Available_ space is the free space plus scratch.
 * - The _reserve_ is the free space that the log must leave.
 * - A node is _overdrawn_ if its own log has taken the space of the next snapshot, or if that
 *   snapshot does not fit and the disk is nearly full.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  FAILED_SNAPSHOT_MARGIN_BYTES,
  LOG_GROWTH_BYTES_MAX,
  READER_MARGIN_BYTES,
  SPACE_CHECK_BYTES,
  SPACE_RESERVE_BYTES,
  STATE_FREE_BYTES_MIN,
} from "../../../base/limits.ts";

/** A disk with less free space counts as full anyway, so this reserve cannot prevent a deletion. */
const SAVE_RESERVE_BYTES_MAX = STATE_FREE_BYTES_MIN / 2;

/** The log allocates one more segment after a check. The others are for deletions and renewals. */
const LAST_SEGMENTS = 3;

/** The sizes that a node knows without measuring its disk. */
export interface StateSizes {
  readonly hasDatabase: boolean;
  /** An upper bound on a snapshot that would start now. It is exact for a database. */
  readonly nextSnapshotBytes: number;
  readonly storedSnapshotBytes: number;
  /** What the running snapshot must still write, or null if none is running. */
  readonly unwrittenBytes: number | null;
  /** The size to which an incomplete change will shrink the database, or null. */
  readonly shrinkTargetBytes: number | null;
  /** The space that the last save of the database has needed. */
  readonly saveBytes: number;
}

export interface SpaceSizes extends StateSizes {
  /** The part of a running snapshot that is already written counts as free. */
  readonly freeBytes: number;
  /** Differs from `freeBytes` only if the log and the snapshots are on different disks. */
  readonly logFreeBytes: number;
  /** Negative if the database file must still grow. */
  readonly scratchBytes: number;
  /** The size of other programs' files. Infinity if it is unknown. */
  readonly otherBytes: number;
  readonly logBytes: number;
  readonly segmentBytes: number;
  /** The applied entries that a snapshot would make unnecessary. */
  readonly freeableLogBytes: number;
  /** The committed entries that wait to be applied. They may add as much state. */
  readonly backlogBytes: number;
  /** The running or next snapshot. Only a database knows its exact size, so both bounds are given. */
  readonly snapshot: { readonly bytesMin: number; readonly bytesMax: number };
  /** The part of that snapshot that holds the history of the keys. */
  readonly historyBytes: number;
  /** The pages of the leader's incomplete change. It would fail if the node freed the WAL. */
  readonly leaderStagedBytes: number;
  /** The space that the database's next change will take. Null unless such a change is expected. */
  readonly changeBytes: number | null;
  /** The size of a snapshot from the leader for which the node makes room, or 0. */
  readonly incomingBytes: number;
  /** True if the node has no space for more entries, or for the leader's snapshot. */
  readonly isBlocked: boolean;
  /** True if the store estimates the size of its snapshot, so that the node notices a deletion. */
  readonly hasEstimate: boolean;
  /** True if the store can tell which writes add data. */
  readonly classifiesWrites: boolean;
  /** True if the last snapshot has run out of space. */
  readonly hasSnapshotFailed: boolean;
  /** True if the database has shrunk so much that a snapshot is due. */
  readonly hasShrunk: boolean;
  /** True if a snapshot is running, or if a new one would free space. */
  readonly canCompact: boolean;
  /** True if committed entries wait to be applied. A later snapshot can then free them. */
  readonly isApplying: boolean;
  /** True if the leader would admit only writes that free space while this node is overdrawn. */
  readonly wouldRestrictWrites: boolean;
}

export interface SpacePlan {
  readonly availableBytes: number;
  /** The available space beside the next snapshot. Negative if that snapshot does not fit. */
  readonly headroomBytes: number;
  /** What the usual reserve has beside the snapshot, for scratch or for the growth of the state. */
  readonly marginBytes: number;
  /** What the usual reserve has beside the snapshot, for scratch and for unapplied entries. */
  readonly growthReserveBytes: number;
  /** If the usual reserve is waived, the log leaves this much instead. Otherwise null. */
  readonly waivedReserveBytes: number | null;
  /** True if the node needs a snapshot before it takes more writes, and that snapshot fits. */
  readonly needsSnapshot: boolean;
  /** True if the log may soon use up the space that the next snapshot needs. */
  readonly isLow: boolean;
  /** True if the node must start a snapshot now, unless one is running. */
  readonly beginsSnapshot: boolean;
  /** True if the node must free scratch now. */
  readonly releasesScratch: boolean;
  readonly isOverdrawn: boolean;
  /** True if the node would stay overdrawn after the leader has discarded the history. */
  readonly isOverdrawnWithoutHistory: boolean;
}

/** Returns the plan that applies until the node has measured its disk. */
export function firstPlan(hasDatabase: boolean): SpacePlan {
  return {
    availableBytes: Infinity,
    headroomBytes: 0,
    marginBytes: SPACE_RESERVE_BYTES,
    growthReserveBytes: hasDatabase ? SPACE_RESERVE_BYTES : 0,
    waivedReserveBytes: null,
    needsSnapshot: false,
    isLow: false,
    beginsSnapshot: false,
    releasesScratch: false,
    isOverdrawn: false,
    isOverdrawnWithoutHistory: false,
  };
}

/** Returns what a node with these sizes must do. */
export function planSpace(sizes: SpaceSizes): SpacePlan {
  const { freeBytes, scratchBytes, snapshot, isBlocked } = sizes;
  const availableBytes = freeBytes + scratchBytes;
  const headroomBytes = availableBytes - snapshot.bytesMin;
  const fits = headroomBytes >= 0;
  const finishesChange = shouldFinishChange(sizes, headroomBytes);
  const canCompact = sizes.canCompact && !finishesChange;
  const wouldRunOut = sizes.unwrittenBytes !== null &&
    freeBytes < snapshot.bytesMin + STATE_FREE_BYTES_MIN;
  const isUrgent = isBlocked || wouldRunOut || isChangeUnsafe(sizes, headroomBytes);
  const needsSnapshot = fits && canCompact && isUrgent;
  // Without a snapshot, the node frees the WAL of a change only if that change would fail anyway.
  const logWantsBytes = sizes.leaderStagedBytes > 0 ? STATE_FREE_BYTES_MIN : SPACE_RESERVE_BYTES;
  const wantedBytes = needsSnapshot
    ? snapshot.bytesMin + STATE_FREE_BYTES_MIN
    : Math.max(logWantsBytes, sizes.incomingBytes);
  const needsScratch = (needsSnapshot || isBlocked) && freeBytes < wantedBytes;
  const releasesScratch = needsScratch && scratchBytes > 0;
  const fitsBesideLog = sizes.logFreeBytes + scratchBytes >= snapshot.bytesMin;
  // Even a brief shortage would end the change, because a full leader transfers leadership.
  const canWaitingHelp = !finishesChange && (!isBlocked || canCompact || sizes.isApplying);
  const keepsReserve = fits && fitsBesideLog && canWaitingHelp;
  // On a very small disk, even the shortest log leaves no space for the margin.
  const fitsMargin = headroomBytes + sizes.logBytes >= 2 * SPACE_RESERVE_BYTES;
  const marginBytes = fitsMargin ? SPACE_RESERVE_BYTES : 0;
  // Without this margin, the log would take the freed scratch, which the next change needs again.
  const keptScratchBytes = releasesScratch ? 0 : scratchBytes;
  const scratchMarginBytes = sizes.hasDatabase ? Math.max(0, marginBytes - keptScratchBytes) : 0;
  const isLow = needsSnapshot || isBlocked || isSpaceLow(sizes, freeBytes, marginBytes);
  const isOverdrawn = !fits && hasOverdrawn(sizes, availableBytes);
  const plan = {
    availableBytes,
    headroomBytes,
    marginBytes,
    growthReserveBytes: scratchMarginBytes + sizes.backlogBytes,
    waivedReserveBytes: keepsReserve ? null : fits ? 0 : reserveBesideOtherFiles(sizes),
    needsSnapshot,
    isLow,
    beginsSnapshot: isLow && shouldBeginSnapshot(sizes, { needsSnapshot, isOverdrawn }),
    releasesScratch,
    isOverdrawn,
    isOverdrawnWithoutHistory: isOverdrawn && hasOverdrawn(withoutHistory(sizes), availableBytes),
  };
  assertConsistent(plan, sizes);
  return plan;
}

/** Returns the free space that the log must leave. It changes between two plans. */
export function reserveBytes(plan: SpacePlan, state: StateSizes): number {
  // Even a waived reserve leaves the space for a save, which can be larger than the last one.
  const saveBytes = Math.min(2 * state.saveBytes, SAVE_RESERVE_BYTES_MAX);
  return Math.max(plan.waivedReserveBytes ?? usualReserveBytes(plan, state), saveBytes);
}

/** True if the log may soon use up the space that the next snapshot needs. */
export function isSpaceLow(state: StateSizes, freeBytes: number, marginBytes: number): boolean {
  const { nextSnapshotBytes } = state;
  const logGrowthBytes = SPACE_RESERVE_BYTES + Math.min(nextSnapshotBytes, LOG_GROWTH_BYTES_MAX);
  return freeBytes < nextSnapshotBytes + snapshotGrowth(state, marginBytes) + logGrowthBytes;
}

/** True if a database that has grown by this much since the plan may soon be too large. */
export function isGrowthRisky({ headroomBytes }: SpacePlan, grownBytes: number): boolean {
  return headroomBytes - 2 * grownBytes < 2 * SPACE_RESERVE_BYTES;
}

/** True if two more snapshots fit, although a reader keeps the stored one open. */
export function fitsBesideReader({ nextSnapshotBytes }: StateSizes, freeBytes: number): boolean {
  return freeBytes >= 2 * nextSnapshotBytes + READER_MARGIN_BYTES;
}

/** True if the next snapshot barely fits or does not fit, but would after the release of scratch. */
export function snapshotNeedsScratch(
  { freeBytes, scratchBytes, snapshot: { bytesMin } }: Pick<
    SpaceSizes,
    "freeBytes" | "scratchBytes" | "snapshot"
  >,
): boolean {
  return freeBytes < bytesMin + SPACE_CHECK_BYTES && freeBytes + scratchBytes >= bytesMin;
}

/** Returns the free space after the node has freed scratch and replaced its log by a snapshot. */
export function freeBytesAfterSnapshot(
  sizes: StateSizes & Pick<SpaceSizes, "freeBytes" | "scratchBytes" | "logBytes">,
): number {
  const growthBytes = sizes.nextSnapshotBytes - sizes.storedSnapshotBytes;
  return sizes.freeBytes + sizes.scratchBytes + sizes.logBytes - growthBytes;
}

/**
 * Returns the least size of a snapshot after an attempt has run out of space. Without the margin, a
 * snapshot that needs a few more blocks than the file system reports would seem to fit forever.
 */
export function bytesAfterFailure(writtenBytes: number, estimate: SpaceSizes["snapshot"]): number {
  const { bytesMin, bytesMax } = estimate;
  return Math.min(Math.max(bytesMin, writtenBytes), bytesMax) + FAILED_SNAPSHOT_MARGIN_BYTES;
}

function assertConsistent(plan: SpacePlan, sizes: SpaceSizes): void {
  const { bytesMin, bytesMax } = sizes.snapshot;
  const fits = plan.headroomBytes >= 0;
  const isWaived = plan.waivedReserveBytes !== null;
  assert(
    0 <= bytesMin && bytesMin <= bytesMax,
    "a snapshot has {} to {} bytes",
    bytesMin,
    bytesMax,
  );
  assert(!Number.isNaN(plan.headroomBytes), "the space beside the next snapshot is not a number");
  assert(reserveBytes(plan, sizes) >= 0, "the reserve is negative, or not a number");
  assert(fits || !plan.needsSnapshot, "writes would wait for a snapshot that does not fit");
  assert(fits || isWaived, "the log would leave space for a snapshot that does not fit");
  assert(!fits || !plan.isOverdrawn, "the node is overdrawn, although its snapshot fits");
  assert(plan.isLow || !plan.needsSnapshot, "writes would wait, but no check would follow");
  assert(sizes.scratchBytes > 0 || !plan.releasesScratch, "there is no scratch to free");
}

/** While a change shrinks the database, the next snapshot counts at the new size. */
function usualReserveBytes(plan: SpacePlan, state: StateSizes): number {
  const { marginBytes, growthReserveBytes } = plan;
  if (state.unwrittenBytes !== null) {
    return state.unwrittenBytes + snapshotGrowth(state, marginBytes) + growthReserveBytes;
  }
  return state.shrinkTargetBytes ?? grownSnapshotBytes(state, marginBytes) + growthReserveBytes;
}

/** Each byte of the margin may become state. Only a database reports its growth itself. */
function grownSnapshotBytes(state: StateSizes, marginBytes: number): number {
  return state.nextSnapshotBytes + (state.hasDatabase ? 0 : marginBytes);
}

/** The following snapshot needs this much more than the deletion of the stored one frees. */
function snapshotGrowth(state: StateSizes, marginBytes: number): number {
  return Math.max(0, grownSnapshotBytes(state, marginBytes) - state.storedSnapshotBytes);
}

/** Applies while space is low. */
function shouldBeginSnapshot(
  sizes: SpaceSizes,
  { needsSnapshot, isOverdrawn }: Pick<SpacePlan, "needsSnapshot" | "isOverdrawn">,
): boolean {
  const { freeBytes, snapshot, nextSnapshotBytes, storedSnapshotBytes } = sizes;
  if (sizes.hasShrunk) return true;
  // Without an estimate, only an attempt shows whether a deletion has helped.
  if (!sizes.hasEstimate && (sizes.hasSnapshotFailed || isOverdrawn)) return true;
  if (needsSnapshot) return freeBytes >= snapshot.bytesMin;
  if (sizes.shrinkTargetBytes !== null || freeBytes < snapshot.bytesMin) return false;
  // Between the two bounds, only an attempt shows whether the snapshot fits.
  if (freeBytes < nextSnapshotBytes) return sizes.canCompact;
  return sizes.freeableLogBytes >= Math.max(SPACE_CHECK_BYTES, storedSnapshotBytes / 4);
}

/** The reserve limits only the log, and a short entry can add many pages to a database. */
function isChangeUnsafe(
  { changeBytes, shrinkTargetBytes }: SpaceSizes,
  headroomBytes: number,
): boolean {
  if (changeBytes === null || shrinkTargetBytes !== null) return false;
  return headroomBytes - changeBytes < SPACE_RESERVE_BYTES;
}

/**
 * True if a snapshot would need the WAL of an incomplete change, and can wait until its end. That
 * end frees the staged pages in both the journal and the snapshot. Otherwise each attempt at a large
 * change could be ended by another snapshot.
 */
function shouldFinishChange(sizes: SpaceSizes, headroomBytes: number): boolean {
  const { leaderStagedBytes, freeBytes, snapshot } = sizes;
  if (leaderStagedBytes === 0 || sizes.unwrittenBytes !== null) return false;
  const needsWal = freeBytes < snapshot.bytesMin + STATE_FREE_BYTES_MIN;
  const laterHeadroomBytes = headroomBytes + 2 * leaderStagedBytes;
  const fitsLater = laterHeadroomBytes >= SPACE_RESERVE_BYTES + STATE_FREE_BYTES_MIN;
  return needsWal && (fitsLater || sizes.shrinkTargetBytes !== null);
}

/**
 * Other files may be temporary, so they make no node overdrawn while their removal would help. The
 * margin covers at least the log's next segment and one change, which can precede the next check.
 * The other files may also stay, so they never excuse the use of the last segments.
 */
function hasOverdrawn(sizes: SpaceSizes, availableBytes: number): boolean {
  const missingBytes = (sizes.shrinkTargetBytes ?? sizes.snapshot.bytesMax) - availableBytes;
  if (missingBytes <= 0) return false;
  if (availableBytes < LAST_SEGMENTS * sizes.segmentBytes) return true;
  const fitsWithoutLog = missingBytes - sizes.otherBytes < sizes.logBytes;
  // If the store cannot classify writes, `reserveBesideOtherFiles` stops the log, and deletions then
  // fail. The leader must therefore restrict writes one segment earlier.
  const stopMarginBytes = STATE_FREE_BYTES_MIN + sizes.segmentBytes;
  const marginBytes = sizes.classifiesWrites
    ? SPACE_RESERVE_BYTES
    : stopMarginBytes + sizes.segmentBytes;
  const fitsWithoutOtherFiles = missingBytes + marginBytes <= sizes.otherBytes;
  return sizes.canCompact && fitsWithoutLog && !fitsWithoutOtherFiles;
}

function withoutHistory(sizes: SpaceSizes): SpaceSizes {
  const bytes = Math.max(0, sizes.snapshot.bytesMax - sizes.historyBytes);
  return { ...sizes, snapshot: { bytesMin: bytes, bytesMax: bytes } };
}

/**
 * Returns the reserve with which the snapshot still fits after the other files have gone. It is only
 * for a node that the leader does not protect, because it also stops deletions. Without such files,
 * the log may fill the disk.
 */
function reserveBesideOtherFiles(sizes: SpaceSizes): number {
  const { freeBytes, scratchBytes, otherBytes, snapshot } = sizes;
  const fitsWithoutOtherFiles = freeBytes + scratchBytes + otherBytes >= snapshot.bytesMin;
  const hasOtherFiles = otherBytes >= STATE_FREE_BYTES_MIN;
  if (sizes.wouldRestrictWrites || !hasOtherFiles || !fitsWithoutOtherFiles) return 0;
  const bytes = sizes.shrinkTargetBytes ?? snapshot.bytesMax;
  return Math.max(0, bytes + STATE_FREE_BYTES_MIN - otherBytes);
}
