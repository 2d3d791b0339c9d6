/**
 * Values that set every field of the stored structs and of the handshake, for write_fixtures.ts.
 * The encoder of the previous release ignores the fields that it does not know.
 */
import { PLAIN_RANGE } from "../../src/wire/key_value/kv_messages.ts";

const idOf = (digit: number): string => digit.toString(16).repeat(32);

function membersOf(...ids: number[]): object[] {
  return ids.map((id) => ({ id, address: `node-${id}:7238`, instanceId: idOf(id) }));
}

const NODE = { clusterId: idOf(10), clusterName: "fixture", nodeId: 1, instanceId: idOf(1) };

const RECOVERIES = ["recovered", "restored", "retired"].map((event, at) => ({
  event,
  clusterId: idOf(10 + at),
  formerClusterId: idOf(11 + at),
  nodeId: 2,
  index: 100 + at,
  timeMs: 3_000 + at,
  isAutomatic: true,
  lostFromMs: 1_000 + at,
  lostToMs: 2_000 + at,
}));

export const HARD_STATE = { currentTerm: 3, votedFor: 2 };

export const STAMP = { seed: idOf(9), wallMs: 1_800_000_000_000, isAgreed: true };

export function identityIn(format: number): object {
  return {
    ...NODE,
    formatVersion: format,
    born: true,
    members: membersOf(1, 2, 3),
    removed: true,
    recovery: { clusterId: idOf(14), instanceId: idOf(15) },
    formerClusterIds: [idOf(11), idOf(12)],
    deviatesSince: 11,
    replaces: [idOf(8), idOf(9)],
    joinIndex: 12,
    promiseMs: 900,
    earlierCluster: { clusterId: idOf(13), member: "earlier:7238" },
    renumberTo: 1_000_000_000_013,
    codes: [{ firstIndex: 1, code: "file 1111 app" }, { firstIndex: 14, code: "file 2222 app" }],
    isWitness: true,
    isAgreed: true,
    keepsDrain: true,
    automaticOriginId: idOf(12),
    isRetired: true,
    isRemovedByOperator: true,
    hasRules: true,
    forkRevision: 15,
    recoveries: RECOVERIES,
    machineKind: 2,
  };
}

export function newcomerIn(format: number): object {
  return {
    instanceId: idOf(1),
    founders: membersOf(1, 2, 3),
    isWritten: true,
    restores: true,
    knownClusterId: idOf(10),
    formatMax: format,
    firstFormat: format - 1,
  };
}

export function configurationIn(format: number): object {
  return {
    voters: membersOf(1, 2, 3),
    votersOld: membersOf(1, 2, 4),
    learners: membersOf(5, 6, 7),
    promotions: [5],
    format,
    drained: [6],
    machineVersion: 3,
    firstMachineVersion: 2,
    witness: 1,
    spares: [7],
    lastId: 11,
    removedAutomatically: [8, 9],
    removedByOperator: [10, 11],
    revocations: [{ id: idOf(11), name: "former client", source: idOf(12) }],
  };
}

export function snapshotMetaIn(format: number): object {
  return {
    clusterId: idOf(10),
    snapshotId: idOf(7),
    lastIncludedIndex: 1,
    lastIncludedTerm: 2,
    logTimeMs: 500,
    configurationIndex: 1,
    configuration: configurationIn(format),
    isBase: true,
    usesTls: true,
  };
}

const CLONE_PAIR = {
  survivorId: idOf(4),
  cloneId: idOf(5),
  survivorAddress: "survivor:7238",
  cloneAddress: "clone:7238",
  isConfirmed: true,
  isOutdated: true,
};

/** Returns a request and a response. */
export function handshakesIn(format: number): object[] {
  const log = { lastIndex: 24, lastTerm: 3, commitIndex: 23, commitTerm: 2 };
  const shared = {
    ...NODE,
    address: "node-1:7238",
    configurationIndex: 21,
    formatMax: format,
    holdsFormat: true,
    machineKind: 2,
    machineVersions: { oldest: 2, newest: 3 },
    holdsVersion: true,
    code: "file 2222 app",
    process: { id: idOf(6), uptimeMs: 22, log },
    cloneNotice: CLONE_PAIR,
    cloneAck: CLONE_PAIR,
  };
  const hello = {
    ...shared,
    protocolMin: 1,
    protocolMax: 2,
    role: "client",
    targetNodeId: 2,
    forwarding: "done",
    caller: { name: "ada", role: "operator" },
    dialedAddress: "node-2:7238",
    isAdministrative: true,
    revocationDigest: "0123456789ab",
    recoveries: RECOVERIES,
  };
  const reply = {
    ...shared,
    refusal: "notReady",
    protocol: 2,
    reason: "A reason",
    logTimeMs: 500,
    version: "1.2.3",
    etcdUrl: "http://node-1:2379",
    newcomer: newcomerIn(format),
    reasonCode: "uninitialized",
    removal: "operator",
  };
  return [{ type: "hello", hello }, { type: "helloReply", reply }];
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Returns key-value commands with the fields that a release's own test samples leave out. */
export function allCommands(): object[] {
  const keys = { key: bytesOf("a"), end: bytesOf("z") };
  const count = { ...PLAIN_RANGE, keys, countOnly: true, createRevisionMin: 3 };
  const deletion = { type: "delete", keys, returnPrevious: true };
  return [
    { type: "keepHistory", changesMax: 100, bytesMax: 10_000 },
    { type: "transaction", compares: [], then: [count], else: [deletion] },
  ];
}

/** Like `commandsIn`, for results. */
export function allResults(): object[] {
  const page = { revision: 9, more: true };
  const lease = {
    id: 4,
    ttlMs: 5_000,
    remainingMs: 4_000,
    keyCount: 1,
    etcdId: "1234567812345678",
  };
  const leases = [
    { ...page, type: "lease", lease, items: [] },
    { ...page, type: "leases", leases: [lease] },
  ];
  const entry = {
    key: bytesOf("a"),
    value: bytesOf("b"),
    revision: 8,
    createRevision: 7,
    version: 2,
    leaseId: 4,
  };
  const range = { ...page, type: "range", entries: [entry], count: 2 };
  return [...leases, { type: "transaction", revision: 9, succeeded: true, results: [range] }];
}
