/**
 * The rules that divide a disk between the log and the next snapshot, as a pure function of the
 * current sizes. disk_space.ts measures those sizes, and carries out the plan.
 *
 * The invariant: unless other files take the space or the state outgrows its disk, the next snapshot
 * fits into the available space. A shrink of the database may break it until the next snapshot. The
 * staged pages of the leader's change may break it until that change ends.
 *
 * - _Free_ space includes the replaced snapshots that are still open, because the node can close them.
 * - _Scratch_ is the part of a database's WAL and journal that the node can free without a snapshot.
 * - _Available_ space is the free space plus scratch.
 * - The _reserve_ is the free space that the log must leave.
 * - A node is _overdrawn_ if its own log has taken the space of the next snapshot.
 *
 * @module
 */
import {
  FAILED_SNAPSHOT_MARGIN_BYTES,
  SPACE_RESERVE_BYTES,
  STATE_FREE_BYTES_MIN,
} from "../../../base/limits.ts";

export interface SpaceSizes {
  /** The part of a running snapshot that is already written counts as free. */
  readonly freeBytes: number;
  /** Differs from `freeBytes` only if the log and the snapshots are on different disks. */
  readonly logFreeBytes: number;
  /** Negative if the database file must still grow. */
  readonly scratchBytes: number;
  /** The size of other programs' files. Infinity if it is unknown. */
  readonly otherBytes: number;
  readonly logBytes: number;
  /** The running or next snapshot. Only a database knows its exact size, so both bounds are given. */
  readonly snapshot: { readonly bytesMin: number; readonly bytesMax: number };
  /** The size to which an incomplete change will shrink the database, or null. */
  readonly shrinkTargetBytes: number | null;
  /** The pages of the leader's incomplete change. It would fail if the node freed the WAL. */
  readonly leaderStagedBytes: number;
  /** The space that the database's next change will take. Null unless such a change is expected. */
  readonly changeBytes: number | null;
  /** The size of a snapshot from the leader for which the node makes room, or 0. */
  readonly incomingBytes: number;
  /** True if the node has no space for more entries, or for the leader's snapshot. */
  readonly isBlocked: boolean;
  readonly isSnapshotRunning: boolean;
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
  /** If the usual reserve is waived, the log leaves this much instead. Otherwise null. */
  readonly waivedReserveBytes: number | null;
  /** True if the node needs a snapshot before it takes more writes, and that snapshot fits. */
  readonly needsSnapshot: boolean;
  /** True if the node must free scratch now. */
  readonly releasesScratch: boolean;
  readonly isOverdrawn: boolean;
}

/** Returns what a node with these sizes must do. */
export function planSpace(sizes: SpaceSizes): SpacePlan {
  const { freeBytes, scratchBytes, snapshot, isBlocked } = sizes;
  const availableBytes = freeBytes + scratchBytes;
  const headroomBytes = availableBytes - snapshot.bytesMin;
  const fits = headroomBytes >= 0;
  const finishesChange = shouldFinishChange(sizes, headroomBytes);
  const canCompact = sizes.canCompact && !finishesChange;
  const wouldRunOut = sizes.isSnapshotRunning &&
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
  return {
    availableBytes,
    headroomBytes,
    marginBytes: fitsMargin ? SPACE_RESERVE_BYTES : 0,
    waivedReserveBytes: keepsReserve ? null : fits ? 0 : reserveBesideOtherFiles(sizes),
    needsSnapshot,
    releasesScratch,
    isOverdrawn: !fits && isOverdrawn(sizes, availableBytes),
  };
}

/**
 * Returns the least size of a snapshot after an attempt has run out of space. Without the margin, a
 * snapshot that needs a few more blocks than the file system reports would seem to fit forever.
 */
export function bytesAfterFailure(writtenBytes: number, estimate: SpaceSizes["snapshot"]): number {
  const { bytesMin, bytesMax } = estimate;
  return Math.min(Math.max(bytesMin, writtenBytes), bytesMax) + FAILED_SNAPSHOT_MARGIN_BYTES;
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
  if (leaderStagedBytes === 0 || sizes.isSnapshotRunning) return false;
  const needsWal = freeBytes < snapshot.bytesMin + STATE_FREE_BYTES_MIN;
  const laterHeadroomBytes = headroomBytes + 2 * leaderStagedBytes;
  const fitsLater = laterHeadroomBytes >= SPACE_RESERVE_BYTES + STATE_FREE_BYTES_MIN;
  return needsWal && (fitsLater || sizes.shrinkTargetBytes !== null);
}

/**
 * Other files may be temporary, so they make no node overdrawn while their removal would help. The
 * margin is for the log's next segment and for one change, which can both precede the next check.
 */
function isOverdrawn(sizes: SpaceSizes, availableBytes: number): boolean {
  const missingBytes = (sizes.shrinkTargetBytes ?? sizes.snapshot.bytesMax) - availableBytes;
  const fitsWithoutLog = missingBytes - sizes.otherBytes < sizes.logBytes;
  const fitsWithoutOtherFiles = missingBytes + SPACE_RESERVE_BYTES <= sizes.otherBytes;
  return missingBytes > 0 && sizes.canCompact && fitsWithoutLog && !fitsWithoutOtherFiles;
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
