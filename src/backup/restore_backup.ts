/**
 * The automatic restore of a backup from its destination.
 *
 * A restored cluster assigns revisions above all that the destination shows: those of its backups,
 * and those at which earlier restored clusters began, which may have written no backup.
 *
 * @module
 */
import { formatSize } from "../config/units.ts";
import { BadDataError } from "../errors.ts";
import { BACKUP_READ_BYTES, INDEX_LEAP, SEGMENT_BYTES_DEFAULT } from "../limits.ts";
import type { Logger } from "../observability/logger.ts";
import type { File, Runtime } from "../runtime/runtime.ts";
import { restoreDirectory } from "../storage/repair/restore_directory.ts";
import { DamagedSnapshotError, readBackupEnds } from "../storage/snapshots/snapshot_file.ts";
import type { Index, NodeId } from "../types.ts";
import {
  type Backup,
  fileOf,
  highestRevisionOf,
  prefixOf,
  restoredFileOf,
} from "./backup_names.ts";
import type { BackupPlace, PlaceVisit } from "./backup_place.ts";
import { givenRevisions } from "./given_revisions.ts";

/** Where the backup is, and where it is restored to. */
export interface RestoreTarget {
  readonly runtime: Runtime;
  readonly place: BackupPlace;
  readonly clusterName: string;
  readonly dataPath: string;
  readonly segmentBytes?: number;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Makes the data directory that of the only node of a new cluster with the backup's state. */
export async function restoreBackup(
  target: RestoreTarget,
  { backup, nodeId }: { readonly backup: Backup; readonly nodeId: NodeId },
): Promise<void> {
  const { place, clusterName, dataPath, segmentBytes = SEGMENT_BYTES_DEFAULT, logger } = target;
  const visit = place.visit(target.signal);
  const files = await visit.list(prefixOf(clusterName));
  const file = `${place.name}/${backup.file}`;
  const time = new Date(backup.timeMs).toISOString();
  logger.info("Restores the latest backup", { file, time, size: formatSize(backup.bytes) });
  const runtime = withFile(target.runtime, placedFile(visit, backup, file));
  const damaged = (message: string, cause?: unknown): BadDataError =>
    new BadDataError(message, [
      `to restore the backup before it, remove ${place.name}/${fileOf(backup, "verified")}`,
    ], { cause });
  const explained = (error: unknown): never => {
    const isDamage = error instanceof DamagedSnapshotError && error.path === file;
    throw isDamage ? damaged(error.message, error) : error;
  };
  const { meta } = await readBackupEnds(runtime, file).catch(explained);
  if (meta.clusterId !== backup.clusterId || meta.lastIncludedIndex !== backup.index) {
    throw damaged(`Cannot trust "${file}": it holds another backup than its name says`);
  }
  await restoreDirectory(runtime, {
    file,
    path: dataPath,
    nodeId,
    clusterName,
    segmentBytes,
    isAutomatic: true,
    // The cluster that wrote these files went on writing after its last backup.
    above: highestRevisionOf(files) + INDEX_LEAP / 2,
    aboveOf: (kept) => givenRevisions(runtime, kept),
  }).catch(explained);
}

/** Records the revision at which a cluster begins, so that a later restore begins above it. */
export async function claimRevision(
  visit: PlaceVisit,
  { clusterName, revision }: { readonly clusterName: string; readonly revision: Index },
): Promise<void> {
  const text = `A restored cluster began at revision ${revision}: the next one begins above.\n`;
  const bytes = new TextEncoder().encode(text);
  const file = restoredFileOf(clusterName, revision);
  await visit.write(file, { totalBytes: bytes.length, chunks: [bytes] });
}

/** What restoring does with a file. */
type ReadFile = Pick<File, "path" | "size" | "read" | "close">;

/** A backup as a file, read where it lies: a machine needs no room for a copy of it. */
function placedFile(visit: PlaceVisit, backup: Backup, path: string): ReadFile {
  let held = { offset: 0, bytes: new Uint8Array() as Uint8Array };
  const read = async (target: Uint8Array, position: number): Promise<number> => {
    const wanted = Math.min(target.length, backup.bytes - position);
    if (wanted <= 0) return 0;
    if (position < held.offset || position + wanted > held.offset + held.bytes.length) {
      const stretch = { offset: position, bytes: Math.max(wanted, BACKUP_READ_BYTES) };
      held = { offset: position, bytes: await visit.read(backup.file, stretch) };
    }
    const found = held.bytes.subarray(position - held.offset, position - held.offset + wanted);
    target.set(found);
    return found.length;
  };
  return { path, read, size: () => Promise.resolve(backup.bytes), close: () => Promise.resolve() };
}

/** The same runtime, with one more file that can be read. */
function withFile(runtime: Runtime, file: ReadFile): Runtime {
  const { name, version, network, clock, random } = runtime;
  const files = new Proxy(runtime.files, {
    get: (real, key) => {
      const method = Reflect.get(real, key);
      if (typeof method !== "function") return method;
      return (...given: unknown[]) => {
        if (given[0] !== file.path) return method.apply(real, given);
        return key === "size" ? file.size() : Promise.resolve(file);
      };
    },
  });
  return { name, version, network, clock, random, files };
}
