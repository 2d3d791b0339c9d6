/**
 * The names of the files at a place. They say all that schedule, retention and restoring need, so
 * that one listing tells how things stand, and no file is ever changed.
 *
 * ```
 * NAME.NUMBER.TIME.CLUSTER_ID.INDEX.TOKEN.snapshot   a file as `raft snapshot save` writes it
 * NAME.NUMBER.TIME.CLUSTER_ID.INDEX.TOKEN.verified   its SHA-256, once it was read back and is good
 * NAME.REVISION.restored                             a restored cluster has begun at that revision
 * ```
 *
 * NUMBER is one more than the highest that the place had for that cluster name: which backup is
 * newer rests on no clock. Two that are begun at once have the same, and differ in their TOKEN.
 *
 * @module
 */
import type { ClusterId, Index } from "../../base/types.ts";
import type { PlacedFile } from "./backup_place.ts";

/** What the name of a backup says. */
export interface BackupName {
  readonly clusterName: string;
  readonly number: number;
  /** When it was begun, by the clock of its writer, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly clusterId: ClusterId;
  /** The last entry that it covers. */
  readonly index: Index;
  readonly token: string;
}

/** A backup at a place. */
export interface Backup extends BackupName {
  readonly file: string;
  readonly bytes: number;
  readonly isVerified: boolean;
}

const BACKUP_FILE = new RegExp(
  "^([\\w=-]*)\\.(\\d{6,15})\\.(\\d{4}-\\d\\d-\\d\\dT\\d\\d)(\\d\\d)(\\d\\d\\.\\d{3}Z)" +
    "\\.([0-9a-f]{32})\\.(\\d{1,16})\\.([0-9a-f]{8})\\.(?:snapshot|verified)$",
);

/** How all names of a cluster begin. A sign that a place may not take is `=` and its bytes. */
export function prefixOf(clusterName: string): string {
  const escaped = encodeURIComponent(clusterName)
    .replace(/[.!~*'()]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
  return `${escaped.replaceAll("%", "=")}.`;
}

/** The cluster name at the start of a file name; the inverse of {@linkcode prefixOf}. */
export function clusterNameOf(file: string): string {
  return decodeURIComponent(file.slice(0, file.indexOf(".")).replaceAll("=", "%"));
}

/** The name of one of the two files of a backup. */
export function fileOf(name: BackupName, kind: "snapshot" | "verified"): string {
  const { clusterName, number, timeMs, clusterId, index, token } = name;
  const time = new Date(timeMs).toISOString().replaceAll(":", "");
  const parts = [String(number).padStart(6, "0"), time, clusterId, index, token, kind];
  return prefixOf(clusterName) + parts.join(".");
}

/** What the name of either file says; null for any name that is not written here. */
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
    return [fileOf(name, "snapshot"), fileOf(name, "verified")].includes(file) ? name : null;
  } catch {
    // No text, or no time.
    return null;
  }
}

/** The older one first; the same order for all who see both. */
function byAge(a: Backup, b: Backup): number {
  return a.number - b.number || a.index - b.index || (a.file < b.file ? -1 : 1);
}

/** The backups among these files, the oldest first. */
export function backupsOf(files: readonly PlacedFile[]): Backup[] {
  const names = new Set(files.map(({ name }) => name));
  return files.flatMap(({ name: file, bytes }) => {
    const name = file.endsWith(".snapshot") ? parseBackupName(file) : null;
    if (name === null) return [];
    return [{ ...name, file, bytes, isVerified: names.has(fileOf(name, "verified")) }];
  }).sort(byAge);
}

/**
 * The backup that `--restore latest` means, among those of one name: of the cluster that has
 * written the last verified one, that which holds the most.
 */
export function latestOf(backups: readonly Backup[]): Backup | null {
  const verified = backups.filter(({ isVerified }) => isVerified).sort(byAge);
  const own = verified.filter(({ clusterId }) => clusterId === verified.at(-1)!.clusterId);
  return own.sort((a, b) => a.index - b.index || byAge(a, b)).at(-1) ?? null;
}

/** The name of the file which says that a restored cluster has begun at a revision. */
export function restoredFileOf(clusterName: string, revision: Index): string {
  return `${prefixOf(clusterName)}${revision}.restored`;
}

/** The highest revision that these files tell of. */
export function highestRevisionOf(files: readonly PlacedFile[]): Index {
  return files.reduce((highest, { name }) => {
    const restored = Number(/^[\w=-]*\.(\d{1,16})\.restored$/.exec(name)?.[1] ?? 0);
    return Math.max(highest, restored, parseBackupName(name)?.index ?? 0);
  }, 0);
}
