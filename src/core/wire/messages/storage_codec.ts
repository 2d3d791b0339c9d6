/**
 * Encodes and decodes the metadata in a data directory and the payload of configuration entries, as
 * framed Cap'n Proto messages. The messages have no checksum, so the code that stores them must add
 * one.
 *
 * The decoders throw `ProtocolError` for invalid bytes. A caller that reads a file converts it to a
 * `BadDataError` with the file name and repair advice.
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
import { BOOTSTRAP_STATE, type BootstrapState } from "./bootstrap_state.ts";

/**
 * The contents of the identity file. A node writes it when it creates its data directory, and again
 * after initialization.
 */
export interface Identity {
  /** The caller must reject unknown versions. */
  readonly formatVersion: number;
  /** Empty until a joining node has received the cluster id. */
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  readonly nodeId: NodeId;
  readonly instanceId: InstanceId;
  /**
   * True after the node has completed a handshake with every member. Until then it does not vote.
   */
  readonly born: boolean;
  /**
   * The last known members, sorted by id. The configuration in the log takes precedence. During
   * bootstrap, the instance id is empty for members that the node has not contacted yet.
   */
  readonly members: readonly Member[];
  /** True after the node was notified of its removal. It then never participates again. */
  readonly removed: boolean;
  /**
   * Set while this directory is being converted into a new cluster. The node cannot start
   * meanwhile.
   */
  readonly recovery: IdentityRecovery | null;
  /** The clusters that this cluster replaced after they lost their quorum, oldest first. */
  readonly formerClusterIds: readonly ClusterId[];
  /**
   * The index at which this node's state diverged from the majority, or 0. A diverged node serves
   * no clients until its data directory is replaced.
   */
  readonly deviatesSince: Index;
  /** The previous instance ids of a rejoining node, by which the cluster may still know it. */
  readonly replaces: readonly InstanceId[];
  /**
   * The index of the configuration that last admitted the node, or 0 if it never joined. Earlier
   * configurations with the same node id describe a previous membership.
   */
  readonly joinIndex: Index;
  /**
   * The longest lease promise that a leader may still rely on. For that long the node does not
   * vote, even after a restart. Null means that it was not recorded, so any duration is possible.
   */
  readonly promiseMs: number | null;
  /**
   * Set if the node bootstrapped a cluster by mistake, in an empty directory, while it was a member
   * of another cluster. `removed` is then also set, so that older builds stop too.
   */
  readonly earlierCluster: EarlierCluster | null;
  /**
   * If not 0, the next start renumbers the log so that its last entry has this index. This keeps a
   * recovered cluster from reusing revisions of the old cluster.
   */
  readonly renumberTo: Index;
  /** Which state machine code wrote each range of the log, in log order. Omitted if unknown. */
  readonly codes?: readonly CodeRun[];
  readonly isWitness?: true;
  /**
   * True if all initial members had persisted the member list before this identity was created. The
   * node then does not wait for their handshakes.
   */
  readonly isAgreed?: true;
  /** True if the last repair was automatic, so a drained node stays drained. */
  readonly keepsDrain?: true;
  /**
   * The id in `formerClusterIds` whose backup was restored automatically. That cluster may still be
   * running, so this node does not instruct its nodes to stop.
   */
  readonly automaticOriginId?: ClusterId;
  /** True if an operator retired the whole cluster. `removed` is also set, for older builds. */
  readonly isRetired?: true;
}

/** A range of the log, which ends where the next range starts. */
export interface CodeRun {
  readonly firstIndex: Index;
  readonly code: Code;
}

export interface EarlierCluster {
  readonly clusterId: ClusterId;
  /** The address of one member of that cluster. */
  readonly member: Address;
}

/** The ids that the directory will have in the new cluster. */
export interface IdentityRecovery {
  readonly clusterId: ClusterId;
  readonly instanceId: InstanceId;
}

/** The first frame of a snapshot file. */
export interface SnapshotHeader {
  /** The caller must reject unknown versions. */
  readonly formatVersion: number;
  readonly clusterId: ClusterId;
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  readonly logTimeMs: LogTimeMs;
  readonly configurationIndex: Index;
  /** The latest configuration at or before `lastIncludedIndex`. */
  readonly configuration: Configuration;
  /** True for a witness's snapshot, which records a log position but no state. */
  readonly isBase?: true;
}

/** The same shape as the `HardState` of the storage layer. */
interface HardState {
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
}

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

export function decodeIdentity(bytes: Uint8Array): Identity {
  const root = viewFramed(checkedFrame(bytes), storageIdentityLayout);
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

export function encodeStartupState(state: BootstrapState): Uint8Array {
  return buildFramed(BOOTSTRAP_STATE.size, (root) => BOOTSTRAP_STATE.write(root, state));
}

export function decodeStartupState(bytes: Uint8Array): BootstrapState {
  return BOOTSTRAP_STATE.read(viewFramed(checkedFrame(bytes), storageNewcomerLayout));
}

export function encodeHardState(state: HardState): Uint8Array {
  return buildFramed(storageHardStateLayout, (root) => {
    root.integer(0, state.currentTerm);
    root.integer(8, state.votedFor);
  });
}

export function decodeHardState(bytes: Uint8Array): HardState {
  const root = viewFramed(checkedFrame(bytes), storageHardStateLayout);
  return { currentTerm: root.integer(0), votedFor: root.integer(8) };
}

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return buildFramed(sizeOf(configuration), (root) => writeConfiguration(root, configuration));
}

/** Older formats omit the newer fields. */
function sizeOf({ format }: Configuration): StructSize {
  if (format === FORMAT_MIN) return { dataWords: 0, pointers: 4 };
  if (format < WITNESS_FORMAT) return { dataWords: 1, pointers: 5 };
  return format < SPARE_FORMAT ? { dataWords: 2, pointers: 5 } : storageConfigurationLayout;
}

export function decodeConfiguration(bytes: Uint8Array): Configuration {
  return readConfiguration(viewFramed(checkedFrame(bytes), storageConfigurationLayout));
}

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

export function decodeSnapshotHeader(bytes: Uint8Array): SnapshotHeader {
  const root = viewFramed(checkedFrame(bytes), storageSnapshotHeaderLayout);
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

/** Returns `bytes` after checking that they are exactly one single-segment frame. */
function checkedFrame(bytes: Uint8Array): Uint8Array {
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
