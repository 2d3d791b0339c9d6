/**
 * The file names at a backup destination. The names contain all the information that scheduling,
 * retention and restores need. One listing therefore shows the state of the backups, and no file is
 * ever modified.
 *
 * ```
 * NAME.NUMBER.TIME.CLUSTER_ID.INDEX.TOKEN.snapshot   the backup, as `raft snapshot save` writes it
 * NAME.NUMBER.TIME.CLUSTER_ID.INDEX.TOKEN.verified   its SHA-256, written after verification
 * NAME.REVISION.restored                             the first revision of a restored cluster
 * NAME.encrypted                                     forbids plain files (encryption_marker.ts)
 * ```
 *
 * NUMBER is one more than the highest number at the destination for that cluster name, so the order
 * of backups does not depend on any clock. Two backups that start concurrently get the same NUMBER,
 * but differ in their random TOKEN.
 *
 * @module
 */
import type { ClusterId, Index } from "../../../base/types.ts";
import type { StoredFile } from "./destination.ts";

export interface BackupName {
  readonly clusterName: string;
  readonly number: number;
  /** The start time by the writer's clock, in milliseconds since the Unix epoch. */
  readonly timeMs: number;
  readonly clusterId: ClusterId;
  /** The index of the last log entry that the backup includes. */
  readonly index: Index;
  readonly token: string;
}

export interface Backup extends BackupName {
  readonly file: string;
  readonly bytes: number;
  readonly isVerified: boolean;
}

const BACKUP_FILE = new RegExp(
  "^([\\w=-]*)\\.(\\d{6,15})\\.(\\d{4}-\\d\\d-\\d\\dT\\d\\d)(\\d\\d)(\\d\\d\\.\\d{3}Z)" +
    "\\.([0-9a-f]{32})\\.(\\d{1,16})\\.([0-9a-f]{8})\\.(?:snapshot|verified)$",
);

/**
 * Returns the prefix of a cluster's file names: its name and a dot. Characters that a destination
 * may not accept are percent-encoded, with `=` instead of `%`.
 */
export function clusterFilePrefix(clusterName: string): string {
  const escaped = encodeURIComponent(clusterName)
    .replace(/[.!~*'()]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
  return `${escaped.replaceAll("%", "=")}.`;
}

export function parseClusterName(file: string): string {
  return decodeURIComponent(file.slice(0, file.indexOf(".")).replaceAll("=", "%"));
}

/** Pads a backup number or a record's sequence number, so that names sort in numeric order. */
export function paddedNumber(number: number): string {
  return String(number).padStart(6, "0");
}

export function backupFileName(name: BackupName, kind: "snapshot" | "verified"): string {
  const { clusterName, number, timeMs, clusterId, index, token } = name;
  const time = new Date(timeMs).toISOString().replaceAll(":", "");
  const parts = [paddedNumber(number), time, clusterId, index, token, kind];
  return clusterFilePrefix(clusterName) + parts.join(".");
}

/** Returns null for any name that {@linkcode backupFileName} would not produce. */
export function parseBackupName(file: string): BackupName | null {
  const [, escaped, number, hour, minute, second, clusterId, index, token] =
    BACKUP_FILE.exec(file) ?? [];
  if (escaped === undefined) return null;
  try {
    const name = {
      clusterName: decodeURIComponent(escaped.replaceAll("=", "%")),
      timeMs: Date.parse(`${hour}:${minute}:${second}`),
      number: Number(number),
      clusterId: clusterId!,
      index: Number(index),
      token: token!,
    };
    return [backupFileName(name, "snapshot"), backupFileName(name, "verified")].includes(file)
      ? name
      : null;
  } catch {
    // The cluster name is not validly encoded, or the time is not a valid date.
    return null;
  }
}

/** Sorts oldest first. The file name breaks ties, so every node gets the same order. */
function byAge(a: Backup, b: Backup): number {
  return a.number - b.number || a.index - b.index || (a.file < b.file ? -1 : 1);
}

/** Returns the backups in a listing, oldest first. */
export function backupsInListing(files: readonly StoredFile[]): Backup[] {
  const names = new Set(files.map(({ name }) => name));
  return files.flatMap(({ name: file, bytes }) => {
    const name = file.endsWith(".snapshot") ? parseBackupName(file) : null;
    if (name === null) return [];
    return [{ ...name, file, bytes, isVerified: names.has(backupFileName(name, "verified")) }];
  }).sort(byAge);
}

/**
 * Finds the cluster that wrote the newest verified backup, and returns its verified backup with the
 * highest log index. The backups must share one cluster name.
 */
export function latestVerifiedBackup(backups: readonly Backup[]): Backup | null {
  const verified = backups.filter(({ isVerified }) => isVerified).sort(byAge);
  const own = verified.filter(({ clusterId }) => clusterId === verified.at(-1)!.clusterId);
  return own.sort((a, b) => a.index - b.index || byAge(a, b)).at(-1) ?? null;
}

export function restoreMarkerName(clusterName: string, revision: Index): string {
  return `${clusterFilePrefix(clusterName)}${revision}.restored`;
}

export function encryptionMarkerName(clusterName: string): string {
  return `${clusterFilePrefix(clusterName)}encrypted`;
}

/** Returns the highest revision or log index that appears in the file names. */
export function highestRevisionOf(files: readonly StoredFile[]): Index {
  return files.reduce((highest, { name }) => {
    const restored = Number(/^[\w=-]*\.(\d{1,16})\.restored$/.exec(name)?.[1] ?? 0);
    return Math.max(highest, restored, parseBackupName(name)?.index ?? 0);
  }, 0);
}
