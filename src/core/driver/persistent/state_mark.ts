/**
 * The mark that a persistent state machine stores with its files, and the rules for accepting it.
 * docs/internals/formats.md has the layout.
 *
 * @module
 */
import { getUint64, joinBytes, putUint64 } from "../../../base/bytes.ts";
import type { Index, MachineVersion } from "../../../base/types.ts";
import { decodeChecksummed, encodeChecksummed } from "../../storage/checked_message.ts";
import {
  decodeHeader,
  encodeHeader,
  headerBytes,
  type SnapshotMeta,
} from "../../storage/snapshots/snapshot_format.ts";
import { continuesFrom, type RaftStorage, termAt } from "../../storage/stores.ts";

const MAGIC = "statemrk";
const FORMAT_VERSION = 1;
const NUMBERS_BYTES = 32;

/**
 * The log bytes that were applied since two snapshots, which are the same unless one is running.
 */
export interface LogGrowth {
  readonly bytesSinceSnapshot: number;
  readonly startedSnapshotIndex: Index;
  readonly bytesSinceSnapshotStart: number;
}

export interface StateMark extends LogGrowth {
  /** The position. `snapshotId` holds the instance id of the data directory. */
  readonly meta: SnapshotMeta;
  /** See `ActiveVersion.firstVersion`. */
  readonly firstVersion: MachineVersion;
  /** The sessions and the deduplication cache, as at the start of a snapshot. */
  readonly tables: readonly Uint8Array[];
}

/** Encodes the mark that records the log position of a persistent state machine's files. */
export function encodeMark(mark: StateMark): Uint8Array {
  const numbers = new Uint8Array(NUMBERS_BYTES);
  putUint64(numbers, 0, mark.bytesSinceSnapshot);
  putUint64(numbers, 8, mark.startedSnapshotIndex);
  putUint64(numbers, 16, mark.bytesSinceSnapshotStart);
  putUint64(numbers, 24, mark.firstVersion);
  const body = joinBytes([numbers, encodeHeader(mark.meta), ...mark.tables]);
  return encodeChecksummed({ magic: MAGIC, formatVersion: FORMAT_VERSION, generation: 0 }, body);
}

/**
 * Decodes the mark that records the log position of a persistent state machine's files. Throws if
 * the mark is corrupt or has another format.
 */
export function decodeMark(bytes: Uint8Array): StateMark {
  const checked = decodeChecksummed(MAGIC, bytes);
  if (typeof checked === "string") throw new Error(`the saved log position is damaged: ${checked}`);
  const { formatVersion, message } = checked;
  if (formatVersion !== FORMAT_VERSION) {
    throw new Error(`the saved log position has the unsupported format ${formatVersion}`);
  }
  const rest = message.subarray(NUMBERS_BYTES);
  return {
    bytesSinceSnapshot: getUint64(message, 0),
    startedSnapshotIndex: getUint64(message, 8),
    bytesSinceSnapshotStart: getUint64(message, 16),
    firstVersion: getUint64(message, 24),
    meta: decodeHeader(rest),
    tables: [rest.subarray(headerBytes(rest))],
  };
}

/** Returns why the node cannot resume at `mark`, or null. The log must be as it was opened. */
export function cannotResumeReason(
  { meta }: StateMark,
  { directory: { identity }, log, snapshots }: RaftStorage,
): string | null {
  const { lastIncludedIndex: index, lastIncludedTerm: term } = meta;
  if (meta.clusterId !== identity.clusterId) return "the files belong to another cluster";
  if (meta.snapshotId !== identity.instanceId) return "the files belong to another data directory";
  if (identity.deviatesSince > 0) return "the state has diverged from the other nodes";
  if (identity.renumberTo > 0) return "the first start of a new cluster was interrupted";
  const snapshot = snapshots.latest?.meta;
  if (snapshot !== undefined) {
    if (index < snapshot.lastIncludedIndex) return "the files are older than the snapshot";
    // Such a log may be discarded only after the whole snapshot has been verified.
    if (!continuesFrom(log, snapshot)) return "the installation of a snapshot was interrupted";
    if (index === snapshot.lastIncludedIndex && term === snapshot.lastIncludedTerm) return null;
  }
  const isInLog = index >= log.firstIndex && index <= log.lastIndex && termAt(log, index) === term;
  return isInLog ? null : `the log has no entry ${index} with term ${term}`;
}
