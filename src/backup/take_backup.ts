/**
 * The taking of one backup: it is written, read back and verified, and only then marked as
 * verified. And the removal of those that are not kept.
 *
 * @module
 */
import type { KeepRule } from "../config/keep_rule.ts";
import { BadDataError } from "../errors.ts";
import { BACKUP_LEFTOVER_MS, BACKUP_READ_BYTES, SNAPSHOT_SEND_BYTES_MAX } from "../limits.ts";
import { nextTurn } from "../runtime/next_turn.ts";
import type { Clock, Runtime } from "../runtime/runtime.ts";
import { Sha256 } from "../runtime/sha256.ts";
import { SnapshotScanner } from "../storage/snapshots/snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "../storage/snapshots/snapshot_format.ts";
import type { ClusterId, Index } from "../types.ts";
import { shortRetentionAdvice } from "./backup_advice.ts";
import { type Backup, backupsOf, fileOf, parseBackupName, prefixOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";
import { findForeignBackup, ForeignBackupError } from "./foreign_backups.ts";
import { expiredBackups, expiredUnmarked, longestSpanMs, usualIntervalMs } from "./retention.ts";
import { verifySnapshot } from "./verified_state.ts";

/** Whose backups are meant. */
export interface BackedUpCluster {
  readonly clusterName: string;
  readonly clusterId: ClusterId;
}

/** A snapshot that is open. */
export interface OpenedSnapshot {
  /** Whose it is, for messages. */
  readonly origin: string;
  readonly index: Index;
  readonly totalBytes: number;
  /** Its file; drawn once. */
  chunks(): AsyncIterable<Uint8Array>;
  close(): void | Promise<void>;
}

/** A cluster that backups are taken of. */
export interface BackupSource extends BackedUpCluster {
  /** Opens a snapshot with all that was acknowledged before. */
  openSnapshot(signal: AbortSignal): Promise<OpenedSnapshot>;
}

/** A backup that was just taken. */
export interface TakenBackup extends Backup {
  /** Its SHA-256. */
  readonly checksum: string;
}

/** What a backup is taken with. */
interface Taking {
  readonly runtime: Pick<Runtime, "clock" | "random">;
  readonly source: BackupSource;
  /** The backups of that name which the place has. */
  readonly earlier: readonly Backup[];
  readonly signal: AbortSignal;
}

/** The backups of a name, the oldest first. */
export async function listBackups(place: PlaceVisit, clusterName: string): Promise<Backup[]> {
  return backupsOf(await place.list(prefixOf(clusterName)));
}

/** Rejects unless the place has the backup, and shows that it is verified. */
export async function takeBackup(place: PlaceVisit, taking: Taking): Promise<TakenBackup> {
  const { runtime: { clock, random }, source, earlier, signal } = taking;
  const { clusterName, clusterId } = source;
  const timeMs = Math.floor(clock.wallMs());
  const number = (earlier.at(-1)?.number ?? 0) + 1;
  const token = random.uint32().toString(16).padStart(8, "0");
  const snapshot = await source.openSnapshot(signal);
  const { index, totalBytes } = snapshot;
  const name = { clusterName, number, timeMs, clusterId, index, token };
  const file = fileOf(name, "snapshot");
  const sum = new Sha256();
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    let isChecked = false;
    for await (const { bytes, meta } of verifySnapshot(snapshot.chunks(), snapshot.origin)) {
      if (meta !== null && !isChecked) await refuseBesideForeign(place, clusterName, meta);
      isChecked = meta !== null;
      sum.update(bytes);
      yield bytes;
    }
  }
  try {
    await place.write(file, { totalBytes, chunks: chunks() });
  } finally {
    await snapshot.close();
  }
  const backup = { ...name, file, bytes: totalBytes, isVerified: true, checksum: sum.digest() };
  // As sha256sum writes it, and checks it.
  const mark = new TextEncoder().encode(`${backup.checksum}  ${file}\n`);
  const markFile = fileOf(name, "verified");
  try {
    await readBack(place, backup, clock);
    await place.write(markFile, { totalBytes: mark.length, chunks: [mark] });
  } catch (error) {
    // A failed attempt takes back its own files. Otherwise every retry would leave a snapshot.
    await place.remove(markFile).then(() => place.remove(file)).catch(() => {});
    throw error;
  }
  return backup;
}

/**
 * Rejects if another cluster with the id of the new snapshot has written a backup. It lists the
 * destination again, because a share may have been mounted while the snapshot was taken.
 */
async function refuseBesideForeign(
  place: PlaceVisit,
  clusterName: string,
  { clusterId, configuration, configurationIndex: sinceIndex, logTimeMs }: SnapshotMeta,
): Promise<void> {
  const backups = await listBackups(place, clusterName);
  const foreign = await findForeignBackup(place, {
    backups: backups.filter((one) => one.clusterId === clusterId),
    known: { configuration, sinceIndex, logTimeMs },
  });
  if (foreign !== null) throw new ForeignBackupError(foreign);
}

/** Reads a whole snapshot. False if it is damaged, or is not the backup that its name says. */
export async function isIntact(place: PlaceVisit, backup: Backup, clock: Clock): Promise<boolean> {
  try {
    const meta = await readBack(place, backup, clock);
    return meta.clusterId === backup.clusterId && meta.lastIncludedIndex === backup.index;
  } catch (error) {
    if (error instanceof BadDataError) return false;
    throw error;
  }
}

/** Verifies every byte as `raft snapshot verify` does, and the checksum if it is known. */
async function readBack(
  place: PlaceVisit,
  backup: Backup & { readonly checksum?: string },
  clock: Clock,
): Promise<SnapshotMeta> {
  const { file, bytes: totalBytes } = backup;
  const scanner = new SnapshotScanner();
  const sum = new Sha256();
  try {
    for (let offset = 0; offset < totalBytes; offset += BACKUP_READ_BYTES) {
      // The last one asks for a byte more, which must not be there.
      const leftBytes = totalBytes - offset;
      const bytes = leftBytes > BACKUP_READ_BYTES ? BACKUP_READ_BYTES : leftBytes + 1;
      const piece = await place.read(file, { offset, bytes });
      for (let at = 0; at < piece.length; at += SNAPSHOT_SEND_BYTES_MAX) {
        const slice = piece.subarray(at, at + SNAPSHOT_SEND_BYTES_MAX);
        scanner.push(slice);
        sum.update(slice);
        await nextTurn(clock);
      }
    }
    if (!scanner.isComplete) throw new SnapshotFault(scanner.verifiedBytes, "no trailer follows");
    if (backup.checksum !== undefined && sum.digest() !== backup.checksum) {
      throw new SnapshotFault(0, "it is another snapshot");
    }
    return scanner.meta!;
  } catch (cause) {
    if (!(cause instanceof SnapshotFault)) throw cause;
    throw new BadDataError(
      `The backup does not read back as it was written, at offset ${cause.offset}: ` +
        cause.message,
      ["look after the disk or the store: it changes what it is given"],
      { cause },
    );
  }
}

/** What is removed. */
interface Pruning extends BackedUpCluster {
  /** Null keeps all that are verified. */
  readonly keep: KeepRule | null;
  /** The backup interval in milliseconds; null if only the listing shows it. */
  readonly everyMs: number | null;
  /** Receives the reason why the retention rule is not applied. */
  readonly refused: (reason: string) => void;
  readonly nowMs: number;
  /** Hears of each file that is gone. */
  readonly removed: (file: string, reason: string) => void;
}

/** So many later backups show that nobody writes an unfinished one any more, or has to. */
const OVERTAKEN_BY = 2;

/** Removes the backups of a cluster that are not kept, and what its attempts have left behind. */
export async function pruneBackups(place: PlaceVisit, pruning: Pruning): Promise<void> {
  const { clusterName, clusterId, keep, nowMs, removed } = pruning;
  const files = await place.list(prefixOf(clusterName));
  const backups = backupsOf(files);
  const everyMs = pruning.everyMs ?? usualIntervalMs(backups, clusterId);
  const isTooShort = keep !== null && longestSpanMs(keep) < everyMs;
  if (isTooShort) pruning.refused(shortRetentionAdvice(longestSpanMs(keep), everyMs));
  const rule = keep === null || isTooShort ? null : { clusterId, keep };
  const expired = rule && [...expiredBackups(backups, rule), ...expiredUnmarked(backups, rule)];
  for (const backup of expired ?? []) {
    // The mark first: nothing is said to be verified that is not there.
    await place.remove(fileOf(backup, "verified"));
    await place.remove(backup.file);
    removed(backup.file, "it is not among those to keep");
  }
  // A snapshot without a mark may be intact. Only empty files and stray marks are leftovers.
  const kept = backups.filter((one) => one.isVerified || one.bytes > 0 || expired?.includes(one));
  const whole = new Set(kept.flatMap((one) => [one.file, fileOf(one, "verified")]));
  // Also those without a mark count: a place may take every snapshot, and refuse every mark.
  const lastNumber = backups.findLast((one) => one.clusterId === clusterId)?.number ?? 0;
  const isOwn = (file: string): boolean => parseBackupName(file)?.clusterId === clusterId;
  const isOvertaken = (file: string): boolean =>
    parseBackupName(file)!.number + OVERTAKEN_BY <= lastNumber;
  for (const { name } of files) {
    if (!isOwn(name) || whole.has(name) || !isOvertaken(name)) continue;
    await place.remove(name);
    removed(name, "it is of a backup that was not finished, and later ones were written");
  }
  // Not all credentials may ask for these.
  const unfinished = await place.listUnfinished(prefixOf(clusterName)).catch(() => []);
  for (const { name, discard } of unfinished.filter(({ name }) => isOwn(name))) {
    // They hold no backup, and may be what fills the place: so their age is reason enough.
    if (!isOvertaken(name) && nowMs - parseBackupName(name)!.timeMs < BACKUP_LEFTOVER_MS) continue;
    await discard();
    removed(name, "its writing was never finished");
  }
}
