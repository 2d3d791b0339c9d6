/**
 * The origin of a new cluster at a place for backups: whether it begins empty or with the latest
 * backup of its name, and the restoring of that.
 *
 * A restored cluster gives out revisions above all that the place tells of: those of backups, and
 * those at which earlier restored clusters began, which may have died before their first backup.
 *
 * @module
 */
import { formatSize } from "../config/units.ts";
import { counted } from "../counted.ts";
import { BadDataError, NotFoundError, RefusedError } from "../errors.ts";
import { BACKUP_READ_BYTES, INDEX_LEAP } from "../limits.ts";
import type { Logger } from "../observability/logger.ts";
import type { File, Runtime } from "../runtime/runtime.ts";
import { restoreDirectory } from "../storage/repair/restore_directory.ts";
import { readBackupEnds } from "../storage/snapshots/snapshot_file.ts";
import { NewerFormatError } from "../storage/storage_errors.ts";
import type { ClusterId, Index, NodeId } from "../types.ts";
import {
  type Backup,
  backupsOf,
  fileOf,
  highestRevisionOf,
  latestOf,
  prefixOf,
  restoredFileOf,
} from "./backup_names.ts";
import type { BackupPlace, PlaceVisit } from "./backup_place.ts";
import { givenRevisions } from "./given_revisions.ts";
import { listBackups } from "./take_backup.ts";

/** Which cluster begins where, and what it may begin with. */
export interface OriginOptions {
  readonly runtime: Runtime;
  readonly place: BackupPlace;
  readonly clusterName: string;
  readonly dataPath: string;
  readonly segmentBytes: number;
  /** Whether it is to begin with the latest backup. */
  readonly wantsLatest: boolean;
  /** Whether it may begin empty: with `wantsLatest` only where there is no backup. */
  readonly mayBeNew: boolean;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export class BackupOrigin {
  readonly #options: OriginOptions;
  readonly #visit: PlaceVisit;

  constructor(options: OriginOptions) {
    this.#options = options;
    this.#visit = options.place.visit(options.signal);
  }

  /**
   * Whether a new cluster begins with a backup.
   *
   * @throws {RaftError} If a person has to say that, or the place cannot be read.
   */
  async restores(): Promise<boolean> {
    const { place, clusterName, wantsLatest, mayBeNew } = this.#options;
    if (mayBeNew && !wantsLatest) return false;
    const backups = await listBackups(this.#visit, clusterName);
    const latest = latestOf(backups);
    if (wantsLatest && latest === null && !mayBeNew) throw this.#none(backups);
    if (wantsLatest || backups.length === 0) return latest !== null;
    const last = latest ?? backups.at(-1)!;
    throw new RefusedError(
      `Cannot found a new cluster "${clusterName}": ${place.name} has ` +
        `${counted(backups.length, "backup")} of that name, want --restore latest or --new`,
      [`the latest is of ${new Date(last.timeMs).toISOString()}, up to index ${last.index}`],
      {
        fix: [
          "to go on with its data: --restore latest",
          "to begin empty: --new; those backups stay, and the new ones become the latest",
          "if that cluster still has nodes, join it",
        ],
      },
    );
  }

  /**
   * Looks whether an empty cluster can have this id. With that of an earlier one it would remove
   * that one's backups as its own, and one of them that holds more would stay the latest.
   *
   * @throws {RaftError} If it cannot, or the place cannot be read.
   */
  async checkUnused(clusterId: ClusterId): Promise<void> {
    const { place, clusterName } = this.#options;
    const backups = await listBackups(this.#visit, clusterName);
    const { length } = backups.filter((one) => one.isVerified && one.clusterId === clusterId);
    if (length === 0) return;
    throw new RefusedError(
      `Cannot found a new cluster "${clusterName}": ${place.name} has ` +
        `${counted(length, "backup")} of one with the same id, want another place or name`,
      ["the id follows from --cluster and --peers: the backups of both could not be told apart"],
      {
        fix: [
          "give it another --backup or --cluster, or move those backups away",
          "or found it by one node with --bootstrap --new, and have the others --join",
        ],
      },
    );
  }

  /** Makes the data directory that of the only node of a cluster with the latest backup's state. */
  async restore(nodeId: NodeId): Promise<void> {
    const { place, clusterName, dataPath, segmentBytes, logger } = this.#options;
    const files = await this.#visit.list(prefixOf(clusterName));
    const backup = latestOf(backupsOf(files));
    if (backup === null) throw this.#none(backupsOf(files));
    const file = `${place.name}/${backup.file}`;
    const time = new Date(backup.timeMs).toISOString();
    logger.info("Restores the latest backup", { file, time, size: formatSize(backup.bytes) });
    const runtime = withFile(this.#options.runtime, placedFile(this.#visit, backup, file));
    const damaged = (message: string, cause?: unknown): BadDataError =>
      new BadDataError(message, [
        `to restore the backup before it, remove ${place.name}/${fileOf(backup, "verified")}`,
      ], { cause });
    const explained = (error: unknown): never => {
      const isDamage = error instanceof BadDataError && !(error instanceof NewerFormatError) &&
        error.message.includes(file);
      throw isDamage ? damaged(error.message, error) : error;
    };
    const { meta } = await readBackupEnds(runtime, file).catch(explained);
    if (meta.clusterId !== backup.clusterId || meta.lastIncludedIndex !== backup.index) {
      throw damaged(`Cannot trust "${file}": it holds another backup than its name says`);
    }
    await restoreDirectory(runtime, {
      ...{ file, path: dataPath, nodeId, clusterName, segmentBytes },
      // Whoever has written there went on for a while.
      above: highestRevisionOf(files) + INDEX_LEAP / 2,
      aboveOf: (kept) => givenRevisions(runtime, kept),
    }).catch(explained);
  }

  /** Tells later restorings that a cluster begins at this revision; before it gives out any. */
  async claim(revision: Index): Promise<void> {
    const text = `A restored cluster began at revision ${revision}: the next one begins above.\n`;
    const bytes = new TextEncoder().encode(text);
    const file = restoredFileOf(this.#options.clusterName, revision);
    await this.#visit.write(file, { totalBytes: bytes.length, chunks: [bytes] });
  }

  #none(backups: readonly Backup[]): NotFoundError {
    const { place, clusterName } = this.#options;
    const what = backups.length === 0 ? "backup" : "verified backup";
    return new NotFoundError(
      `Cannot restore: ${place.name} has no ${what} of cluster "${clusterName}", want one or --new`,
      {
        fix: [
          `see what is there, and check --cluster: raft backup ls ${place.name}`,
          "to begin empty where there is no backup, add --new",
        ],
      },
    );
  }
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
