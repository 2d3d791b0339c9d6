/**
 * The files that describe a cluster at a backup destination: membership records and retirement
 * markers.
 *
 * ```
 * NAME.SEQUENCE.CLUSTER_ID.TOKEN.members        the members and the lineage, as JSON
 * NAME.SEQUENCE.CLUSTER_ID.TOKEN.held.members   the same, if another cluster takes precedence
 * NAME.CLUSTER_ID.retired                       an operator has retired the cluster
 * NAME.CLUSTER_ID.cleared                       an operator has accepted the restore's lost period
 * ```
 *
 * SEQUENCE is one more than the highest sequence number at the destination for the cluster name.
 * `held` marks a cluster that may have started empty by accident. It is part of the file name, so
 * that a damaged record cannot make that cluster's backups the latest.
 *
 * @module
 */
import type { LostPeriod } from "../../../base/recovery_record.ts";
import { sha256Of } from "../../../base/crypto/sha256.ts";
import type { Address, ClusterId, Index, NodeId, Revocation } from "../../../base/types.ts";
import { clusterFilePrefix, paddedNumber } from "./backup_names.ts";
import type { DestinationIo } from "./destination.ts";

export interface RecordedMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isWitness: boolean;
}

/**
 * The highest numbers that a cluster had written at some point. Any later file has a higher number.
 */
export interface WritePosition {
  readonly clusterId: ClusterId;
  readonly backupNumber: number;
  readonly sequence: number;
}

/** How a cluster relates to the other clusters with the same name at one destination. */
export interface ClusterLineage {
  /**
   * How the cluster started: `empty` without data, `new` without data and with `--new`, or
   * `restored` by a restore or recovery. `existing` means that it had backups at the destination
   * before its first record.
   */
  readonly origin: "empty" | "new" | "restored" | "existing";
  /** The time of the cluster's first record, in milliseconds since the Unix epoch. */
  readonly sinceMs: number;
  /** The clusters that this cluster was restored or recovered from. */
  readonly sources: readonly ClusterId[];
  /** The clusters that this cluster replaces, unless they write another file. */
  readonly supersedes: readonly WritePosition[];
  /** The clusters whose backups take precedence, until an operator retires them. */
  readonly yieldsTo: readonly ClusterId[];
  /**
   * After a manual restore: the last index that was kept of the old cluster. The other fields show
   * how far that cluster had written when this cluster started. `endIndex` is missing if its
   * archive could not be listed.
   */
  readonly cut?: (WritePosition & { readonly index: Index; readonly endIndex?: Index }) | undefined;
  readonly lost?: LostPeriod | undefined;
  /** The time of the restore or recovery, which can be long before the first record. */
  readonly createdMs?: number;
  /** True if any leader has run with `--archive-keys`. */
  readonly archivesKeys?: boolean;
}

/** The JSON content of a `.members` file. */
export interface MembershipRecord {
  /** The log index of the configuration that `members` was taken from. */
  readonly index: Index;
  readonly members: readonly RecordedMember[];
  /** The difference between the cluster's revisions and its log indexes. Omitted if 0. */
  readonly revisionOffset?: Index;
  /** The cluster's revocation list, which a restore to an earlier point keeps. Omitted if empty. */
  readonly revocations?: readonly Revocation[];
  readonly lineage: ClusterLineage;
}

export interface RecordName {
  readonly sequence: number;
  readonly clusterId: ClusterId;
  readonly token: string;
  readonly isHeld: boolean;
}

type NamedCluster = { readonly clusterName: string; readonly clusterId: ClusterId };

const RECORD_FILE = /^[\w=-]*\.(\d{6,15})\.([0-9a-f]{32})\.([0-9a-f]{8})(\.held)?\.members$/;
const RETIRED_FILE = /^[\w=-]*\.([0-9a-f]{32})\.retired$/;

export function recordFileName(clusterName: string, name: RecordName): string {
  const parts = [paddedNumber(name.sequence), name.clusterId, name.token];
  return `${clusterFilePrefix(clusterName)}${parts.join(".")}${name.isHeld ? ".held" : ""}.members`;
}

export function parseRecordName(file: string): RecordName | null {
  const [, sequence, clusterId, token, held] = RECORD_FILE.exec(file) ?? [];
  if (clusterId === undefined) return null;
  return { sequence: Number(sequence), clusterId, token: token!, isHeld: held !== undefined };
}

export function parseRetiredName(file: string): ClusterId | null {
  return RETIRED_FILE.exec(file)?.[1] ?? null;
}

export function retiredMarkerName(clusterName: string, clusterId: ClusterId): string {
  return `${clusterFilePrefix(clusterName)}${clusterId}.retired`;
}

/**
 * Makes `--restore latest` ignore the cluster's backups. This is idempotent and deletes no files.
 */
export function retireCluster(io: DestinationIo, cluster: NamedCluster): Promise<void> {
  const file = retiredMarkerName(cluster.clusterName, cluster.clusterId);
  return writeMarker(io, file, "This cluster is retired: its backups are never the latest.");
}

/** Ends the health finding about the writes that the cluster's restore has lost. */
export function clearLostPeriod(io: DestinationIo, cluster: NamedCluster): Promise<void> {
  const file = `${clusterFilePrefix(cluster.clusterName)}${cluster.clusterId}.cleared`;
  return writeMarker(io, file, "The finding about this cluster's incomplete restore is cleared.");
}

async function writeMarker(io: DestinationIo, file: string, meaning: string): Promise<void> {
  if ((await io.list(file)).some(({ name }) => name === file)) return;
  const text = `${meaning} Delete this file to undo that.\n`;
  const bytes = new TextEncoder().encode(text);
  await io.write(file, { totalBytes: bytes.length, chunks: [bytes] });
}

export function encodeRecord(record: MembershipRecord): Uint8Array {
  const json = JSON.stringify(record);
  return new TextEncoder().encode(`${json}\n${sha256Of(json)}\n`);
}

/** Returns null if the record is damaged. */
export function decodeRecord(bytes: Uint8Array): MembershipRecord | null {
  const [json = "", checksum] = new TextDecoder().decode(bytes).split("\n");
  if (checksum !== sha256Of(json)) return null;
  try {
    const record: MembershipRecord = JSON.parse(json);
    const { sources, supersedes, yieldsTo } = record.lineage;
    return [record.members, sources, supersedes, yieldsTo].every(Array.isArray) ? record : null;
  } catch {
    // The checksum matches, but the line is not a valid membership record.
    return null;
  }
}
