/**
 * The contents of a data directory besides log records, and the payload of a configuration entry,
 * as Cap'n Proto messages in stream framing. Whoever stores one adds a checksum of its own.
 *
 * Bytes that are no such message are a ProtocolError here; a caller that reads a file turns it into
 * a BadDataError with the file's name and the way out.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { MEMBERS_MAX, PROMISE_MS_MAX } from "../../../base/limits.ts";
import {
  type Address,
  type ClusterId,
  type Code,
  type Configuration,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type LogTimeMs,
  type Member,
  type NodeId,
  type SnapshotId,
  SPARE_FORMAT,
  type Term,
  withMachineVersion,
  WITNESS_FORMAT,
} from "../../../base/types.ts";
import {
  storageCodeRunLayout,
  storageConfigurationLayout,
  storageHardStateLayout,
  storageIdentityLayout,
  storageMemberIdLayout,
  storageMemberLayout,
  storageNewcomerLayout,
  storageSnapshotHeaderLayout,
} from "../format/generated/layouts.ts";
import { bytesToId, bytesToIds, idsToBytes, idToBytes } from "../format/id_bytes.ts";
import { integers } from "../format/struct_codec.ts";
import { type StructView, viewFramed } from "../format/struct_view.ts";
import { buildFramed, type StructSize, type StructWriter } from "../format/struct_writer.ts";
import { NEWCOMER, type Newcomer } from "./newcomer.ts";

/** Who a node is: written when its data directory is made, and again when it is born. */
export interface Identity {
  /** The version of the data directory's format, from 1 on; the caller refuses an unknown one. */
  readonly formatVersion: number;
  /** Empty while a joining node has not learned it. */
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly nodeId: NodeId;
  readonly instanceId: InstanceId;
  /** True once the node has exchanged hellos with every member; before, it does not vote. */
  readonly born: boolean;
  /**
   * The members as the node last knew them, by ascending id; while the cluster forms, the instance
   * id of one that was not met yet is empty. The log has the last word.
   */
  readonly members: readonly Member[];
  /** True once the node was told that it was removed: it never takes part again. */
  readonly removed: boolean;
  /** While the directory is made the start of a new cluster, else null; no node starts then. */
  readonly recovery: IdentityRecovery | null;
  /** The clusters that this one took the place of when their quorum was lost, the latest last. */
  readonly formerClusterIds: readonly ClusterId[];
  /**
   * The entry at which the state of this node was found to differ from that of a majority, 0 where
   * it was not: it serves nobody until its directory was set up anew.
   */
  readonly deviatesSince: Index;
  /**
   * Not empty while the node asks to rejoin on this directory: the directories before it that its
   * cluster may know the node by.
   */
  readonly replaces: readonly InstanceId[];
  /**
   * The configuration that took the node in, when it last asked to join; 0 where it never did. What
   * earlier ones say of its id is of an earlier membership.
   */
  readonly joinIndex: Index;
  /**
   * The longest promise of this node that a leader may count on, also after its next start, in
   * milliseconds; 0 where there is none. Null where nobody noted it: any promise may be.
   */
  readonly promiseMs: number | null;
  /**
   * Not null where the node founded its cluster by mistake, in an empty directory, while it was a
   * member of another one. It is `removed` as well, which older builds understand.
   */
  readonly earlierCluster: EarlierCluster | null;
  /**
   * The index that the last entry gets at the next start, for this is a new cluster that must not
   * give out revisions of the old one again; 0 where the entries keep their numbers.
   */
  readonly renumberTo: Index;
  /** The code that has written the log, ascending; left out where none is known. */
  readonly codes?: readonly CodeRun[];
  /** The node has no state machine; left out for a server. */
  readonly isWitness?: true;
  /**
   * Each of the members had written down the list of them before this directory was made; left out
   * where they have to meet first.
   */
  readonly isAgreed?: true;
  /** Its last repair was no person's, and ends no drain; left out otherwise. */
  readonly keepsDrain?: true;
  /**
   * The one of `formerClusterIds` whose backup was restored automatically. That cluster may be
   * be alive, so its nodes are not told to stop.
   */
  readonly automaticOriginId?: ClusterId;
  /** An operator has retired the whole cluster. Set with `removed`, which older builds know. */
  readonly isRetired?: true;
}

/** A stretch of the log that one code has written: it ends where the next one begins. */
export interface CodeRun {
  readonly firstIndex: Index;
  readonly code: Code;
}

/** The cluster that a node was a member of when it founded another one in an empty directory. */
export interface EarlierCluster {
  readonly clusterId: ClusterId;
  /** Where one of its members is reached. */
  readonly member: Address;
}

/** What a directory becomes that is being made the start of a new cluster. */
export interface IdentityRecovery {
  readonly clusterId: ClusterId;
  readonly instanceId: InstanceId;
}

/** What a snapshot covers: the first frame of a snapshot file. */
export interface SnapshotHeader {
  /** The version of the snapshot's format, from 1 on; the caller refuses an unknown one. */
  readonly formatVersion: number;
  readonly clusterId: ClusterId;
  readonly snapshotId: SnapshotId;
  /** The last entry that it covers. */
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** The log time of that entry. */
  readonly logTimeMs: LogTimeMs;
  /** The index of the entry that carried `configuration`. */
  readonly configurationIndex: Index;
  /** The latest configuration at or before `lastIncludedIndex`. */
  readonly configuration: Configuration;
  /** It is the base of a witness's log, and has no state; left out for a snapshot. */
  readonly isBase?: true;
}

/** What {@linkcode encodeHardState} takes: the `HardState` of the log. */
interface HardState {
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
}

/** Encodes an identity. */
export function encodeIdentity(identity: Identity): Uint8Array {
  const { recovery, promiseMs, earlierCluster, codes, automaticOriginId } = identity;
  assert(promiseMs === null || promiseMs <= PROMISE_MS_MAX, () => `${promiseMs} ms: 16 bits`);
  return buildFramed(storageIdentityLayout, (root) => {
    root.uint32(0, identity.formatVersion);
    root.data(0, idToBytes(identity.clusterId));
    root.text(1, identity.clusterName);
    root.integer(8, identity.nodeId);
    root.data(2, idToBytes(identity.instanceId));
    root.bool(32, identity.born);
    writeMembers(root, 3, identity.members);
    root.bool(33, identity.removed);
    if (recovery !== null) {
      root.data(4, idToBytes(recovery.clusterId));
      root.data(5, idToBytes(recovery.instanceId));
    }
    root.data(6, idsToBytes(identity.formerClusterIds));
    root.integer(16, identity.deviatesSince);
    root.data(7, idsToBytes(identity.replaces));
    root.integer(24, identity.joinIndex);
    root.bool(34, promiseMs === 0);
    root.bool(35, identity.isWitness === true);
    root.bool(36, identity.isAgreed === true);
    root.bool(37, identity.keepsDrain === true);
    root.bool(38, identity.isRetired === true);
    root.uint16(6, promiseMs ?? 0);
    root.integer(32, identity.renumberTo);
    if (codes !== undefined) {
      root.structs(10, { size: storageCodeRunLayout, values: codes }, (element, run) => {
        element.integer(0, run.firstIndex);
        element.text(0, run.code);
      });
    }
    if (automaticOriginId !== undefined) root.data(11, idToBytes(automaticOriginId));
    if (earlierCluster === null) return;
    root.data(8, idToBytes(earlierCluster.clusterId));
    root.text(9, earlierCluster.member);
  });
}

/**
 * Decodes an identity.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeIdentity(bytes: Uint8Array): Identity {
  const root = viewFramed(wholeFrame(bytes), storageIdentityLayout);
  const codes = root.structs(10).map((run) => ({ firstIndex: run.integer(0), code: run.text(0) }));
  const automaticOriginId = bytesToId(root.data(11));
  return {
    formatVersion: root.uint32(0),
    clusterId: bytesToId(root.data(0)),
    clusterName: root.text(1),
    nodeId: root.integer(8),
    instanceId: bytesToId(root.data(2)),
    born: root.bool(32),
    members: readMembers(root.structs(3)),
    removed: root.bool(33),
    recovery: readRecovery(root),
    formerClusterIds: bytesToIds(root.data(6)),
    deviatesSince: root.integer(16),
    replaces: bytesToIds(root.data(7)),
    joinIndex: root.integer(24),
    promiseMs: readPromise(root),
    earlierCluster: readEarlierCluster(root),
    renumberTo: root.integer(32),
    ...(codes.length > 0 && { codes }),
    ...(root.bool(35) && { isWitness: true }),
    ...(root.bool(36) && { isAgreed: true }),
    ...(root.bool(37) && { keepsDrain: true }),
    ...(root.bool(38) && { isRetired: true }),
    ...(automaticOriginId !== "" && { automaticOriginId }),
  };
}

function readPromise(root: StructView): number | null {
  const promiseMs = root.uint16(6);
  if (promiseMs > 0) return promiseMs;
  const promisesNothing = root.bool(34);
  return promisesNothing ? 0 : null;
}

function readEarlierCluster(root: StructView): EarlierCluster | null {
  const clusterId = bytesToId(root.data(8));
  return clusterId === "" ? null : { clusterId, member: root.text(9) };
}

function readRecovery(root: StructView): IdentityRecovery | null {
  const clusterId = bytesToId(root.data(4));
  const instanceId = bytesToId(root.data(5));
  if (clusterId === "" && instanceId === "") return null;
  if (clusterId !== "" && instanceId !== "") return { clusterId, instanceId };
  throw new ProtocolError(
    `The recovery record needs both a cluster id and an instance id, but has "${clusterId}" and ` +
      `"${instanceId}"`,
  );
}

/** Encodes a newcomer. */
export function encodeNewcomer(newcomer: Newcomer): Uint8Array {
  return buildFramed(NEWCOMER.size, (root) => NEWCOMER.write(root, newcomer));
}

/**
 * Decodes a newcomer.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeNewcomer(bytes: Uint8Array): Newcomer {
  return NEWCOMER.read(viewFramed(wholeFrame(bytes), storageNewcomerLayout));
}

/** Encodes a hard state. */
export function encodeHardState(state: HardState): Uint8Array {
  return buildFramed(storageHardStateLayout, (root) => {
    root.integer(0, state.currentTerm);
    root.integer(8, state.votedFor);
  });
}

/**
 * Decodes a hard state.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeHardState(bytes: Uint8Array): HardState {
  const root = viewFramed(wholeFrame(bytes), storageHardStateLayout);
  return { currentTerm: root.integer(0), votedFor: root.integer(8) };
}

/** Encodes a configuration: the payload of a configuration entry. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return buildFramed(sizeOf(configuration), (root) => writeConfiguration(root, configuration));
}

/** The size of a configuration: that of an earlier format is without the fields that came later. */
function sizeOf({ format }: Configuration): StructSize {
  if (format === FORMAT_MIN) return { dataWords: 0, pointers: 4 };
  if (format < WITNESS_FORMAT) return { dataWords: 1, pointers: 5 };
  return format < SPARE_FORMAT ? { dataWords: 2, pointers: 5 } : storageConfigurationLayout;
}

/**
 * Decodes a configuration.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  return readConfiguration(viewFramed(wholeFrame(bytes), storageConfigurationLayout));
}

/** Encodes the header of a snapshot. */
export function encodeSnapshotHeader(header: SnapshotHeader): Uint8Array {
  return buildFramed(storageSnapshotHeaderLayout, (root) => {
    root.uint32(0, header.formatVersion);
    root.bool(32, header.isBase === true);
    root.data(0, idToBytes(header.clusterId));
    root.data(1, idToBytes(header.snapshotId));
    root.integer(8, header.lastIncludedIndex);
    root.integer(16, header.lastIncludedTerm);
    root.integer(24, header.logTimeMs);
    root.integer(32, header.configurationIndex);
    const { configuration } = header;
    writeConfiguration(root.struct(2, sizeOf(configuration)), configuration);
  });
}

/**
 * Decodes the header of a snapshot.
 *
 * @throws {ProtocolError} If the bytes are none.
 */
export function decodeSnapshotHeader(bytes: Uint8Array): SnapshotHeader {
  const root = viewFramed(wholeFrame(bytes), storageSnapshotHeaderLayout);
  return {
    formatVersion: root.uint32(0),
    clusterId: bytesToId(root.data(0)),
    snapshotId: bytesToId(root.data(1)),
    lastIncludedIndex: root.integer(8),
    lastIncludedTerm: root.integer(16),
    logTimeMs: root.integer(24),
    configurationIndex: root.integer(32),
    configuration: readConfiguration(root.struct(2)),
    ...(root.bool(32) && { isBase: true }),
  };
}

function writeConfiguration(struct: StructWriter, configuration: Configuration): void {
  const { voters, votersOld, learners, promotions, drained, format } = configuration;
  writeMembers(struct, 0, voters);
  writeMembers(struct, 1, votersOld);
  writeMembers(struct, 2, learners);
  assert(
    promotions.length <= learners.length,
    () => `${promotions.length} promotions are of learners`,
  );
  integers(3, storageMemberIdLayout).write(struct, promotions);
  if (format > FORMAT_MIN) {
    struct.uint32(0, format);
    struct.uint16(4, configuration.machineVersion ?? 0);
    struct.uint16(6, configuration.firstMachineVersion ?? 0);
    integers(4, storageMemberIdLayout).write(struct, drained);
  }
  const { witness = 0 } = configuration;
  assert(witness === 0 || format >= WITNESS_FORMAT, () => `format ${format} has no witness`);
  if (witness !== 0) struct.integer(8, witness);
  const { spares = [], lastId = 0 } = configuration;
  if (spares.length === 0 && lastId === 0) return;
  assert(format >= SPARE_FORMAT, () => `format ${format} has no spares and no last id`);
  integers(5, storageMemberIdLayout).write(struct, spares);
  struct.integer(16, lastId);
}

function readConfiguration(root: StructView): Configuration {
  const learners = readMembers(root.structs(2));
  const idsAt = (slot: number) => integers(slot, storageMemberIdLayout).read(root);
  const promotions = idsAt(3);
  const format = root.uint32(0) || FORMAT_MIN;
  const drained = format === FORMAT_MIN ? [] : idsAt(4);
  const spares = format < SPARE_FORMAT ? [] : idsAt(5);
  const lastId = format < SPARE_FORMAT ? 0 : root.integer(16);
  for (const id of [...promotions, ...drained, ...spares]) {
    if (learners.some((learner) => learner.id === id)) continue;
    throw new ProtocolError(`Cannot promote member ${id}: expected the id of a learner`);
  }
  const firstMachineVersion = root.uint16(6);
  const voters = readMembers(root.structs(0));
  const votersOld = readMembers(root.structs(1));
  const witness = format < WITNESS_FORMAT ? 0 : root.integer(8);
  if (witness !== 0 && ![...voters, ...votersOld, ...learners].some(({ id }) => id === witness)) {
    throw new ProtocolError(`Cannot use the witness ${witness}: expected the id of a member`);
  }
  return withMachineVersion({
    ...(firstMachineVersion > 0 && { firstMachineVersion }),
    ...(witness !== 0 && { witness }),
    ...(spares.length > 0 && { spares }),
    ...(lastId > 0 && { lastId }),
    voters,
    votersOld,
    learners,
    promotions,
    drained,
    format,
  }, root.uint16(4));
}

function writeMembers(struct: StructWriter, slot: number, members: readonly Member[]): void {
  const { length } = members;
  assert(length <= MEMBERS_MAX, () => `${length} members are at most ${MEMBERS_MAX}`);
  for (const [i, { id }] of members.entries()) {
    assert(i === 0 || id > members[i - 1]!.id, () => `member ${id} is in ascending order`);
  }
  struct.structs(slot, { size: storageMemberLayout, values: members }, (element, member) => {
    element.integer(0, member.id);
    element.text(0, member.address);
    element.data(1, idToBytes(member.instanceId));
  });
}

function readMembers(list: readonly StructView[]): Member[] {
  if (list.length > MEMBERS_MAX) {
    throw new ProtocolError(`Cannot use ${list.length} members: expected at most ${MEMBERS_MAX}`);
  }
  const members = list.map(readMember);
  for (let i = 1; i < members.length; i += 1) {
    if (members[i]!.id <= members[i - 1]!.id) {
      throw new ProtocolError(
        `Cannot use member ${members[i]!.id} after ${members[i - 1]!.id}: expected ascending ids`,
      );
    }
  }
  return members;
}

function readMember(struct: StructView): Member {
  const id = struct.integer(0);
  if (id < 1) throw new ProtocolError(`Cannot use the member id ${id}: expected 1 or higher`);
  return { id, address: struct.text(0), instanceId: bytesToId(struct.data(1)) };
}

/** Checks that `bytes` are one frame with one segment and nothing else. */
function wholeFrame(bytes: Uint8Array): Uint8Array {
  const words = bytes.length / 8 - 1;
  const header = [words & 0xff, (words >>> 8) & 0xff, (words >>> 16) & 0xff, words >>> 24];
  const table = [0, 0, 0, 0, ...header];
  if (words < 1 || !table.every((byte, i) => bytes[i] === byte)) {
    throw new ProtocolError(
      `Cannot read a stored message of ${bytes.length} bytes: its segment table declares ` +
        "another size",
    );
  }
  return bytes;
}
