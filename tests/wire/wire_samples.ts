/**
 * One sample of every message, for the wire format tests.
 *
 * @module
 */
import type { AppendEntriesRequest } from "../../src/core/consensus/messages.ts";
import { RECORD_HEADER_BYTES, recordBytes, sealRecord } from "../../src/core/storage/log/record.ts";
import type { Bytes, Configuration } from "../../src/base/types.ts";
import { ByteBuilder } from "../../src/wire/format/byte_builder.ts";
import { writeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { ClientMessage } from "../../src/wire/messages/client_messages.ts";
import type { Handshake, Hello, HelloReply } from "../../src/wire/messages/hello.ts";
import type { BootstrapState } from "../../src/wire/messages/bootstrap_state.ts";
import type {
  KvAccessRule,
  KvCommand,
  KvEntry,
  KvItem,
  KvQuery,
  KvRange,
  KvResult,
  KvTransaction,
  KvWatch,
} from "../../src/wire/key_value/kv_messages.ts";
import type { PeerPayload } from "../../src/core/transport/peer_codec.ts";
import type { Identity } from "../../src/wire/messages/storage_codec.ts";
import { putUint32 } from "../../src/base/bytes.ts";

const encoder = new TextEncoder();

export function bytesOf(text: string): Bytes {
  return encoder.encode(text);
}

/** The bytes 0, 1, 2, … */
export function countingBytes(count: number): Bytes {
  return Uint8Array.from({ length: count }, (_, i) => i & 0xff);
}

/** Records with consecutive indexes and the given payloads. */
export function records(firstIndex: number, payloads: readonly Uint8Array[]): Uint8Array {
  const size = payloads.reduce((sum, payload) => sum + recordBytes(payload.length), 0);
  const bytes = new Uint8Array(size);
  let offset = 0;
  for (const [i, payload] of payloads.entries()) {
    bytes.set(payload, offset + RECORD_HEADER_BYTES);
    offset = sealRecord(bytes, offset, {
      index: firstIndex + i,
      term: 7,
      timestampMs: 1_700_000_000_000 + i,
      kind: 2,
      payloadBytes: payload.length,
    });
  }
  return bytes;
}

/** An AppendEntriesRequest for `count` entries after index 41, or a heartbeat. */
export function appendEntries(count: number): AppendEntriesRequest {
  const entries = count === 0 ? null : {
    firstIndex: 42,
    lastIndex: 41 + count,
    termRuns: [{ term: 7, firstIndex: 42 }],
    configurations: [],
    source: null,
  };
  return {
    type: "appendEntriesRequest",
    term: 7,
    prevLogIndex: 41,
    prevLogTerm: 6,
    leaderCommit: 40,
    readSequence: 9,
    session: 8,
    provenToken: 0x89abcdef,
    isNotice: count === 0,
    entries,
  };
}

const clusterId = "000102030405060708090a0b0c0d0e0f";
const instanceId = "f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff";

export const hello: Hello = {
  protocolMin: 1,
  protocolMax: 3,
  role: "peer",
  clusterId,
  clusterName: "prod",
  nodeId: 1,
  instanceId,
  address: "10.0.0.1:7238",
  targetNodeId: 2,
  forwarding: "wanted",
  configurationIndex: 4,
  formatMax: 2,
  holdsFormat: false,
};

export const helloReply: HelloReply = {
  refusal: "wrongCluster",
  reason: "This is cluster “prod”",
  protocol: 1,
  clusterId,
  clusterName: "prod",
  nodeId: 2,
  instanceId,
  address: "[::1]:7238",
  logTimeMs: 12_345,
  version: "0.1.0",
  configurationIndex: 4,
  formatMax: 2,
  holdsFormat: false,
};

/** An uninitialized node that has persisted its list of initial members. */
export const newcomer: BootstrapState = {
  instanceId,
  founders: [
    { id: 1, address: "10.0.0.1:7238", instanceId },
    { id: 2, address: "10.0.0.2:7238", instanceId: clusterId },
  ],
  isWritten: true,
  restores: false,
  knownClusterId: clusterId,
};

export const newcomerReply: HelloReply = { ...helloReply, refusal: "notReady", newcomer };

/** Every peer message except AppendEntries with entries. */
export const peerMessages: readonly (PeerPayload | Handshake)[] = [
  { type: "hello", hello },
  { type: "helloReply", reply: helloReply },
  {
    type: "requestVoteRequest",
    term: 8,
    lastLogIndex: 42,
    lastLogTerm: 7,
    preVote: true,
    leadershipTransfer: false,
  },
  { type: "requestVoteResponse", term: 8, voteGranted: true, preVote: true },
  {
    type: "stateHash",
    term: 8,
    index: 2 ** 40,
    tables: 0xfedcba98,
    tablesVersion: 1,
    machine: 7,
    machineVersion: 2,
    deviatesSince: 33,
  },
  appendEntries(0),
  {
    type: "appendEntriesResponse",
    accepted: true,
    term: 7,
    matchIndex: 44,
    readSequence: 9,
    session: 8,
    promiseMs: 900,
    storageFull: false,
    ageToken: 0xfedcba97,
  },
  {
    type: "appendEntriesResponse",
    accepted: false,
    term: 7,
    prevLogIndex: 41,
    hintIndex: 30,
    hintTerm: 5,
    readSequence: 9,
    session: 8,
    promiseMs: 900,
    storageFull: true,
  },
  { type: "readIndexRequest", term: 7, readId: 3 },
  { type: "readIndexResponse", term: 7, readId: 3, readIndex: 44 },
  { type: "readIndexResponse", term: 7, readId: 4, readIndex: null },
  { type: "timeoutNow", term: 7 },
  {
    type: "installSnapshotRequest",
    term: 7,
    snapshotId: clusterId,
    lastIncludedIndex: 30,
    lastIncludedTerm: 5,
    totalBytes: 1000,
    offset: 100,
    dataChecksum: 0xdeadbeef,
    session: 8,
    data: countingBytes(20),
  },
  {
    type: "installSnapshotResponse",
    term: 7,
    snapshotId: clusterId,
    lastIncludedIndex: 30,
    storedBytes: 120,
    session: 8,
    status: "receiving",
  },
];

/** Every message between clients and nodes. */
export const clientMessages: readonly ClientMessage[] = [
  { type: "hello", hello: { ...hello, role: "client", nodeId: 0, instanceId: "", address: "" } },
  { type: "helloReply", reply: { ...helloReply, refusal: "none", reason: "", clusterId: "" } },
  { type: "propose", correlationId: 1, commandId: countingBytes(16), command: bytesOf("command") },
  {
    type: "query",
    correlationId: 2,
    consistency: "stale",
    maxAgeMs: 500,
    query: bytesOf("query"),
  },
  { type: "status", correlationId: 3 },
  {
    type: "proposeAnswer",
    correlationId: 1,
    index: 42,
    term: 7,
    duplicate: true,
    result: bytesOf("result"),
  },
  { type: "queryAnswer", correlationId: 2, servedBy: 3, index: 42, ageMs: 17, result: bytesOf("") },
  {
    type: "statusAnswer",
    correlationId: 3,
    nodeId: 1,
    role: "leader",
    term: 7,
    leaderId: 1,
    leaderAddress: "10.0.0.1:7238",
    clusterId,
    clusterName: "prod",
    commitIndex: 40,
    appliedIndex: 39,
    firstIndex: 1,
    lastIndex: 42,
    logTimeMs: 12_345,
    leaderContactAgeMs: 3,
    configurationIndex: 1,
    members: [
      {
        id: 1,
        address: "10.0.0.1:7238",
        voter: true,
        reachable: true,
        matchIndex: 42,
        version: "0.1.0",
      },
      {
        id: 2,
        address: "10.0.0.2:7238",
        voter: false,
        reachable: false,
        matchIndex: 0,
        version: "",
      },
    ],
    version: "0.1.0",
    uptimeMs: 60_000,
    wallTimeMs: 1_700_000_000_123,
    notes: ["Waiting for node 2", "Größe"],
    snapshotIndex: 30,
    joint: true,
    promotions: [2],
    transferTarget: 2,
    alarms: [{ nodeId: 3, index: 70, message: "The state of node 3 differs" }],
    format: 2,
    formatWaits: [{ id: 2, reason: "it runs an older raft" }],
    drained: [3],
    activity: {
      votedFor: 1,
      electionTimer: { leftMs: 900, durationMs: 1300 },
      termRuns: [{ term: 5, firstIndex: 31 }, { term: 7, firstIndex: 41 }],
      messages: [
        { number: 5, kind: "vote", to: 2, entries: 0, firstIndex: 0, agrees: false, ageMs: 99.5 },
        { number: 9, kind: "entries", to: 3, entries: 2, firstIndex: 41, agrees: null, ageMs: 7 },
      ],
      messageCount: 6,
      commitMs: [0.75, 12],
      usage: {
        dataBytes: 2 ** 26,
        freeBytes: 2 ** 40,
        timedCommits: 12,
        timedCommitsMs: 30.5,
        store: { usedBytes: 4096, quotaBytes: 2 ** 31, keys: 7 },
      },
    },
  },
  {
    type: "errorAnswer",
    correlationId: 4,
    code: "notLeader",
    applied: "no",
    message: "Ask the leader",
    leaderId: 2,
    leaderAddress: "10.0.0.2:7238",
    logTimeMs: 12_345,
    why: [],
    fix: [],
  },
  {
    type: "errorAnswer",
    correlationId: 5,
    code: "refused",
    applied: "no",
    message: "Cannot remove member 3",
    leaderId: 0,
    leaderAddress: "",
    logTimeMs: 12_345,
    why: ["1 of 2 voters would be up", "node 2 does not answer"],
    fix: ["start node 2"],
    lacks: "room",
  },
  {
    type: "changeMembership",
    correlationId: 4,
    changes: [
      { action: "add", id: 4, address: "10.0.0.4:7238", instanceId: "" },
      { action: "remove", id: 2, address: "", instanceId: "" },
    ],
    force: true,
    joinIndex: 77,
  },
  { type: "transferLeadership", correlationId: 5, target: 3 },
  { type: "triggerSnapshot", correlationId: 6 },
  { type: "membershipAnswer", correlationId: 4, configurationIndex: 51 },
  { type: "transferAnswer", correlationId: 5, leaderId: 3, term: 8 },
  { type: "snapshotAnswer", correlationId: 6, index: 50 },
  { type: "openSnapshot", correlationId: 7, consistency: "stale" },
  { type: "readSnapshot", correlationId: 8, offset: 131_072 },
  { type: "openRecording", correlationId: 9, version: 2 },
  {
    type: "recordingOpened",
    correlationId: 9,
    nodeId: 2,
    snapshotBytes: 4_000,
    firstIndex: 51,
    lastIndex: 70,
    logTimeMs: 9_000,
  },
  { type: "readEntries", correlationId: 10, index: 51 },
  { type: "entriesData", correlationId: 10, data: new Uint8Array([1, 2, 3]) },
  { type: "retire", correlationId: 12, clusterId: "c".repeat(32) },
  { type: "retireAnswer", correlationId: 12, backupFailure: "not mounted" },
  { type: "call", correlationId: 13, request: new Uint8Array([1, 2, 3]) },
  { type: "readBlackBox", correlationId: 11, fromStretch: 7 },
  { type: "blackBoxData", correlationId: 11, nextStretch: 9, bytes: new Uint8Array([1, 2, 3]) },
  {
    type: "snapshotOpened",
    correlationId: 7,
    nodeId: 2,
    snapshotId: instanceId,
    clusterId,
    index: 50,
    term: 8,
    totalBytes: 300_000,
  },
  { type: "snapshotData", correlationId: 8, offset: 131_072, data: bytesOf("state") },
  { type: "watch", correlationId: 9, consistency: "lease", maxAgeMs: 0, watch: bytesOf("watch") },
  { type: "cancelWatch", correlationId: 9 },
  {
    type: "watchAnswer",
    correlationId: 9,
    servedBy: 3,
    others: [10, 2 ** 40],
    result: bytesOf("changes"),
  },
  { type: "events", correlationId: 11, after: 2 ** 41, waitMs: 10_000 },
  {
    type: "eventsAnswer",
    correlationId: 11,
    nodeId: 3,
    events: [
      { number: 2 ** 41 + 1, ageMs: 7, name: "leader", message: "Leads", details: '{"term":3}' },
      { number: 2 ** 41 + 2, ageMs: 0, name: "stopping", message: "Stops", details: "{}" },
    ],
  },
  { type: "activity", correlationId: 12 },
];

/** Requests and responses that involve spares. */
export const spareMessages: readonly ClientMessage[] = [
  { type: "helloReply", reply: newcomerReply },
  {
    type: "changeMembership",
    correlationId: 1,
    changes: [
      { action: "addSpare", id: 0, address: "10.0.0.5:7238", instanceId },
      { action: "suspend", id: 2, address: "", instanceId },
    ],
    force: false,
  },
  { type: "membershipAnswer", correlationId: 1, configurationIndex: 9, givenId: 2 ** 40 },
  { ...clientMessages.find((message) => message.type === "statusAnswer")!, spares: [5, 2 ** 40] },
];

const key = bytesOf("key");
const value = bytesOf("value");
const item: KvItem = { key: bytesOf(""), value, revision: 9, createRevision: 5, version: 2 };

const keys = { key, end: bytesOf("") };
const range: KvRange = {
  type: "range",
  keys: { key, end: Uint8Array.of(0) },
  revision: 8,
  limit: 3,
  withValues: true,
  countOnly: false,
  withCount: true,
  order: { by: "createRevision", descending: true },
  revisionMin: 1,
  revisionMax: 9,
  createRevisionMin: 0,
  createRevisionMax: Number.MAX_SAFE_INTEGER,
};
const put = { type: "put", key, value, returnPrevious: false, keepValue: false, keepLease: false };

/** Reads and writes, and nests two transactions: an empty one and one with both branches. */
const transaction: KvTransaction = {
  type: "transaction",
  compares: [
    { keys, target: "createRevision", relation: "=", operand: 0 },
    { keys: range.keys, target: "value", relation: "!=", operand: value },
  ],
  then: [
    { type: "transaction", compares: [], then: [], else: [] },
    { ...put, type: "put", lifetime: { type: "ttl", ttlMs: 5 } },
    {
      type: "transaction",
      compares: [{ keys, target: "lease", relation: "<", operand: 7 }],
      then: [{ ...put, type: "put", keepValue: true, lifetime: { type: "lease", leaseId: 7 } }],
      else: [{ ...put, type: "put", keepLease: true, returnPrevious: true }, range],
    },
    { type: "delete", keys, returnPrevious: true },
  ],
  else: [range],
};

const accessRules: readonly KvAccessRule[] = [
  { name: "*", may: "read", prefix: bytesOf("") },
  { name: "Zoë", may: "write", prefix: key },
];

/** Every command of the key-value state machine, with every condition. */
export const kvCommands: readonly KvCommand[] = [
  { type: "put", key, value, condition: { type: "none" }, returnPrevious: false },
  { type: "put", key, value, condition: { type: "none" }, returnPrevious: true },
  { type: "put", key, value, condition: { type: "revision", revision: 9 }, returnPrevious: false },
  { type: "put", key, value, condition: { type: "value", value }, returnPrevious: true },
  { type: "put", key, value, condition: { type: "absent" }, returnPrevious: false },
  { type: "put", key, value: bytesOf(""), condition: { type: "present" }, returnPrevious: false },
  { type: "delete", key, condition: { type: "none" } },
  { type: "delete", key, condition: { type: "absent" } },
  { type: "delete", key, condition: { type: "present" } },
  { type: "deletePrefix", prefix: bytesOf("k"), dryRun: true },
  { type: "increment", key, amount: -Number.MAX_SAFE_INTEGER },
  { type: "increment", key, amount: 1 },
  {
    type: "put",
    key,
    value,
    condition: { type: "absent" },
    returnPrevious: true,
    lifetime: { type: "ttl", ttlMs: 60_000 },
  },
  {
    type: "put",
    key,
    value,
    condition: { type: "none" },
    returnPrevious: false,
    lifetime: { type: "lease", leaseId: Number.MAX_SAFE_INTEGER },
  },
  { type: "leaseGrant", ttlMs: 1 },
  { type: "leaseGrantAs", ttlMs: 1, etcdId: -(2n ** 63n) },
  { type: "leaseGrantAs", ttlMs: 1, etcdId: 2n ** 63n - 1n, remainingSeconds: 9 },
  { type: "leaseKeepAlive", leaseId: 7 },
  { type: "leaseRevoke", leaseId: 8 },
  transaction,
  { type: "transaction", compares: [], then: [], else: [] },
  { type: "compact", revision: 9 },
  { type: "keepHistory", changesMax: 0, bytesMax: 2 ** 40 },
  { type: "setAccess", rules: accessRules, revision: 9 },
  { type: "setAccess", rules: [], revision: 0 },
  { type: "setQuota", quotaBytes: 2 ** 40 },
  { type: "raiseRevision", above: 2 ** 40, despiteKeys: true },
  { type: "raiseRevision", above: 0, despiteKeys: false },
  { type: "discardHistory" },
];

/** Every query of the key-value state machine. */
export const kvQueries: readonly KvQuery[] = [
  { type: "get", key },
  { type: "list", prefix: bytesOf("k"), after: bytesOf("kex"), limit: 10, withValues: true },
  { type: "lease", leaseId: 7, after: key, limit: 3 },
  { type: "leases", afterId: 9, limit: 0 },
  range,
  { ...transaction, then: [range, range], else: [] },
  { type: "history" },
  { type: "access" },
  { type: "quota" },
  { type: "lockKeys", keys },
];

export const kvWatches: readonly KvWatch[] = [
  { keys, from: 0, withPrevious: false, withoutPuts: false, withoutDeletes: false },
  { keys: range.keys, from: 9, withPrevious: true, withoutPuts: true, withoutDeletes: true },
];

const entry: KvEntry = { ...item, key, leaseId: 7 };
const gone = { value: bytesOf(""), createRevision: 0, version: 0, leaseId: 0 };

/** Every result of the key-value state machine. */
export const kvResults: readonly KvResult[] = [
  { type: "put", revision: 10, created: false, previous: null },
  { type: "put", revision: 10, created: true, previous: null },
  { type: "put", revision: 10, created: false, previous: item },
  { type: "delete", revision: 11, count: 3 },
  { type: "increment", revision: 12, value: -3 },
  { type: "conditionFailed", revision: 9, current: item },
  { type: "conditionFailed", revision: 0, current: null },
  { type: "invalid", message: "Cannot increment “key”: its value is no integer" },
  { type: "get", found: true, revision: 9, createRevision: 5, version: 2, value },
  { type: "get", found: false, revision: 0, createRevision: 0, version: 0, value: bytesOf("") },
  { type: "list", revision: 12, items: [{ ...item, key }, item], more: true },
  {
    type: "lease",
    revision: 9,
    lease: { id: 7, ttlMs: 1000, remainingMs: 300, keyCount: 1 },
    items: [{ ...item, key, value: bytesOf("") }],
    more: true,
  },
  {
    type: "leases",
    revision: 9,
    leases: [7, 8].map((id) => ({ id, ttlMs: 1000, remainingMs: 300, keyCount: 1 })),
    more: false,
  },
  {
    type: "leases",
    revision: 9,
    leases: [
      { id: 7, ttlMs: 1000, remainingMs: 300, keyCount: 1 },
      { id: 8, ttlMs: 1000, remainingMs: 300, keyCount: 1, etcdId: "-8000000000000000" },
    ],
    more: false,
  },
  { type: "leaseNotFound", revision: 9, leaseId: 7 },
  { type: "leaseIdTaken", revision: 9, etcdId: 2n ** 63n - 1n },
  { type: "range", revision: 12, entries: [entry, { ...entry, leaseId: 0 }], count: 9, more: true },
  {
    type: "transaction",
    revision: 13,
    succeeded: true,
    results: [
      { type: "transaction", revision: 13, succeeded: false, results: [] },
      { type: "put", revision: 13, created: true, previous: null },
      {
        type: "transaction",
        revision: 13,
        succeeded: true,
        results: [{ type: "put", revision: 13, created: false, previous: entry }],
      },
      { type: "delete", revision: 13, count: 2, previous: [entry, entry] },
      { type: "range", revision: 13, entries: [], count: 5, more: false },
    ],
  },
  { type: "transaction", revision: 9, succeeded: false, results: [] },
  {
    type: "history",
    revision: 9,
    changesMax: 100,
    bytesMax: 2 ** 40,
    changes: 7,
    bytes: 500,
    keptFrom: 3,
  },
  { type: "compacted", revision: 9, keptFrom: 3 },
  { type: "futureRevision", revision: 9 },
  { type: "keyNotFound", revision: 9, key },
  {
    type: "changes",
    revision: 9,
    changes: [
      { op: "put", ...entry, previous: null },
      { op: "put", ...entry, previous: { ...entry, revision: 8 } },
      { op: "delete", key, revision: 9, ...gone, previous: entry },
      { op: "expire", key, revision: 9, ...gone, previous: null },
    ],
  },
  { type: "changes", revision: 9, changes: [] },
  { type: "access", revision: 9, rules: accessRules },
  { type: "access", revision: 0, rules: [] },
  { type: "quota", revision: 9, quotaBytes: 2 ** 40, usedBytes: 7, isFull: true },
];

/** A joint configuration. */
export const configuration: Configuration = {
  voters: [
    { id: 1, address: "10.0.0.1:7238", instanceId },
    { id: 4, address: "10.0.0.4:7238", instanceId: "" },
  ],
  votersOld: [{ id: 1, address: "10.0.0.1:7238", instanceId }],
  learners: [{ id: 5, address: "10.0.0.5:7238", instanceId }],
  promotions: [5],
  drained: [],
  format: 1,
};

/** Uses the fields added in format 2. */
export const laterConfiguration: Configuration = {
  ...configuration,
  promotions: [],
  drained: [5],
  format: 2,
};

export const witnessConfiguration: Configuration = { ...configuration, witness: 4, format: 7 };

export const spareConfiguration: Configuration = {
  ...witnessConfiguration,
  promotions: [],
  spares: [5],
  lastId: 2 ** 40,
  format: 8,
};

/** The identity of a node that is not yet initialized. */
export const identity: Identity = {
  formatVersion: 1,
  clusterId,
  clusterName: "prod",
  nodeId: 1,
  instanceId,
  born: false,
  removed: true,
  members: configuration.voters,
  recovery: { clusterId: instanceId, instanceId: clusterId },
  formerClusterIds: [clusterId, instanceId],
  deviatesSince: 77,
  replaces: [clusterId, instanceId],
  joinIndex: 88,
  promiseMs: 65_535,
  earlierCluster: { clusterId: instanceId, member: "10.0.0.2:7238" },
  renumberTo: 1_000_000_001_524,
};

export function encodeClient(message: ClientMessage): Uint8Array {
  const builder = new ByteBuilder();
  writeClientMessage(builder, message);
  return builder.take();
}

/** The first bytes of a frame that announces `words` words in `segments` segments. */
export function frameHeader(segments: number, words: number): Uint8Array {
  const bytes = new Uint8Array(8);
  putUint32(bytes, 0, segments - 1);
  putUint32(bytes, 4, words);
  return bytes;
}
