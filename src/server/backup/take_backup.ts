/**
 * The taking of one backup: it is written, read back and verified, and only then marked as
 * verified. And the removal of those that are not kept.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { KeepRule } from "../../core/config/keep_rule.ts";
import { BadDataError } from "../../base/errors.ts";
import {
  BACKUP_LEFTOVER_MS,
  BACKUP_READ_BYTES,
  SNAPSHOT_SEND_BYTES_MAX,
} from "../../base/limits.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import { Sha256 } from "../../base/runtime/sha256.ts";
import { SnapshotScanner } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { ClusterId, Index } from "../../base/types.ts";
import { shortRetentionAdvice } from "./backup_advice.ts";
import { matchesName } from "./backup_file.ts";
import { type Backup, backupsOf, fileOf, parseBackupName, prefixOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";
import { findForeignBackup, ForeignBackupError } from "./foreign_backups.ts";
import { expiredBackups, expiredUnmarked, longestSpanMs, usualIntervalMs } from "./retention.ts";
import { checkComplete, verifySnapshot } from "./verified_state.ts";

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
  /** Receives the backup as soon as it is verified, before retention runs. */
  readonly verified?: (backup: TakenBackup) => void;
  /** Applies retention. It must not reject. */
  readonly prune: () => Promise<void>;
  /** Receives the error of the check after the write, if that check prevents retention. */
  readonly pruneSkipped: (error: unknown) => void;
}

/** The backups of a name, the oldest first. */
export async function listBackups(place: PlaceVisit, clusterName: string): Promise<Backup[]> {
  return backupsOf(await place.list(prefixOf(clusterName)));
}

/** A snapshot whose header has been read. */
interface SnapshotStream extends Pick<OpenedSnapshot, "index" | "totalBytes"> {
  readonly meta: SnapshotMeta;
  /** The whole file, including the header. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/**
 * Writes and verifies a backup, and then applies retention. Retention also runs after a failed
 * write, because it may free space. It never runs without a check for foreign backups, which needs
 * the header of the new snapshot.
 */
export async function takeBackup(place: PlaceVisit, taking: Taking): Promise<TakenBackup> {
  const { runtime, source, signal, prune } = taking;
  const timeMs = Math.floor(runtime.clock.wallMs());
  const snapshot = await source.openSnapshot(signal);
  let check: () => Promise<void>;
  let stream: SnapshotStream;
  try {
    stream = await readToHeader(snapshot);
    check = foreignBackupCheck(place, source.clusterName, stream.meta);
    await check();
  } catch (error) {
    await snapshot.close();
    throw error;
  }
  try {
    const close = (): void | Promise<void> => snapshot.close();
    const backup = await writeBackup(place, stream, { taking, timeMs, close });
    taking.verified?.(backup);
    return backup;
  } finally {
    // A share may have been mounted during the write.
    await check().then(prune, (error) => {
      if (!signal.aborted) taking.pruneSkipped(error);
    });
  }
}

async function readToHeader(snapshot: OpenedSnapshot): Promise<SnapshotStream> {
  const pieces = verifySnapshot(snapshot.chunks(), snapshot.origin);
  const head: Uint8Array[] = [];
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    yield* head;
    for await (const { bytes } of pieces) yield bytes;
  }
  while (true) {
    const next = await pieces.next();
    assert(!next.done, "a verified snapshot has a header");
    const { bytes, meta } = next.value;
    head.push(bytes.slice());
    if (meta === null) continue;
    return { index: snapshot.index, totalBytes: snapshot.totalBytes, meta, chunks: chunks() };
  }
}

/** Rejects unless the destination has the backup, and shows that it is verified. */
async function writeBackup(
  place: PlaceVisit,
  stream: SnapshotStream,
  { taking, timeMs, close }: { taking: Taking; timeMs: number; close: OpenedSnapshot["close"] },
): Promise<TakenBackup> {
  const { runtime: { clock, random }, source: { clusterName, clusterId }, earlier } = taking;
  const number = (earlier.at(-1)?.number ?? 0) + 1;
  const token = random.uint32().toString(16).padStart(8, "0");
  const { index, totalBytes } = stream;
  const name = { clusterName, number, timeMs, clusterId, index, token };
  const file = fileOf(name, "snapshot");
  const sum = new Sha256();
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    for await (const bytes of stream.chunks) {
      sum.update(bytes);
      yield bytes;
    }
  }
  try {
    await place.write(file, { totalBytes, chunks: chunks() });
  } finally {
    await close();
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
 * Returns a check that rejects if another cluster with the id of the new snapshot has written a
 * backup. Each call lists the destination again.
 */
function foreignBackupCheck(
  place: PlaceVisit,
  clusterName: string,
  { clusterId, configuration, configurationIndex: sinceIndex, logTimeMs }: SnapshotMeta,
): () => Promise<void> {
  const headers = new Map<string, SnapshotMeta>();
  return async () => {
    const backups = await listBackups(place, clusterName);
    const foreign = await findForeignBackup(place, {
      backups: backups.filter((one) => one.clusterId === clusterId),
      known: { configuration, sinceIndex, logTimeMs },
      headers,
    });
    if (foreign !== null) throw new ForeignBackupError(foreign);
  };
}

/** Reads a whole snapshot. False if it is damaged, or is not the backup that its name says. */
export async function isIntact(place: PlaceVisit, backup: Backup, clock: Clock): Promise<boolean> {
  try {
    const { meta } = await readBack(place, backup, clock);
    return matchesName(meta, backup);
  } catch (error) {
    if (error instanceof BadDataError) return false;
    throw error;
  }
}

/** Verifies every byte as `raft snapshot verify` does, and the checksum if it is known. */
export async function readBack(
  place: PlaceVisit,
  backup: Backup & { readonly checksum?: string },
  clock: Clock,
): Promise<{ meta: SnapshotMeta; checksum: string }> {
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
    checkComplete(scanner);
    const checksum = sum.digest();
    if (backup.checksum !== undefined && checksum !== backup.checksum) {
      throw new SnapshotFault(0, "the checksum differs from that of the snapshot that was written");
    }
    return { meta: scanner.meta!, checksum };
  } catch (cause) {
    if (!(cause instanceof SnapshotFault)) throw cause;
    throw new BadDataError(
      `Backup verification failed at offset ${cause.offset}: ` +
        cause.message,
      ["check the disk or S3 server: the data read back differs from the data written"],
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
    removed(backup.file, "expired under the retention rule");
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
    removed(name, "left over from an incomplete backup, and newer backups exist");
  }
  // Not all credentials may ask for these.
  const unfinished = await place.listUnfinished(prefixOf(clusterName)).catch(() => []);
  for (const { name, discard } of unfinished.filter(({ name }) => isOwn(name))) {
    // They hold no backup, and may be what fills the place: so their age is reason enough.
    if (!isOvertaken(name) && nowMs - parseBackupName(name)!.timeMs < BACKUP_LEFTOVER_MS) continue;
    await discard();
    removed(name, "left over from an interrupted write");
  }
}
