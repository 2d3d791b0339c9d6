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
import { assert } from "../../base/assert.ts";
import { ProtocolError } from "../../base/errors.ts";
import { MEMBERS_MAX, PROMISE_MS_MAX } from "../../base/limits.ts";
import type { RecoveryRecord } from "../../base/recovery_record.ts";
import {
  type Address,
  type ClusterId,
  type Code,
  type Configuration,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type LogTimeMs,
  type MachineKind,
  type Member,
  type NodeId,
  REVOCATION_FORMAT,
  type SnapshotId,
  SPARE_FORMAT,
  type Stamp,
  type Term,
  withMachineVersion,
  WITNESS_FORMAT,
} from "../../base/types.ts";
import {
  storageConfigurationLayout,
  storageHardStateLayout,
  storageIdentityLayout,
  storageNewcomerLayout,
  storageSnapshotHeaderLayout,
} from "../format/generated/layouts.ts";
import {
  bool,
  converted,
  type FieldEncoding,
  group,
  id,
  ids,
  integer,
  list,
  memberIds,
  omittable,
  optional,
  struct,
  structCodec,
  structField,
  text,
  uint16,
  uint32,
} from "../format/struct_codec.ts";
import { type StructView, viewFramed } from "../format/struct_view.ts";
import { buildFramed, type StructSize, type StructWriter } from "../format/struct_writer.ts";
import { BOOTSTRAP_STATE, type BootstrapState, MEMBERS } from "./bootstrap_state.ts";
import { RECOVERIES } from "./recovery_codec.ts";
import { REVOCATION_LIST } from "./revocation_codec.ts";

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
   * True after the node has become a member, by bootstrapping or by joining. Until then it does not
   * vote. The name is part of the schema, of JSON output and of the exported `DataDirectory`.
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
  /** The kind of state machine that the data belongs to. Omitted on a witness, and if unknown. */
  readonly machineKind?: MachineKind | undefined;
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
  /** True if the cluster recorded that an operator removed the node. `removed` is also set. */
  readonly isRemovedByOperator?: true;
  /** For a witness: whether the cluster has access rules. Omitted if that is unknown. */
  readonly hasRules?: boolean | undefined;
  /** After a fork has ended, the cluster must raise its revision above this one. */
  readonly forkRevision?: Index | undefined;
  /** The latest recoveries, restores and retirements, oldest first. Omitted if there are none. */
  readonly recoveries?: readonly RecoveryRecord[] | undefined;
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
  readonly usesTls?: true;
}

/** The same shape as the `HardState` of the storage layer. */
interface HardState {
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
}

const members = converted(MEMBERS, checkMembers, (values) => {
  const { length } = values;
  assert(
    length <= MEMBERS_MAX,
    () => `there are ${length} members, expected at most ${MEMBERS_MAX}`,
  );
  for (const [i, { id }] of values.entries()) {
    assert(i === 0 || id > values[i - 1]!.id, () => `member ${id} is not in ascending order`);
  }
  return values;
});

/** A Bool that is read as undefined if it is false. */
const flag = optional(bool, false) as FieldEncoding<true | undefined>;

const recovery = converted(
  group({ recoveryClusterId: omittable(id), recoveryInstanceId: omittable(id) }),
  ({ recoveryClusterId: clusterId = "", recoveryInstanceId: instanceId = "" }) => {
    if (clusterId === "" && instanceId === "") return null;
    if (clusterId !== "" && instanceId !== "") return { clusterId, instanceId };
    throw new ProtocolError(
      `The recovery record needs both a cluster id and an instance id, but has "${clusterId}" ` +
        `and "${instanceId}"`,
    );
  },
  (value) => ({ recoveryClusterId: value?.clusterId, recoveryInstanceId: value?.instanceId }),
);

const promiseMs = converted(
  group({ promiseMs: uint16, promisesNothing: bool }),
  (stored) => stored.promiseMs > 0 || stored.promisesNothing ? stored.promiseMs : null,
  (ms) => {
    assert(ms === null || ms <= PROMISE_MS_MAX, () => `${ms} ms does not fit in 16 bits`);
    return { promiseMs: ms ?? 0, promisesNothing: ms === 0 };
  },
);

const earlierCluster = converted(
  group({ earlierClusterId: omittable(id), earlierMember: omittable(text) }),
  ({ earlierClusterId: clusterId, earlierMember: member = "" }) =>
    clusterId === undefined ? null : { clusterId, member },
  (value) => ({ earlierClusterId: value?.clusterId, earlierMember: value?.member }),
);

const hasRules = converted(
  group({ knowsRules: bool, hasRules: bool }),
  (stored) => stored.knowsRules ? stored.hasRules : undefined,
  (value) => ({ knowsRules: value !== undefined, hasRules: value === true }),
);

const IDENTITY = structCodec<Identity>(storageIdentityLayout, {
  formatVersion: uint32,
  clusterId: id,
  clusterName: text,
  nodeId: integer,
  instanceId: id,
  born: bool,
  members,
  removed: bool,
  recovery,
  formerClusterIds: ids,
  deviatesSince: integer,
  replaces: ids,
  joinIndex: integer,
  promiseMs,
  renumberTo: integer,
  codes: omittable(list<CodeRun>({ firstIndex: integer, code: text })),
  isWitness: flag,
  isAgreed: flag,
  keepsDrain: flag,
  isRetired: flag,
  isRemovedByOperator: flag,
  hasRules,
  recoveries: RECOVERIES,
  automaticOriginId: omittable(id),
  machineKind: optional(uint16, 0),
  forkRevision: optional(integer, 0),
  earlierCluster,
});

const HARD_STATE = structCodec<HardState>(storageHardStateLayout, {
  currentTerm: integer,
  votedFor: integer,
});

/** The fields of a configuration, by the format that added them. */
const FIRST_FIELDS = structCodec(storageConfigurationLayout, {
  voters: members,
  votersOld: members,
  learners: members,
  promotions: memberIds,
});
const FORMAT_FIELDS = structCodec(storageConfigurationLayout, {
  format: uint32,
  machineVersion: uint16,
  firstMachineVersion: uint16,
  drained: memberIds,
});
const WITNESS_FIELD = structField(storageConfigurationLayout, "witness", integer);
const SPARE_FIELDS = structCodec(storageConfigurationLayout, {
  spares: memberIds,
  lastId: integer,
});
const REMOVAL_FIELDS = structCodec<
  Pick<Configuration, "removedAutomatically" | "removedByOperator">
>(
  storageConfigurationLayout,
  { removedAutomatically: omittable(memberIds), removedByOperator: omittable(memberIds) },
);
const REVOCATION_FIELDS = structCodec<Pick<Configuration, "revocations">>(
  storageConfigurationLayout,
  { revocations: omittable(REVOCATION_LIST) },
);
const STAMP_FIELDS = structCodec<Stamp>(storageConfigurationLayout, {
  seed: text,
  wallMs: integer,
  isAgreed: bool,
});

/** The size of a configuration whose newest fields are those of the stamp. */
const STAMPED_SIZE: StructSize = { dataWords: 5, pointers: 9 };

const SNAPSHOT_HEADER = structCodec<SnapshotHeader>(storageSnapshotHeaderLayout, {
  formatVersion: uint32,
  clusterId: id,
  snapshotId: id,
  lastIncludedIndex: integer,
  lastIncludedTerm: integer,
  logTimeMs: integer,
  configurationIndex: integer,
  configuration: struct<Configuration>(
    { size: storageConfigurationLayout, read: readConfiguration, write: writeConfiguration },
    configurationStructSize,
  ),
  isBase: flag,
  usesTls: flag,
});

export function encodeIdentity(identity: Identity): Uint8Array {
  return buildFramed(storageIdentityLayout, (root) => IDENTITY.write(root, identity));
}

export function decodeIdentity(bytes: Uint8Array): Identity {
  return IDENTITY.read(viewFramed(checkedFrame(bytes), storageIdentityLayout));
}

export function encodeStartupState(state: BootstrapState): Uint8Array {
  return buildFramed(BOOTSTRAP_STATE.size, (root) => BOOTSTRAP_STATE.write(root, state));
}

export function decodeStartupState(bytes: Uint8Array): BootstrapState {
  return BOOTSTRAP_STATE.read(viewFramed(checkedFrame(bytes), storageNewcomerLayout));
}

export function encodeHardState(state: HardState): Uint8Array {
  return buildFramed(storageHardStateLayout, (root) => HARD_STATE.write(root, state));
}

export function decodeHardState(bytes: Uint8Array): HardState {
  return HARD_STATE.read(viewFramed(checkedFrame(bytes), storageHardStateLayout));
}

export function encodeConfiguration(
  configuration: Configuration,
  stamp?: Stamp | null,
): Uint8Array {
  const isStampLast = stamp && configuration.revocations === undefined;
  return buildFramed(
    isStampLast ? STAMPED_SIZE : configurationStructSize(configuration),
    (root) => {
      writeConfiguration(root, configuration);
      if (stamp) STAMP_FIELDS.write(root, stamp);
    },
  );
}

/** Returns the stamp of a configuration entry, or null if it has none. */
export function decodeUpgradeStamp(bytes: Uint8Array): Stamp | null {
  const stamp = STAMP_FIELDS.read(viewFramed(checkedFrame(bytes), storageConfigurationLayout));
  return stamp.seed === "" ? null : stamp;
}

/** Older formats omit the newer fields. */
function configurationStructSize(
  { format, removedAutomatically, removedByOperator, revocations }: Configuration,
): StructSize {
  if (revocations !== undefined) return storageConfigurationLayout;
  if (format === FORMAT_MIN) return { dataWords: 0, pointers: 4 };
  if (format < WITNESS_FORMAT) return { dataWords: 1, pointers: 5 };
  if (format < SPARE_FORMAT) return { dataWords: 2, pointers: 5 };
  const hasRemovals = removedAutomatically !== undefined || removedByOperator !== undefined;
  return { dataWords: 3, pointers: hasRemovals ? 8 : 6 };
}

export function decodeConfiguration(bytes: Uint8Array): Configuration {
  return readConfiguration(viewFramed(checkedFrame(bytes), storageConfigurationLayout));
}

export function encodeSnapshotHeader(header: SnapshotHeader): Uint8Array {
  return buildFramed(storageSnapshotHeaderLayout, (root) => SNAPSHOT_HEADER.write(root, header));
}

export function decodeSnapshotHeader(bytes: Uint8Array): SnapshotHeader {
  return SNAPSHOT_HEADER.read(viewFramed(checkedFrame(bytes), storageSnapshotHeaderLayout));
}

function writeConfiguration(root: StructWriter, configuration: Configuration): void {
  const { learners, promotions, drained, format } = configuration;
  assert(
    promotions.length <= learners.length,
    () => `there are more promotions (${promotions.length}) than learners`,
  );
  FIRST_FIELDS.write(root, configuration);
  if (format > FORMAT_MIN) {
    const { machineVersion = 0, firstMachineVersion = 0 } = configuration;
    FORMAT_FIELDS.write(root, { format, machineVersion, firstMachineVersion, drained });
  }
  const { witness = 0 } = configuration;
  assert(
    witness === 0 || format >= WITNESS_FORMAT,
    () => `format ${format} cannot store a witness`,
  );
  if (witness !== 0) WITNESS_FIELD.write(root, witness);
  const { spares = [], lastId = 0 } = configuration;
  if (spares.length > 0 || lastId > 0) {
    assert(format >= SPARE_FORMAT, () => `format ${format} cannot store spares or a last id`);
    SPARE_FIELDS.write(root, { spares, lastId });
  }
  if (format >= SPARE_FORMAT) REMOVAL_FIELDS.write(root, configuration);
  if (configuration.revocations === undefined) return;
  assert(format >= REVOCATION_FORMAT, () => `format ${format} cannot store a revocation list`);
  REVOCATION_FIELDS.write(root, configuration);
}

function readConfiguration(root: StructView): Configuration {
  const { voters, votersOld, learners, promotions } = FIRST_FIELDS.read(root);
  const { machineVersion, firstMachineVersion, ...stored } = FORMAT_FIELDS.read(root);
  const format = stored.format || FORMAT_MIN;
  const drained = format === FORMAT_MIN ? [] : stored.drained;
  const { spares = [], lastId = 0 } = format < SPARE_FORMAT ? {} : SPARE_FIELDS.read(root);
  for (const id of [...promotions, ...drained, ...spares]) {
    if (learners.some((learner) => learner.id === id)) continue;
    throw new ProtocolError(`Cannot promote member ${id}: expected the id of a learner`);
  }
  const witness = format < WITNESS_FORMAT ? 0 : WITNESS_FIELD.read(root);
  if (witness !== 0 && ![...voters, ...votersOld, ...learners].some(({ id }) => id === witness)) {
    throw new ProtocolError(`Cannot use the witness ${witness}: expected the id of a member`);
  }
  return withMachineVersion({
    ...(firstMachineVersion > 0 && { firstMachineVersion }),
    ...(witness !== 0 && { witness }),
    ...(spares.length > 0 && { spares }),
    ...(lastId > 0 && { lastId }),
    ...(format >= SPARE_FORMAT && REMOVAL_FIELDS.read(root)),
    ...(format >= REVOCATION_FORMAT && REVOCATION_FIELDS.read(root)),
    voters,
    votersOld,
    learners,
    promotions,
    drained,
    format,
  }, machineVersion);
}

function checkMembers(values: readonly Member[]): readonly Member[] {
  if (values.length > MEMBERS_MAX) {
    throw new ProtocolError(
      `The list has ${values.length} members: expected at most ${MEMBERS_MAX}`,
    );
  }
  let previous = 0;
  for (const { id } of values) {
    if (id < 1) throw new ProtocolError(`Cannot use the member id ${id}: expected 1 or higher`);
    if (id <= previous) {
      throw new ProtocolError(
        `Member ${id} is listed after member ${previous}: expected ascending ids`,
      );
    }
    previous = id;
  }
  return values;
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
