/**
 * Repairs a damaged data directory so that its node can rejoin the cluster. The node returns as a
 * new instance without a vote, and fetches the lost data from the other members. The new identity
 * lists the instances that it replaces, which lets the leader recognize the node.
 *
 * Nothing is deleted. The old files are quarantined in `replaced-INSTANCE/`, which is itself a
 * complete data directory.
 *
 * # Data that is copied back
 *
 * The repair copies the newest snapshot that passes full verification, and the entries after it up
 * to the first corruption. It copies nothing if the node's state had diverged. It also copies
 * no typed state, because the new instance could not check its replay against edited code.
 *
 * The new instance counts towards no quorum until the cluster has bound the node id to it. So the
 * copied data has to be correct, but not complete:
 *
 * - A snapshot contains only committed data. Snapshots of other clusters are skipped, so data from
 *   before a `recover apply` never reappears.
 * - Write units are checksummed and chained, so the entries before the first corruption are a
 *   prefix of a log that this node once had. By the Log Matching property, the leader can replace
 *   outdated entries as it does for any follower.
 * - Log files do not record their cluster id. So the last configuration must list this directory's
 *   instance for the node (log_owner.ts). Otherwise no entries are kept.
 * - The log must contain the snapshot's last entry with the same term, or start directly after that
 *   entry. Without a snapshot, it must start at index 1.
 * - Acknowledged entries in the damaged part are lost on this node. That is why it loses its vote.
 * - The term never decreases, and the vote is kept with it if it is still readable. If it is not,
 *   the membership change ensures safety, as it does for an empty directory: a candidate from an
 *   earlier configuration has a shorter log than the log that the new instance has received.
 *
 * # Crash safety
 *
 * These steps run under the directory lock:
 *
 * 1. Create `replaced-INSTANCE` with a copy of the identity, then the marker file `rejoining`.
 * 2. Move the old files, one by one.
 * 3. Write the identity of the new instance. This is the commit point.
 * 4. Create the snapshot, the log and the hard state.
 * 5. Remove the marker file.
 *
 * No node can start while the marker exists. Before the commit point, a `replaced-` folder of the
 * current instance exists, and a retry moves the remaining files there. After the commit point, a
 * retry recreates the new files from the quarantined files, which never change.
 */
import {
  RECOVERING_FIX,
  REJOIN_SPACE_FIX,
  REJOIN_UNNEEDED_FIX,
} from "../../core/storage/storage_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError, RefusedError } from "../../base/errors.ts";
import { isDeletedFileName } from "../../base/runtime/file_path.ts";
import {
  REPLACED_INSTANCES_MAX,
  SEGMENT_BYTES_DEFAULT,
  UNIT_BYTES_MAX,
} from "../../base/limits.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../base/runtime/runtime.ts";
import type { Index, InstanceId, Term } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  createMarkerFile,
  makeHardState,
  REJOINING_MARK,
  removeMarkerFile,
  resetSubdirectories,
  SUBDIRECTORIES,
  withLock,
} from "../../core/storage/directory/directory_steps.ts";
import { readHardState } from "../../core/storage/directory/hard_state_file.ts";
import { readIdentity, writeIdentity } from "../../core/storage/directory/identity_file.ts";
import { LogOwner } from "../../core/storage/directory/log_owner.ts";
import { findSnapshots } from "../inspection/directory_contents.ts";
import { LogView } from "../inspection/log_view.ts";
import { type LogEvent, walkLog } from "../inspection/log_walk.ts";
import type { HardState } from "../../core/storage/directory/hard_state_store.ts";
import { syncLog } from "../../core/storage/log/log.ts";
import { createLog } from "../../core/storage/log/log_recovery.ts";
import { recordEnd, recordHeader } from "../../core/storage/log/record.ts";
import { SegmentedLog } from "../../core/storage/log/segmented_log.ts";
import { UNIT_HEADER_BYTES } from "../../core/storage/log/unit.ts";
import type { VerifiedWriteUnit } from "../../core/storage/log/unit_cursor.ts";
import { verifyBackup } from "../../core/storage/snapshots/snapshot_file.ts";
import { type SnapshotMeta, snapshotPath } from "../../core/storage/snapshots/snapshot_format.ts";
import { copySnapshot, publishSnapshot } from "../../core/storage/snapshots/snapshot_writer.ts";
import { openIfExists } from "../../core/storage/sync_file.ts";
import { copyTlsFlags } from "../../core/storage/directory/tls_settings_file.ts";
import { WRITE_HASH_FILE } from "../../core/storage/directory/write_hash_file.ts";

export interface RejoinOptions {
  readonly path: string;
  /** True if damage was found, or the operator forces the rejoin. */
  readonly isNeeded: boolean;
  /** Thrown instead of starting a rejoin. An interrupted rejoin is still completed. */
  readonly objection?: RefusedError | null;
  /** If true, even intact data is not copied back. */
  readonly keepsNothing?: boolean;
  /** If true, a drained node stays drained after the rejoin. */
  readonly keepsDrain?: boolean;
  readonly segmentBytes?: number;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** The disk is too full to copy the intact data. Nothing has been changed. */
export class RejoinSpaceError extends RefusedError {}

export class RejoinUnneededError extends RefusedError {}

export interface RejoinOutcome {
  readonly identity: Identity;
  readonly asidePath: string;
  /** Null if the directory was already prepared to rejoin. */
  readonly kept: IntactData | null;
}

/**
 * Prepares the data directory to rejoin its cluster, or completes an interrupted attempt.
 *
 * @throws {BadDataError} If the identity is damaged, or the directory is in use.
 * @throws {RefusedError} If a rejoin is not needed or not possible.
 * @throws {FileError} If the directory does not exist.
 */
export async function rejoinDirectory(
  runtime: Runtime,
  options: RejoinOptions,
): Promise<RejoinOutcome> {
  const { path, objection = null } = options;
  const { files } = runtime;
  // Check before locking too, so that no lock file is left in an unrelated directory.
  await readIdentity(runtime, path);
  return await withLock(files, path, async () => {
    let identity = await readIdentity(runtime, path);
    const names = await files.readDirectory(path);
    const isMarked = names.includes(REJOINING_MARK);
    const isCommitted = isMarked && !names.includes(quarantineName(identity.instanceId));
    if (!isMarked && checkAlreadyPrepared(identity, options)) {
      return buildRejoinOutcome(path, identity, null);
    }
    if (!isMarked && objection !== null) throw objection;
    if (!isMarked && !names.includes(WRITE_HASH_FILE)) await checkSpace(runtime, options);
    if (!isCommitted) identity = await replaceInstance(runtime, identity, options);
    const kept = await rebuildStorage(runtime, identity, options);
    await removeMarkerFile(files, path, REJOINING_MARK);
    return buildRejoinOutcome(path, identity, kept);
  });
}

export function quarantineName(instanceId: InstanceId): string {
  return `replaced-${instanceId}`;
}

function buildRejoinOutcome(
  path: string,
  identity: Identity,
  kept: IntactData | null,
): RejoinOutcome {
  return { identity, asidePath: `${path}/${quarantineName(replacedInstanceId(identity))}`, kept };
}

function replacedInstanceId({ instanceId, replaces }: Identity): InstanceId {
  const replaced = replaces.at(-1);
  assert(replaced !== undefined, () => `instance ${instanceId} does not replace another instance`);
  return replaced;
}

/** True if the directory is already prepared. Throws if a rejoin is not possible or not needed. */
function checkAlreadyPrepared(identity: Identity, { path, isNeeded }: RejoinOptions): boolean {
  const { nodeId, born, removed, recovery, replaces, deviatesSince } = identity;
  const isRejoining = replaces.length > 0;
  const fault = removed
    ? [
      `node ${nodeId} was removed from its cluster`,
      "join the cluster with an empty directory instead",
    ]
    : recovery !== null
    ? ["an unfinished recovery is converting it into a new cluster", RECOVERING_FIX]
    : !born && !isRejoining
    ? [`node ${nodeId} never joined a cluster`, "start it with an empty directory"]
    : null;
  const what = `Cannot prepare "${path}" to rejoin`;
  if (fault !== null) throw new RefusedError(`${what}: ${fault[0]}`, [], { fix: [fault[1]!] });
  if (isNeeded || deviatesSince > 0) return false;
  if (isRejoining) return true;
  throw new RejoinUnneededError(
    `${what}: the directory is not damaged`,
    [`a rejoin would make node ${nodeId} forget its votes and acknowledged writes for no reason`],
    { fix: [REJOIN_UNNEEDED_FIX] },
  );
}

async function replaceInstance(
  runtime: Runtime,
  before: Identity,
  { path, keepsDrain }: RejoinOptions,
): Promise<Identity> {
  const { files } = runtime;
  const folder = `${path}/${quarantineName(before.instanceId)}`;
  await files.makeDirectory(folder);
  await files.syncDirectory(path);
  await copyTlsFlags(files, path, folder);
  await writeIdentity(runtime, folder, before);
  await createMarkerFile(files, path, REJOINING_MARK);
  for (const name of SUBDIRECTORIES) await moveFiles(files, path, { aside: folder, name });
  const names = await files.readDirectory(path);
  if (names.includes("hard_state")) {
    await files.rename(`${path}/hard_state`, `${folder}/hard_state`);
  }
  await files.syncDirectory(folder);
  await files.syncDirectory(path);
  const { keepsDrain: _, ...kept } = before;
  const identity: Identity = {
    ...kept,
    ...(keepsDrain && { keepsDrain }),
    instanceId: randomHexId(runtime.random),
    born: false,
    deviatesSince: 0,
    renumberTo: 0,
    replaces: [...before.replaces, before.instanceId].slice(-REPLACED_INSTANCES_MAX),
  };
  await writeIdentity(runtime, path, identity);
  return identity;
}

/**
 * Moves all files of the subdirectory `name` into a subdirectory of that name in `aside`. Syncs the
 * destination before the source, so that a crash loses no file.
 */
export async function moveFiles(
  files: FileSystem,
  path: string,
  { aside: folder, name }: { readonly aside: string; readonly name: string },
): Promise<void> {
  await files.makeDirectory(`${path}/${name}`);
  const found = await files.readDirectory(`${path}/${name}`);
  await files.makeDirectory(`${folder}/${name}`);
  await files.syncDirectory(folder);
  // A hidden name can disappear at any time, and NFS refuses to rename it.
  for (const file of found.filter((one) => !isDeletedFileName(one))) {
    await files.rename(`${path}/${name}/${file}`, `${folder}/${name}/${file}`);
  }
  await files.syncDirectory(`${folder}/${name}`);
  await files.syncDirectory(`${path}/${name}`);
}

/** The space is checked first, because a rejoin that has started must be completed. */
async function checkSpace(runtime: Runtime, options: RejoinOptions): Promise<void> {
  const { path, keepsNothing = false, segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  if (keepsNothing) return;
  const freeBytes = await runtime.files.freeBytes(path);
  // Add one segment for new writes, and one for a truncation of the copied log.
  const neededBytes = await copyBytesMax(runtime, path) + 2 * segmentBytes;
  if (freeBytes === null || freeBytes >= neededBytes) return;
  throw new RejoinSpaceError(
    `Cannot prepare "${path}" to rejoin: there is not enough disk space to copy its intact data`,
    [
      `the copy needs up to ${neededBytes} bytes, and ${freeBytes} are free`,
      "the old files are kept, so their space is not freed",
    ],
    { fix: REJOIN_SPACE_FIX },
  );
}

/** Creates the snapshot, log and hard state, replacing those of an interrupted attempt. */
async function rebuildStorage(
  runtime: Runtime,
  identity: Identity,
  options: RejoinOptions,
): Promise<IntactData> {
  const { path, segmentBytes = SEGMENT_BYTES_DEFAULT, keepsNothing = false } = options;
  const { onProgress = () => {} } = options;
  const { files } = runtime;
  await resetSubdirectories(files, path);
  const folder = quarantineName(replacedInstanceId(identity));
  const from = `${path}/${folder}`;
  const names = await files.readDirectory(path);
  const exists = names.includes(folder);
  const before = exists ? await readIdentity(runtime, from) : null;
  const hardState = (exists ? await intactHardState(runtime, from) : null) ??
    { currentTerm: 0, votedFor: 0 };
  const reason = keepsNothing
    ? "you chose to keep no data"
    : before === null
    ? `"${folder}" no longer exists`
    : before.deviatesSince > 0
    ? "its state diverged from the other nodes"
    : names.includes(WRITE_HASH_FILE)
    ? "a typed state machine starts from a snapshot of the leader"
    : null;
  if (before === null || reason !== null) {
    await createLog(runtime, { path, segmentBytes, firstIndex: 1 });
    await makeHardState(runtime, path, hardState);
    return { snapshotIndex: 0, lastIndex: 0, damage: null, reason: reason ?? "" };
  }
  const salvage = { from, path, segmentBytes, onProgress };
  const { parts, term } = await salvageData(runtime, before, salvage);
  // The saved term must not be lower than the term of the last entry.
  const isKnown = hardState.currentTerm >= term;
  await makeHardState(runtime, path, isKnown ? hardState : { currentTerm: term, votedFor: 0 });
  return parts;
}

interface DamageSite {
  /** The name of the segment, or the file's path relative to the data directory. */
  readonly file: string;
  readonly offset: number;
}

export interface IntactData {
  /** Both indexes are 0 if nothing was copied. */
  readonly snapshotIndex: Index;
  readonly lastIndex: Index;
  readonly damage: DamageSite | null;
  /** Why data was left out, if the reason is not corruption. */
  readonly reason: string;
}

interface SalvageOptions {
  /** The quarantine folder, which is only read. */
  readonly from: string;
  /** The data directory, whose subdirectories are empty. */
  readonly path: string;
  readonly segmentBytes: number;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

interface Position {
  readonly index: Index;
  readonly term: Term;
}

async function copyBytesMax(runtime: Runtime, path: string): Promise<number> {
  const { files } = runtime;
  let bytes = 0;
  for (const directory of ["log", "snapshots"]) {
    for (const name of await files.readDirectory(`${path}/${directory}`)) {
      bytes += await files.size(`${path}/${directory}/${name}`) ?? 0;
    }
  }
  return bytes;
}

/**
 * `identity` belongs to the old instance. The result includes the term of the last copied entry.
 */
async function salvageData(
  runtime: Runtime,
  identity: Identity,
  options: SalvageOptions,
): Promise<{ readonly parts: IntactData; readonly term: Term }> {
  const { path, segmentBytes } = options;
  const meta = await newestSnapshot(runtime, identity, options.from);
  if (meta !== null) {
    const from = snapshotPath(options.from, meta, "snapshot");
    await copySnapshot(runtime, { from, path, meta });
    await publishSnapshot(runtime.files, path, meta);
  }
  const start: Position = {
    index: meta?.lastIncludedIndex ?? 0,
    term: meta?.lastIncludedTerm ?? 0,
  };
  await createLog(runtime, { path, segmentBytes, firstIndex: start.index + 1 });
  const owner = new LogOwner(identity, meta);
  const { last, damage, reason } = await copyLog(runtime, { start, owner }, options);
  assert(last.index >= start.index, () => `the log ends at ${last.index}, before ${start.index}`);
  const parts = { snapshotIndex: start.index, lastIndex: last.index, damage, reason };
  return { parts, term: last.term };
}

async function intactHardState(runtime: Runtime, path: string): Promise<HardState | null> {
  const file = await openIfExists(runtime, `${path}/hard_state`);
  if (file === null) return null;
  const { newest } = await readHardState(file).finally(() => file.close());
  return newest?.state ?? null;
}

/** Returns the newest snapshot of this cluster that passes full verification, or null. */
async function newestSnapshot(
  runtime: Runtime,
  { clusterId }: Identity,
  path: string,
): Promise<SnapshotMeta | null> {
  const found = await findSnapshots(runtime, path);
  for (const { snapshot, fileName } of found.toReversed()) {
    if (snapshot === null || snapshot.meta.clusterId !== clusterId) continue;
    try {
      return (await verifyBackup(runtime, `${path}/snapshots/${fileName}`)).meta;
    } catch (error) {
      if (!(error instanceof BadDataError)) throw error;
    }
  }
  return null;
}

type CopyStart = { readonly start: Position; readonly owner: LogOwner };

async function copyLog(
  runtime: Runtime,
  { start, owner }: CopyStart,
  { from, path, segmentBytes, onProgress = () => {} }: SalvageOptions,
): Promise<Pick<IntactData, "damage" | "reason"> & { readonly last: Position }> {
  const view = await LogView.open(runtime, from);
  const totalBytes = view.segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
  const log = await SegmentedLog.open(runtime, { path, segmentBytes, create: false });
  const copy = new LogCopy(log, { start, owner }, logStartsAfter(view, start.index));
  let doneBytes = 0;
  try {
    const fromIndex = Math.min(start.index, owner.scanStartIndex);
    for await (const event of walkLog(view, fromIndex, true)) {
      if (event.type === "unit") {
        onProgress(doneBytes += event.unit.bytes.length, totalBytes);
      }
      if (!await copy.copyEvent(event)) break;
    }
    const last = await copy.end();
    const { damage, reason } = copy;
    return { last, damage, reason };
  } finally {
    await log.close();
    await view.close();
  }
}

/** True if the log starts directly after `index`. */
function logStartsAfter({ segments, bad }: LogView, index: Index): boolean {
  const first = segments[0];
  return first?.firstIndex === index + 1 && bad.every(({ firstIndex }) => firstIndex > index);
}

class LogCopy {
  damage: DamageSite | null = null;
  reason = "";
  readonly #log: SegmentedLog;
  readonly #snapshotPosition: Position;
  readonly #owner: LogOwner;
  /** True once the old log is known to continue from `#snapshotPosition`, the snapshot's last entry. */
  #continuesSnapshot: boolean;
  /** Corruption seen while `#continuesSnapshot` was false. It is reported only if the log never joins. */
  #damageBeforeStart: DamageSite | null = null;
  #unsyncedBytes = 0;

  constructor(log: SegmentedLog, { start, owner }: CopyStart, isJoined: boolean) {
    this.#log = log;
    this.#snapshotPosition = start;
    this.#owner = owner;
    this.#continuesSnapshot = isJoined;
  }

  /** Returns false if the copy must stop. */
  async copyEvent(event: LogEvent): Promise<boolean> {
    if (event.type === "problem") {
      const { segment: file, offset } = event.problem;
      if (!this.#continuesSnapshot) this.#damageBeforeStart ??= { file, offset };
      else this.damage = { file, offset };
      return this.damage === null;
    }
    if (event.type === "compacted") return false;
    if (event.type === "end") {
      if (event.tail.state === "damaged" || event.tail.state === "missing") {
        this.damage ??= { file: event.tail.segment, offset: event.tail.offset };
      }
      return false;
    }
    return event.type !== "unit" || await this.#copyUnit(event.unit);
  }

  /** Syncs the new log and returns its last entry. Discards the entries of another instance. */
  async end(): Promise<Position> {
    const { lastIndex } = this.#log;
    if (!this.#continuesSnapshot) {
      this.damage ??= this.#damageBeforeStart;
      if (this.reason === "" && this.damage === null) {
        const { index } = this.#snapshotPosition;
        this.reason = index === 0
          ? "the old log is unusable, because it does not begin with the first entry and no " +
            "usable snapshot covers the gap"
          : `the old log is unusable, because it does not continue from the snapshot at index ${index}`;
      }
    }
    if (lastIndex === this.#snapshotPosition.index) return this.#snapshotPosition;
    const objection = this.#owner.mismatchReason();
    if (objection !== null) {
      this.reason = objection;
      await this.#log.truncateSuffix(this.#snapshotPosition.index);
      return this.#snapshotPosition;
    }
    await syncLog(this.#log);
    const { bytes } = await this.#log.read({ firstIndex: lastIndex, lastIndex, bytesMax: 1 });
    return { index: lastIndex, term: recordHeader(bytes, 0).term };
  }

  async #copyUnit({ header, bytes }: VerifiedWriteUnit): Promise<boolean> {
    const end = UNIT_HEADER_BYTES + header.recordBytes;
    const lastIndex = header.firstIndex + header.recordCount - 1;
    let from = UNIT_HEADER_BYTES;
    if (header.firstIndex <= this.#snapshotPosition.index) {
      from = this.#skipSnapshottedRecords(bytes, end);
      if (this.reason !== "") return false;
      if (lastIndex <= this.#snapshotPosition.index) return true;
    }
    if (!this.#continuesSnapshot) return false;
    const firstIndex = this.#log.lastIndex + 1;
    assert(
      lastIndex >= firstIndex,
      () => `the unit ends at index ${lastIndex}, which is not after ${firstIndex - 1}`,
    );
    // Copy the records, because the scan reuses its buffer for the next unit.
    const records = bytes.slice(from, end);
    assert(
      recordHeader(records, 0).index === firstIndex,
      () => `the first record has index ${recordHeader(records, 0).index}, expected ${firstIndex}`,
    );
    for (let offset = 0; offset < records.length; offset = recordEnd(records, offset)) {
      this.#owner.addRecord(records, offset, recordHeader(records, offset));
    }
    this.#log.append({ firstIndex, lastIndex, bytes: records });
    this.#unsyncedBytes += records.length;
    if (this.#unsyncedBytes < UNIT_BYTES_MAX) return true;
    this.#unsyncedBytes = 0;
    await syncLog(this.#log);
    return true;
  }

  #skipSnapshottedRecords(bytes: Uint8Array, end: number): number {
    const { index, term } = this.#snapshotPosition;
    let offset = UNIT_HEADER_BYTES;
    for (; offset < end; offset = recordEnd(bytes, offset)) {
      const record = recordHeader(bytes, offset);
      if (record.index > index) return offset;
      this.#owner.addRecord(bytes, offset, record);
      if (record.index < index) continue;
      if (record.term === term) this.#continuesSnapshot = true;
      else this.reason = `entry ${index} in its log has term ${record.term}, expected ${term}`;
    }
    return end;
  }
}
