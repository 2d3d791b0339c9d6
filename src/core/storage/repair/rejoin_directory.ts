/**
 * The repair of a damaged data directory, so that its node rejoins its cluster: as a new instance,
 * without a vote, that fetches from the others what it has lost.
 *
 * Nothing of it is deleted: what there was of log, hard state and snapshots is put aside, in
 * `replaced-INSTANCE/` of the directory, with a copy of the identity: that is a data directory by
 * itself, which every tool reads. What of it is provably good is copied back, so that the others
 * need not send it again. The new identity names the instances that it takes the place of, by which
 * the leader knows it.
 *
 * # What is copied back
 *
 * The newest snapshot of which every byte is verified, and the entries behind it up to the first
 * damage.
 *
 * The new directory is another instance: it has no vote, and counts for nothing before the others
 * have bound the id to it. What it takes over must be true, then, and nothing more:
 *
 * - A snapshot holds what was committed, and names its cluster. One of another cluster is left, so
 *   what a cluster had before it was given up (`recover apply`) never comes back in the next one.
 * - The units of a log are checksummed and chained, so what is before the first damage is the
 *   beginning of a log that this node once had. An entry's index and term say what is before it in
 *   any log of the cluster (Log Matching), at any time: entries that the cluster has replaced since
 *   differ in their term, and the leader finds and removes them as it does with any follower. Those
 *   behind the damage are left: nothing proves what was between.
 * - Nothing in a log's files names its cluster, and those of another one may lie there by mistake.
 *   So the last configuration in what would be kept, or without one that of the snapshot, must name
 *   this directory's instance for the node (log_owner.ts); else nothing of the log is kept.
 * - The log must go on from the snapshot: it holds the snapshot's last entry, in the same term, or
 *   was begun behind it. Without a snapshot it must begin with the first entry of all.
 * - What was acknowledged and is damaged is missing: that is what the loss of the vote is for.
 * - The term never falls, and a vote that can still be read is kept with it. Where it cannot, the
 *   change of the members protects, as with an empty directory: a candidate of an earlier
 *   configuration has a shorter log than one that has come to the new instance.
 *
 * Where the state of the node was found to differ from that of the others nothing is proven, and
 * nothing is taken over.
 *
 * Everything is copied: what is put aside stays a whole data directory, and a crash in between
 * leaves what to begin anew from.
 *
 * # What a crash leaves
 *
 * Under the lock: `replaced-INSTANCE` is made with the identity in it, then the mark `rejoining`;
 * then the old files are renamed, one by one; then the identity of the new instance is written,
 * which is the commit point; then snapshot, log and hard state are made, and last the mark is
 * removed. No node starts under it, and running this again completes it: before the commit point
 * (there is a `replaced-` of the present instance) the files that are left are put aside as well;
 * after it, what was begun of the new ones is made anew from what lies aside, which nobody changes.
 *
 * @module
 */
import { RECOVERING_FIX, REJOIN_ROOM_FIX, REJOIN_UNNEEDED_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, RefusedError } from "../../../base/errors.ts";
import {
  REPLACED_INSTANCES_MAX,
  SEGMENT_BYTES_DEFAULT,
  UNIT_BYTES_MAX,
} from "../../../base/limits.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../../base/runtime/runtime.ts";
import type { Index, InstanceId, Term } from "../../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import {
  makeHardState,
  makeSubdirectories,
  REJOINING_MARK,
  removeMark,
  setMark,
  SUBDIRECTORIES,
  takeLock,
} from "../directory/directory_steps.ts";
import { readHardState } from "../directory/hard_state_file.ts";
import { readIdentity, writeIdentity } from "../directory/identity_file.ts";
import { LogOwner } from "../directory/log_owner.ts";
import { findSnapshots } from "../inspection/directory_contents.ts";
import { LogView } from "../inspection/log_view.ts";
import { type LogEvent, walkLog } from "../inspection/log_walk.ts";
import type { HardState } from "../directory/hard_state_store.ts";
import { syncLog } from "../log/log.ts";
import { createLog } from "../log/log_recovery.ts";
import { recordEnd, recordHeader } from "../log/record.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import { UNIT_HEADER_BYTES } from "../log/unit.ts";
import type { GoodUnit } from "../log/unit_cursor.ts";
import { verifyBackup } from "../snapshots/snapshot_file.ts";
import { type SnapshotMeta, snapshotPath } from "../snapshots/snapshot_format.ts";
import { copySnapshot, publishSnapshot } from "../snapshots/snapshot_writer.ts";
import { openIfThere } from "../sync_file.ts";

/** What is set up anew. */
export interface RejoinOptions {
  readonly path: string;
  /** Whether there is a reason: damage was found, or the operator insists. */
  readonly isNeeded: boolean;
  /** Why it must not be begun, or null; what was cut short is completed nevertheless. */
  readonly objection?: RefusedError | null;
  /** Whether nothing of the old files is to be used, however good it is. */
  readonly keepsNothing?: boolean;
  /** Whether a node that is drained is to stay so. */
  readonly keepsDrain?: boolean;
  /** The size of new segments of the log. */
  readonly segmentBytes?: number;
  /** Told how far the copying of what is kept is. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** There is no room for a copy of what is good: nothing was changed. */
export class NoRoomToKeepError extends RefusedError {}

/** The data directory is intact, so the node can start without a rejoin. */
export class RejoinUnneededError extends RefusedError {}

/** A directory that was set up anew. */
export interface RejoinOutcome {
  readonly identity: Identity;
  /** Where the old files are. */
  readonly asidePath: string;
  /** What of them is used; null where there was nothing to do, for it was done before. */
  readonly kept: SoundParts | null;
}

/**
 * Carries it out, or completes what was cut short.
 *
 * @throws {BadDataError} If the identity is damaged, or the directory is in use.
 * @throws {RefusedError} If there is no reason for it, the node never belonged to a cluster, or
 * there is an objection; a NoRoomToKeepError where there is no room for a copy.
 * @throws {FileError} If there is no such directory.
 */
export async function rejoinDirectory(
  runtime: Runtime,
  options: RejoinOptions,
): Promise<RejoinOutcome> {
  const { path, objection = null } = options;
  const { files } = runtime;
  // Looked at before the lock leaves its traces in somebody else's directory, and again under it.
  await readIdentity(runtime, path);
  const lock = await takeLock(files, path);
  try {
    let identity = await readIdentity(runtime, path);
    const names = await files.readDirectory(path);
    const isMarked = names.includes(REJOINING_MARK);
    const isCommitted = isMarked && !names.includes(asideName(identity.instanceId));
    if (!isMarked && isDone(identity, options)) return outcomeOf(path, identity, null);
    if (!isMarked && objection !== null) throw objection;
    if (!isMarked) await checkRoom(runtime, options);
    if (!isCommitted) identity = await replace(runtime, identity, options);
    const kept = await makeNew(runtime, identity, options);
    await removeMark(files, path, REJOINING_MARK);
    return outcomeOf(path, identity, kept);
  } finally {
    await lock.release();
  }
}

/** The folder in a data directory with what is left of an instance that was replaced. */
export function asideName(instanceId: InstanceId): string {
  return `replaced-${instanceId}`;
}

function outcomeOf(path: string, identity: Identity, kept: SoundParts | null): RejoinOutcome {
  return { identity, asidePath: `${path}/${asideName(replacedBy(identity))}`, kept };
}

/** The instance that this one takes the place of. */
function replacedBy({ instanceId, replaces }: Identity): InstanceId {
  const replaced = replaces.at(-1);
  assert(replaced !== undefined, () => `instance ${instanceId} takes nobody's place`);
  return replaced;
}

/** Whether it was done before; refuses what is not to be done. */
function isDone(identity: Identity, { path, isNeeded }: RejoinOptions): boolean {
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

/** Puts the old files aside and makes the directory that of another instance. */
async function replace(
  runtime: Runtime,
  before: Identity,
  { path, keepsDrain }: RejoinOptions,
): Promise<Identity> {
  const { files } = runtime;
  const aside = `${path}/${asideName(before.instanceId)}`;
  await files.makeDirectory(aside);
  await files.syncDirectory(path);
  await writeIdentity(runtime, aside, before);
  await setMark(files, path, REJOINING_MARK);
  for (const name of SUBDIRECTORIES) await moveFiles(files, path, { aside, name });
  const names = await files.readDirectory(path);
  if (names.includes("hard_state")) await files.rename(`${path}/hard_state`, `${aside}/hard_state`);
  await files.syncDirectory(aside);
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

/** Puts the files of one directory aside, durably there before they are gone here. */
export async function moveFiles(
  files: FileSystem,
  path: string,
  { aside, name }: { readonly aside: string; readonly name: string },
): Promise<void> {
  await files.makeDirectory(`${path}/${name}`);
  const found = await files.readDirectory(`${path}/${name}`);
  await files.makeDirectory(`${aside}/${name}`);
  await files.syncDirectory(aside);
  for (const file of found) {
    await files.rename(`${path}/${name}/${file}`, `${aside}/${name}/${file}`);
  }
  await files.syncDirectory(`${aside}/${name}`);
  await files.syncDirectory(`${path}/${name}`);
}

/** Refuses to begin where what is good could not be copied: once begun it must be completed. */
async function checkRoom(runtime: Runtime, options: RejoinOptions): Promise<void> {
  const { path, keepsNothing = false, segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  if (keepsNothing) return;
  const freeBytes = await runtime.files.freeBytes(path);
  // One more segment to write to, and one that takes its place where the copied log is cut again.
  const neededBytes = await soundBytesMax(runtime, path) + 2 * segmentBytes;
  if (freeBytes === null || freeBytes >= neededBytes) return;
  throw new NoRoomToKeepError(
    `Cannot prepare "${path}" to rejoin: there is not enough disk space to copy its intact data`,
    [
      `the copy needs up to ${neededBytes} bytes, and ${freeBytes} are free`,
      "the old files are kept, so their space is not freed",
    ],
    { fix: REJOIN_ROOM_FIX },
  );
}

/** Snapshot, log and hard state; what was begun of them is made anew. */
async function makeNew(
  runtime: Runtime,
  identity: Identity,
  options: RejoinOptions,
): Promise<SoundParts> {
  const { path, segmentBytes = SEGMENT_BYTES_DEFAULT, keepsNothing = false } = options;
  const { onProgress = () => {} } = options;
  const { files } = runtime;
  await makeSubdirectories(files, path);
  const aside = asideName(replacedBy(identity));
  const from = `${path}/${aside}`;
  const isThere = (await files.readDirectory(path)).includes(aside);
  const before = isThere ? await readIdentity(runtime, from) : null;
  const hardState = (isThere ? await soundHardState(runtime, from) : null) ??
    { currentTerm: 0, votedFor: 0 };
  const reason = keepsNothing
    ? "you chose to keep no data"
    : before === null
    ? `"${aside}" no longer exists`
    : before.deviatesSince > 0
    ? "its state diverged from the other nodes"
    : null;
  if (before === null || reason !== null) {
    await createLog(runtime, { path, segmentBytes, firstIndex: 1 });
    await makeHardState(runtime, path, hardState);
    return { snapshotIndex: 0, lastIndex: 0, damage: null, reason: reason ?? "" };
  }
  const takeOver = { from, path, segmentBytes, onProgress };
  const { parts, term } = await takeOverSoundParts(runtime, before, takeOver);
  // The vote that is known, and no term below that of the last entry.
  const isKnown = hardState.currentTerm >= term;
  await makeHardState(runtime, path, isKnown ? hardState : { currentTerm: term, votedFor: 0 });
  return parts;
}

/** Where something is damaged. */
interface DamagedPlace {
  /** The name of the segment, or the path of the file in the data directory. */
  readonly file: string;
  readonly offset: number;
}

/** What was taken over. */
export interface SoundParts {
  /** The last entry that the snapshot covers; 0 where there is none. */
  readonly snapshotIndex: Index;
  /** The last entry of all, in the snapshot or in the log; 0 where there is none. */
  readonly lastIndex: Index;
  /** What ends the log before its end, or null where nothing does. */
  readonly damage: DamagedPlace | null;
  /** Why more was not taken over, where something else than damage is the reason; else empty. */
  readonly reason: string;
}

/** From where to where. */
interface TakeOverOptions {
  /** The directory that is replaced, whose files nobody changes. */
  readonly from: string;
  /** The new one: its `log`, `spare` and `snapshots` are empty. */
  readonly path: string;
  readonly segmentBytes: number;
  /** Told after each unit. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** The last entry that is kept in the log, or before it. */
interface Position {
  readonly index: Index;
  readonly term: Term;
}

/** About how many bytes are copied, at most. */
async function soundBytesMax(runtime: Runtime, path: string): Promise<number> {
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
 * Makes snapshot and log of the new directory of what is good in the old one, which had this
 * identity; they are durable when this resolves.
 *
 * @returns What was taken over, and the term of its last entry.
 */
async function takeOverSoundParts(
  runtime: Runtime,
  identity: Identity,
  options: TakeOverOptions,
): Promise<{ readonly parts: SoundParts; readonly term: Term }> {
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

/** The hard state of the directory that is replaced, or null where no copy is good. */
async function soundHardState(runtime: Runtime, path: string): Promise<HardState | null> {
  const file = await openIfThere(runtime, `${path}/hard_state`);
  if (file === null) return null;
  try {
    return (await readHardState(file)).newest?.state ?? null;
  } finally {
    await file.close();
  }
}

/** The newest snapshot of this cluster of which every byte is good, or null. */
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

/** Copies the good entries behind `start` into the new log. */
async function copyLog(
  runtime: Runtime,
  { start, owner }: { readonly start: Position; readonly owner: LogOwner },
  { from, path, segmentBytes, onProgress = () => {} }: TakeOverOptions,
): Promise<Pick<SoundParts, "damage" | "reason"> & { readonly last: Position }> {
  const view = await LogView.open(runtime, from);
  const totalBytes = view.segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
  const log = await SegmentedLog.open(runtime, { path, segmentBytes, create: false });
  const isJoined = startsBehind(view, start.index);
  const copy = new LogCopy(log, { start, owner, isJoined });
  let doneBytes = 0;
  try {
    const fromIndex = Math.min(start.index, owner.fromIndex);
    for await (const event of walkLog(view, fromIndex, true)) {
      if (event.type === "unit") {
        onProgress(doneBytes += event.unit.bytes.length, totalBytes);
      }
      if (!await copy.take(event)) break;
    }
    const last = await copy.end();
    const { damage, reason } = copy;
    return { last, damage, reason };
  } finally {
    await log.close();
    await view.close();
  }
}

/** Whether the log was begun right behind an entry, so that it need not hold it. */
function startsBehind({ segments, bad }: LogView, index: Index): boolean {
  const first = segments[0];
  return first?.firstIndex === index + 1 && bad.every(({ firstIndex }) => firstIndex > index);
}

/** A log that takes over another one. */
class LogCopy {
  /** What ended it. */
  damage: DamagedPlace | null = null;
  reason = "";
  readonly #log: SegmentedLog;
  readonly #start: Position;
  readonly #owner: LogOwner;
  /** Whether what comes next is proven to go on from the start. */
  #isJoined: boolean;
  /** The first damage before it was: it is the reason where that never comes. */
  #damageBefore: DamagedPlace | null = null;
  #unsyncedBytes = 0;

  constructor(
    log: SegmentedLog,
    { start, owner, isJoined }: {
      readonly start: Position;
      readonly owner: LogOwner;
      readonly isJoined: boolean;
    },
  ) {
    this.#log = log;
    this.#start = start;
    this.#owner = owner;
    this.#isJoined = isJoined;
  }

  /** Takes what the walk through the old log meets; false where the copy ends. */
  async take(event: LogEvent): Promise<boolean> {
    if (event.type === "problem") {
      const { segment: file, offset } = event.problem;
      if (!this.#isJoined) this.#damageBefore ??= { file, offset };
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
    return event.type !== "unit" || await this.#takeUnit(event.unit);
  }

  /** Makes everything durable, and says where it ends. */
  async end(): Promise<Position> {
    const { lastIndex } = this.#log;
    if (!this.#isJoined) {
      this.damage ??= this.#damageBefore;
      if (this.reason === "" && this.damage === null) {
        const { index } = this.#start;
        this.reason = index === 0
          ? "the old log is unusable, because it does not begin with the first entry and no " +
            "usable snapshot covers the gap"
          : `the old log is unusable, because it does not continue from the snapshot at index ${index}`;
      }
    }
    if (lastIndex === this.#start.index) return this.#start;
    const objection = this.#owner.objection();
    if (objection !== null) {
      this.reason = objection;
      await this.#log.truncateSuffix(this.#start.index);
      return this.#start;
    }
    await syncLog(this.#log);
    const { bytes } = await this.#log.read({ firstIndex: lastIndex, lastIndex, bytesMax: 1 });
    return { index: lastIndex, term: recordHeader(bytes, 0).term };
  }

  async #takeUnit({ header, bytes }: GoodUnit): Promise<boolean> {
    const end = UNIT_HEADER_BYTES + header.recordBytes;
    const lastIndex = header.firstIndex + header.recordCount - 1;
    let from = UNIT_HEADER_BYTES;
    if (header.firstIndex <= this.#start.index) {
      from = this.#skip(bytes, end);
      if (this.reason !== "") return false;
      if (lastIndex <= this.#start.index) return true;
    }
    if (!this.#isJoined) return false;
    const firstIndex = this.#log.lastIndex + 1;
    assert(lastIndex >= firstIndex, () => `unit up to ${lastIndex} behind ${firstIndex - 1}`);
    // The walk uses its memory again for the next unit.
    const records = bytes.slice(from, end);
    assert(
      recordHeader(records, 0).index === firstIndex,
      () => `index ${recordHeader(records, 0).index} comes where ${firstIndex} is next`,
    );
    for (let offset = 0; offset < records.length; offset = recordEnd(records, offset)) {
      this.#owner.take(records, offset, recordHeader(records, offset));
    }
    this.#log.append({ firstIndex, lastIndex, bytes: records });
    this.#unsyncedBytes += records.length;
    if (this.#unsyncedBytes < UNIT_BYTES_MAX) return true;
    this.#unsyncedBytes = 0;
    await syncLog(this.#log);
    return true;
  }

  /** Passes over what the snapshot covers; returns where the records behind it start. */
  #skip(bytes: Uint8Array, end: number): number {
    const { index, term } = this.#start;
    let offset = UNIT_HEADER_BYTES;
    for (; offset < end; offset = recordEnd(bytes, offset)) {
      const record = recordHeader(bytes, offset);
      if (record.index > index) return offset;
      this.#owner.take(bytes, offset, record);
      if (record.index < index) continue;
      if (record.term === term) this.#isJoined = true;
      else this.reason = `entry ${index} in its log has term ${record.term}, expected ${term}`;
    }
    return end;
  }
}
