/**
 * The files that describe a cluster at a backup destination. Releases before 0.3.0 ignore them.
 *
 * ```
 * NAME.SEQUENCE.CLUSTER_ID.TOKEN.members        the members and the lineage, as JSON
 * NAME.SEQUENCE.CLUSTER_ID.TOKEN.held.members   the same, if the cluster yields to another one
 * NAME.CLUSTER_ID.retired                       an operator has retired the cluster
 * ```
 *
 * SEQUENCE is one more than the highest that the destination had for the cluster name. `held` is
 * in the name so that damage to the content cannot make an accidental cluster the latest.
 *
 * @module
 */
import { Sha256 } from "../../base/runtime/sha256.ts";
import type { Address, ClusterId, Index, NodeId } from "../../base/types.ts";
import { prefixOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";

/** A member of a cluster, as the destination records it. */
export interface RecordedMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isWitness: boolean;
}

/** How far a cluster had written. Any later file has a higher number or sequence. */
export interface WritePosition {
  readonly clusterId: ClusterId;
  readonly backupNumber: number;
  readonly sequence: number;
}

/** How a cluster relates to the other clusters of its name at one destination. */
export interface Lineage {
  /** `existing`: the cluster had backups at the destination before its first record. */
  readonly origin: "empty" | "new" | "restored" | "existing";
  /** The wall clock time of the first record, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The clusters that this one was restored or recovered from. */
  readonly sources: readonly ClusterId[];
  /** The clusters that this one replaces, as long as they write nothing further. */
  readonly supersedes: readonly WritePosition[];
  /** The clusters whose backups take precedence until an operator retires them. */
  readonly yieldsTo: readonly ClusterId[];
}

/** The content of a record. */
export interface MembershipRecord {
  /** The log index of the configuration. */
  readonly index: Index;
  readonly members: readonly RecordedMember[];
  readonly lineage: Lineage;
}

/** The parts of the name of a record. */
export interface RecordName {
  readonly sequence: number;
  readonly clusterId: ClusterId;
  readonly token: string;
  readonly isHeld: boolean;
}

const RECORD_FILE = /^[\w=-]*\.(\d{6,15})\.([0-9a-f]{32})\.([0-9a-f]{8})(\.held)?\.members$/;
const RETIRED_FILE = /^[\w=-]*\.([0-9a-f]{32})\.retired$/;

/** The file name of a record. */
export function recordFileOf(clusterName: string, name: RecordName): string {
  const parts = [String(name.sequence).padStart(6, "0"), name.clusterId, name.token];
  return `${prefixOf(clusterName)}${parts.join(".")}${name.isHeld ? ".held" : ""}.members`;
}

/** Returns null if the file is not a record. */
export function parseRecordName(file: string): RecordName | null {
  const [, sequence, clusterId, token, held] = RECORD_FILE.exec(file) ?? [];
  if (clusterId === undefined) return null;
  return { sequence: Number(sequence), clusterId, token: token!, isHeld: held !== undefined };
}

/** The cluster that a file marks as retired; null for any other file. */
export function parseRetiredName(file: string): ClusterId | null {
  return RETIRED_FILE.exec(file)?.[1] ?? null;
}

/** The name of the file that marks a cluster as retired. */
export function retiredFileOf(clusterName: string, clusterId: ClusterId): string {
  return `${prefixOf(clusterName)}${clusterId}.retired`;
}

/** Marks a cluster as retired. Idempotent, and deletes nothing. */
export async function retireCluster(
  visit: PlaceVisit,
  { clusterName, clusterId }: { readonly clusterName: string; readonly clusterId: ClusterId },
): Promise<void> {
  const file = retiredFileOf(clusterName, clusterId);
  if ((await visit.list(file)).some(({ name }) => name === file)) return;
  const text = "This cluster is retired: its backups are never the latest. " +
    "Delete this file to undo that.\n";
  const bytes = new TextEncoder().encode(text);
  await visit.write(file, { totalBytes: bytes.length, chunks: [bytes] });
}

/** One line of JSON, followed by a line with its SHA-256. */
export function encodeRecord(record: MembershipRecord): Uint8Array {
  const json = JSON.stringify(record);
  return new TextEncoder().encode(`${json}\n${checksumOf(json)}\n`);
}

/** Returns null if the record is damaged. */
export function decodeRecord(bytes: Uint8Array): MembershipRecord | null {
  const [json = "", checksum] = new TextDecoder().decode(bytes).split("\n");
  if (checksum !== checksumOf(json)) return null;
  try {
    const record: MembershipRecord = JSON.parse(json);
    const { sources, supersedes, yieldsTo } = record.lineage;
    return [record.members, sources, supersedes, yieldsTo].every(Array.isArray) ? record : null;
  } catch {
    // The checksum matches, but the line is not a record.
    return null;
  }
}

function checksumOf(text: string): string {
  const sum = new Sha256();
  sum.update(new TextEncoder().encode(text));
  return sum.digest();
}
