/**
 * Takes one backup and deletes expired backups. A backup is written, read back and checked before
 * it is marked as verified.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { joinBytes } from "../../base/bytes.ts";
import type { RetentionPolicy } from "../../base/text/retention_policy.ts";
import { BadDataError } from "../../base/errors.ts";
import { BACKUP_LEFTOVER_MS } from "../../base/limits.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import { Sha256 } from "../../base/crypto/sha256.ts";
import { SnapshotScanner } from "../../core/storage/snapshots/snapshot_file.ts";
import {
  headerBytes,
  SnapshotFault,
  type SnapshotMeta,
} from "../../core/storage/snapshots/snapshot_format.ts";
import type { ClusterId, Index } from "../../base/types.ts";
import { archiveFolder, type Chunk } from "./archive/archive_chunk.ts";
import { eachChunk, listRecent } from "./archive/archive_listing.ts";
import { shortRetentionAdvice } from "./destination/backup_advice.ts";
import {
  decryptBackup,
  labelOfBackup,
  matchesName,
  readBlock,
  readBlocks,
} from "./destination/backup_file.ts";
import {
  type Backup,
  backupFileName,
  backupsInListing,
  clusterFilePrefix,
  parseBackupName,
} from "./destination/backup_names.ts";
import type { DestinationIo } from "./destination/destination.ts";
import { writeProtected } from "./destination/encryption_marker.ts";
import { type FileContent, inSlices, oneAhead } from "./file_content.ts";
import { findForeignBackup, ForeignBackupError } from "./destination/foreign_backups.ts";
import {
  backupsWithinPeriod,
  expiredBackups,
  expiredUnverified,
  longestRetentionMs,
  medianIntervalMs,
} from "./destination/retention.ts";
import { checkComplete, verifySnapshot } from "./verified_state.ts";

export interface BackedUpCluster {
  readonly clusterName: string;
  readonly clusterId: ClusterId;
}

export interface OpenedSnapshot {
  /** The source, such as "this node", for error messages. */
  readonly origin: string;
  readonly index: Index;
  readonly totalBytes: number;
  /** May be iterated only once. */
  chunks(): AsyncIterable<Uint8Array>;
  close(): void | Promise<void>;
}

export interface BackupSource extends BackedUpCluster {
  /** Opens a snapshot that includes every write that was acknowledged before the call. */
  openSnapshot(signal: AbortSignal): Promise<OpenedSnapshot>;
}

export interface TakenBackup extends Backup {
  /** The SHA-256 of the stored file, in hexadecimal. */
  readonly checksum: string;
}

interface TakeBackupOptions {
  readonly runtime: Pick<Runtime, "clock" | "random">;
  readonly source: BackupSource;
  /** The existing backups with this cluster name, oldest first. */
  readonly earlierBackups: readonly Backup[];
  readonly signal: AbortSignal;
  /** Called as soon as the backup is verified, before old backups are deleted. */
  readonly verified?: (backup: TakenBackup) => void;
  /** Deletes expired backups. Must not reject. */
  readonly prune: () => Promise<void>;
  /** Called instead of `prune` if the check for foreign backups fails after the write. */
  readonly onPruneSkipped: (error: unknown) => void;
}

export async function listBackups(io: DestinationIo, clusterName: string): Promise<Backup[]> {
  return backupsInListing(await io.list(clusterFilePrefix(clusterName)));
}

interface SnapshotStream extends Pick<OpenedSnapshot, "index" | "totalBytes"> {
  readonly meta: SnapshotMeta;
  readonly header: Uint8Array;
  /** The whole file, including the header. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/**
 * Writes a snapshot of the source to the destination as a backup, and then deletes expired backups.
 * Expired backups are deleted even if the write fails, because that may free space. They are never
 * deleted without a check for foreign backups, which needs the header of the new snapshot.
 */
export async function takeBackup(
  io: DestinationIo,
  takeOptions: TakeBackupOptions,
): Promise<TakenBackup> {
  const { runtime, source, signal, prune } = takeOptions;
  const timeMs = Math.floor(runtime.clock.wallMs());
  const snapshot = await source.openSnapshot(signal);
  let check: () => Promise<void>;
  let stream: SnapshotStream;
  try {
    stream = await readToHeader(snapshot);
    check = foreignBackupCheck(io, source.clusterName, stream.meta);
    await check();
  } catch (error) {
    await snapshot.close();
    throw error;
  }
  try {
    const close = (): void | Promise<void> => snapshot.close();
    const backup = await writeBackup(io, stream, { takeOptions, timeMs, close });
    takeOptions.verified?.(backup);
    return backup;
  } finally {
    // Check again, because a network share may have been mounted during the write.
    await check().then(prune, (error) => {
      if (!signal.aborted) takeOptions.onPruneSkipped(error);
    });
  }
}

async function readToHeader(snapshot: OpenedSnapshot): Promise<SnapshotStream> {
  const verified = verifySnapshot(snapshot.chunks(), snapshot.origin);
  const head: Uint8Array[] = [];
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    yield* head;
    for await (const { bytes } of verified) yield bytes;
  }
  while (true) {
    const next = await verified.next();
    assert(!next.done, "the verified snapshot has no header");
    const { bytes, meta } = next.value;
    head.push(bytes.slice());
    if (meta === null) continue;
    const start = joinBytes(head);
    const header = start.subarray(0, headerBytes(start));
    const { index, totalBytes } = snapshot;
    return { index, totalBytes, meta, header, chunks: chunks() };
  }
}

async function writeBackup(
  io: DestinationIo,
  stream: SnapshotStream,
  { takeOptions, timeMs, close }: {
    takeOptions: TakeBackupOptions;
    timeMs: number;
    close: OpenedSnapshot["close"];
  },
): Promise<TakenBackup> {
  const { runtime: { clock, random }, source: { clusterName, clusterId }, earlierBackups } =
    takeOptions;
  const number = (earlierBackups.at(-1)?.number ?? 0) + 1;
  const token = random.uint32().toString(16).padStart(8, "0");
  const { index, header } = stream;
  const name = { clusterName, number, timeMs, clusterId, index, token };
  const file = backupFileName(name, "snapshot");
  const sum = new Sha256();
  const write = async ({ totalBytes, chunks }: FileContent): Promise<number> => {
    // The cipher already works in slices.
    const slices = io.keys.isConfigured ? chunks : inSlices(chunks, clock);
    await io.write(file, { totalBytes, chunks: addingTo(sum, slices) });
    return totalBytes;
  };
  const bytes = await writeProtected(io, { clusterName, plain: stream, header }, write)
    .finally(close);
  const backup = { ...name, file, bytes, isVerified: true, checksum: sum.digest() };
  // Use the output format of sha256sum, so that `sha256sum -c` can check the backup.
  const mark = new TextEncoder().encode(`${backup.checksum}  ${file}\n`);
  const markFile = backupFileName(name, "verified");
  try {
    await readAndVerify(io, backup, clock);
    await io.write(markFile, { totalBytes: mark.length, chunks: [mark] });
  } catch (error) {
    // Remove the files, or every retry would leave another snapshot.
    await io.remove(markFile).then(() => io.remove(file)).catch(() => {});
    throw error;
  }
  return backup;
}

async function* addingTo(
  sum: Sha256,
  chunks: FileContent["chunks"],
): AsyncGenerator<Uint8Array, void> {
  for await (const bytes of chunks) {
    sum.update(bytes);
    yield bytes;
  }
}

/**
 * Each call of the returned function lists the destination, and rejects if it has a foreign backup.
 */
function foreignBackupCheck(
  io: DestinationIo,
  clusterName: string,
  { clusterId, configuration, configurationIndex: sinceIndex, logTimeMs }: SnapshotMeta,
): () => Promise<void> {
  const headers = new Map<string, SnapshotMeta>();
  return async () => {
    const backups = await listBackups(io, clusterName);
    const foreign = await findForeignBackup(io, {
      backups: backups.filter((one) => one.clusterId === clusterId),
      known: { configuration, sinceIndex, logTimeMs },
      headers,
    });
    if (foreign !== null) throw new ForeignBackupError(foreign);
  };
}

/**
 * Reads the whole backup. Returns false if it is damaged or does not match its file name.
 *
 * @throws {BackupKeyError} If the backup's key is not available.
 */
export async function isIntact(io: DestinationIo, backup: Backup, clock: Clock): Promise<boolean> {
  try {
    const { meta } = await readAndVerify(io, backup, clock);
    return matchesName(meta, backup);
  } catch (error) {
    if (error instanceof BadDataError) return false;
    throw error;
  }
}

/**
 * Verifies every byte, as `raft snapshot verify` does, and the SHA-256 if `backup.checksum` is set.
 */
export async function readAndVerify(
  io: DestinationIo,
  backup: Backup & { readonly checksum?: string },
  clock: Clock,
  onProgress?: (verifiedBytes: number) => void,
): Promise<{ meta: SnapshotMeta; checksum: string }> {
  const scanner = new SnapshotScanner();
  const sum = new Sha256();
  try {
    const first = await readBlock(io, backup, 0);
    const label = labelOfBackup(first);
    const stored = addingTo(sum, inSlices(oneAhead(readBlocks(io, backup, first)), clock));
    const plain = label === null ? stored : decryptBackup(io, { backup, label, stored });
    for await (const bytes of plain) {
      scanner.push(bytes);
      onProgress?.(scanner.verifiedBytes);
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

interface PruneOptions extends BackedUpCluster {
  /** Null keeps all verified backups. */
  readonly keep: RetentionPolicy | null;
  /** Null estimates the interval from the existing backups. */
  readonly everyMs: number | null;
  /** Called with the reason if the retention rule is ignored. */
  readonly onRetentionIgnored: (reason: string) => void;
  readonly nowMs: number;
  /** The retention period of the archive. Without it, or with 0, no chunk is deleted. */
  readonly archiveKeepMs?: number | undefined;
  /** If it returns true, the remaining expired chunks are left for the next call. */
  readonly isOutOfTime?: () => boolean;
  readonly onRemoved: (file: string, reason: string) => void;
}

/** An incomplete backup counts as abandoned after the backup number has advanced by this much. */
const OVERTAKEN_BY = 2;

/** Deletes a cluster's expired backups, and the files left by its failed backup attempts. */
export async function pruneBackups(io: DestinationIo, options: PruneOptions): Promise<void> {
  const { clusterName, clusterId, keep, nowMs, onRemoved } = options;
  const files = await io.list(clusterFilePrefix(clusterName));
  const backups = backupsInListing(files);
  const everyMs = options.everyMs ?? medianIntervalMs(backups, clusterId);
  const isTooShort = keep !== null && longestRetentionMs(keep) < everyMs;
  if (isTooShort) {
    options.onRetentionIgnored(shortRetentionAdvice(longestRetentionMs(keep), everyMs));
  }
  const rule = keep === null || isTooShort ? null : { clusterId, keep };
  const expired = rule && [...expiredBackups(backups, rule), ...expiredUnverified(backups, rule)];
  for (const backup of expired ?? []) {
    // Delete the `.verified` file first, so that a missing snapshot is never marked as verified.
    await io.remove(backupFileName(backup, "verified"));
    await io.remove(backup.file);
    onRemoved(backup.file, "expired under the retention rule");
  }
  // A snapshot without a `.verified` file may be intact. Only empty snapshots and orphaned
  // `.verified` files count as leftovers.
  const kept = backups.filter((one) => one.isVerified || one.bytes > 0 || expired?.includes(one));
  const keptFiles = new Set(kept.flatMap((one) => [one.file, backupFileName(one, "verified")]));
  // Count unverified backups too, because a destination may accept every snapshot but reject every
  // `.verified` file.
  const lastNumber = backups.findLast((one) => one.clusterId === clusterId)?.number ?? 0;
  const isOwn = (file: string): boolean => parseBackupName(file)?.clusterId === clusterId;
  const isOvertaken = (file: string): boolean =>
    parseBackupName(file)!.number + OVERTAKEN_BY <= lastNumber;
  for (const { name } of files) {
    if (!isOwn(name) || keptFiles.has(name) || !isOvertaken(name)) continue;
    await io.remove(name);
    onRemoved(name, "left over from an incomplete backup, and newer backups exist");
  }
  // Ignore errors, because the credentials may not allow listing unfinished uploads.
  const unfinished = await io.listUnfinished(clusterFilePrefix(clusterName)).catch(() => []);
  for (const { name, discard } of unfinished.filter(({ name }) => isOwn(name))) {
    // Unfinished files are useless as backups and may be filling the destination. Delete them after
    // a timeout, even if there is no newer backup.
    if (!isOvertaken(name) && nowMs - parseBackupName(name)!.timeMs < BACKUP_LEFTOVER_MS) continue;
    await discard();
    onRemoved(name, "left over from an interrupted write");
  }
  if (!options.archiveKeepMs) return;
  const starts = backups.filter((one) => one.isVerified && one.clusterId === clusterId)
    .filter((one) => !expired?.includes(one)).reverse();
  const oldest = backupsWithinPeriod(starts, { count: 1, unitMs: options.archiveKeepMs }).at(-1);
  const keptIndex = oldest?.index ?? 0;
  // The last chunk stays, because the leader continues from it. Later uploads may be in progress.
  const lastFile = (await listRecent(io, clusterId, starts[0]?.index ?? 0)).at(-1)?.file ?? "";
  const until = ({ firstIndex }: Chunk): boolean =>
    firstIndex >= keptIndex || options.isOutOfTime?.() === true;
  for await (const { index, file } of eachChunk(io, clusterId, { until })) {
    if (index < keptIndex && file < lastFile) await io.remove(file);
  }
  const uploads = await io.listUnfinished(archiveFolder(clusterId)).catch(() => []);
  for (const { name, discard } of uploads) if (name < lastFile) await discard();
}
