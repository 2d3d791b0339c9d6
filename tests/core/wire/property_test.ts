/**
 * Messages of any content come back as they were, and a flipped bit is noticed. What else may come
 * in their place tests/fuzz tries.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProtocolError } from "../../../src/base/errors.ts";
import { decodeClientMessage } from "../../../src/core/wire/messages/client_codec.ts";
import type {
  ClientMessage,
  MemberChange,
} from "../../../src/core/wire/messages/client_messages.ts";
import * as kv from "../../../src/core/wire/messages/kv_codec.ts";
import {
  decodeKvCommand,
  decodeKvQuery,
} from "../../../src/core/wire/messages/kv_request_decoder.ts";
import type {
  KvCommand,
  KvCondition,
  KvItem,
  KvResult,
} from "../../../src/core/wire/messages/kv_messages.ts";
import type { StatusMember } from "../../../src/core/wire/messages/node_status.ts";
import {
  decodePeerFrame,
  encodePeerMessage,
  type PeerWord,
} from "../../../src/core/wire/messages/peer_codec.ts";
import type { SignOfLife } from "../../../src/core/wire/messages/peer_hot_codec.ts";
import {
  appendEntries,
  bytesOf,
  clientMessages,
  encodeClient,
  peerMessages,
  records,
} from "./wire_samples.ts";
import { fc } from "../../kit/fast_check.ts";
import { unicodeCharacter } from "../../kit/unicode_text.ts";

/** Plain objects: deep equality tells those without a prototype apart. */
function record<T>(model: { [Key in keyof T]: fc.Arbitrary<T[Key]> }): fc.Arbitrary<T> {
  return fc.record<T>(model, { noNullPrototype: true }) as fc.Arbitrary<T>;
}

const integer = fc.oneof(fc.nat(), fc.maxSafeNat());
const text = fc.string({ unit: unicodeCharacter, maxLength: 40 });
const bytes = fc.uint8Array({ maxLength: 100 });
const id = fc.uint8Array({ minLength: 16, maxLength: 16 });
const hexId = id.map((value) =>
  Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("")
);
const requestId = integer;
const bool = fc.boolean();

const peerMessage: fc.Arbitrary<PeerWord | SignOfLife> = fc.oneof(
  record({
    type: fc.constant("requestVoteRequest" as const),
    term: integer,
    lastLogIndex: integer,
    lastLogTerm: integer,
    preVote: bool,
    leadershipTransfer: bool,
  }),
  record({
    type: fc.constant("appendEntriesResponse" as const),
    accepted: fc.constant(true as const),
    term: integer,
    matchIndex: integer,
    readSequence: integer,
    session: fc.nat(),
    promiseMs: fc.nat(0xffff),
    storageFull: fc.boolean(),
    ageToken: fc.nat(0xffffffff),
  }).chain((response) => fc.constantFrom(response, { ...response, isApplyBehind: true })),
  record({
    type: fc.constant("appendEntriesResponse" as const),
    accepted: fc.constant(false as const),
    term: integer,
    prevLogIndex: integer,
    hintIndex: integer,
    hintTerm: integer,
    readSequence: integer,
    session: fc.nat(),
    promiseMs: fc.nat(0xffff),
    storageFull: fc.boolean(),
  }),
  record({
    type: fc.constant("readIndexResponse" as const),
    term: integer,
    readId: integer,
    readIndex: fc.option(integer),
  }),
  record({ type: fc.constant("timeoutNow" as const), term: integer }),
  record({
    type: fc.constant("signOfLife" as const),
    receivedBytes: integer,
    intervalMs: fc.nat(0xffffffff),
  }),
  record({
    type: fc.constant("stateHash" as const),
    term: integer,
    index: integer,
    tables: fc.nat(0xffffffff),
    tablesVersion: fc.nat(),
    machine: fc.nat(0xffffffff),
    machineVersion: fc.nat(),
    deviatesSince: integer,
  }),
  record({
    type: fc.constant("installSnapshotResponse" as const),
    term: integer,
    snapshotId: hexId,
    lastIncludedIndex: integer,
    storedBytes: integer,
    session: fc.nat(),
    status: fc.constantFrom("receiving" as const, "installed" as const, "refused" as const),
  }),
  record({
    type: fc.constant("installSnapshotRequest" as const),
    term: integer,
    snapshotId: hexId,
    lastIncludedIndex: integer,
    lastIncludedTerm: integer,
    totalBytes: fc.integer({ min: 1000, max: 2000 }),
    offset: fc.nat(900),
    dataChecksum: fc.nat(),
    session: fc.nat(),
    data: bytes,
  }),
);

const statusMember: fc.Arbitrary<StatusMember> = record({
  id: integer,
  address: text,
  voter: bool,
  reachable: bool,
  matchIndex: integer,
  version: text,
});

const memberAction = fc.constantFrom(
  "add" as const,
  "addLearner" as const,
  "addWitness" as const,
  "addSpare" as const,
  "suspend" as const,
  "promote" as const,
  "demote" as const,
  "remove" as const,
  "setAddress" as const,
);
const memberChange: fc.Arbitrary<MemberChange> = record({
  action: memberAction,
  id: fc.integer({ min: 1 }),
  address: text,
  instanceId: fc.oneof(hexId, fc.constant("")),
});

const clientMessage: fc.Arbitrary<ClientMessage> = fc.oneof(
  record({
    type: fc.constant("changeMembership" as const),
    requestId,
    changes: fc.array(memberChange, { minLength: 1, maxLength: 4 }),
    force: bool,
  }),
  record({ type: fc.constant("transferLeadership" as const), requestId, target: integer }),
  record({ type: fc.constant("triggerSnapshot" as const), requestId }),
  record({
    type: fc.constant("membershipAnswer" as const),
    requestId,
    configurationIndex: integer,
  }),
  record({
    type: fc.constant("transferAnswer" as const),
    requestId,
    leaderId: integer,
    term: integer,
  }),
  record({ type: fc.constant("snapshotAnswer" as const), requestId, index: integer }),
  record({ type: fc.constant("propose" as const), requestId, commandId: id, command: bytes }),
  record({
    type: fc.constant("query" as const),
    requestId,
    consistency: fc.constantFrom("linearizable" as const, "lease" as const, "stale" as const),
    maxAgeMs: integer,
    query: bytes,
  }),
  record({
    type: fc.constant("proposeAnswer" as const),
    requestId,
    index: integer,
    term: integer,
    duplicate: bool,
    result: bytes,
  }),
  record({
    type: fc.constant("queryAnswer" as const),
    requestId,
    servedBy: integer,
    index: integer,
    ageMs: integer,
    result: bytes,
  }),
  record({
    type: fc.constant("statusAnswer" as const),
    requestId,
    nodeId: integer,
    role: fc.constantFrom("follower" as const, "candidate" as const, "leader" as const),
    term: integer,
    leaderId: integer,
    leaderAddress: text,
    clusterId: hexId,
    clusterName: text,
    commitIndex: integer,
    appliedIndex: integer,
    firstIndex: integer,
    lastIndex: integer,
    logTimeMs: integer,
    leaderContactAgeMs: integer,
    configurationIndex: integer,
    members: fc.array(statusMember, { maxLength: 5 }),
    version: text,
    uptimeMs: integer,
    notes: fc.array(text, { maxLength: 4 }),
    snapshotIndex: integer,
    joint: bool,
    promotions: fc.array(integer, { maxLength: 4 }),
    transferTarget: integer,
    alarms: fc.array(record({ nodeId: integer, index: integer, message: text }), { maxLength: 2 }),
    format: fc.nat(),
    formatWaits: fc.array(record({ id: integer, reason: text }), { maxLength: 2 }),
    drained: fc.array(integer, { maxLength: 2 }),
  }),
);

const condition: fc.Arbitrary<KvCondition> = fc.oneof(
  fc.constantFrom({ type: "none" as const }, { type: "absent" as const }),
  record({ type: fc.constant("revision" as const), revision: integer }),
  record({ type: fc.constant("value" as const), value: bytes }),
);

const kvCommand: fc.Arbitrary<KvCommand> = fc.oneof(
  record({
    type: fc.constant("put" as const),
    key: bytes,
    value: bytes,
    condition,
    returnPrevious: bool,
  }),
  record({ type: fc.constant("delete" as const), key: bytes, condition }),
  record({ type: fc.constant("deletePrefix" as const), prefix: bytes, dryRun: bool }),
  record({ type: fc.constant("increment" as const), key: bytes, amount: fc.maxSafeInteger() }),
);

const kvItem: fc.Arbitrary<KvItem> = record({
  key: bytes,
  value: bytes,
  revision: integer,
  createRevision: integer,
  version: integer,
});

const kvResult: fc.Arbitrary<KvResult> = fc.oneof(
  record({
    type: fc.constant("put" as const),
    revision: integer,
    created: bool,
    previous: fc.option(kvItem),
  }),
  record({
    type: fc.constant("increment" as const),
    revision: integer,
    value: fc.maxSafeInteger(),
  }),
  record({
    type: fc.constant("conditionFailed" as const),
    revision: integer,
    current: fc.option(kvItem),
  }),
  record({ type: fc.constant("invalid" as const), message: text }),
  record({
    type: fc.constant("get" as const),
    found: fc.constant(true),
    revision: integer,
    createRevision: integer,
    version: integer,
    value: bytes,
  }),
  record({
    type: fc.constant("list" as const),
    revision: integer,
    items: fc.array(kvItem, { maxLength: 6 }),
    more: bool,
  }),
);

test("property: what is encoded is what is decoded", () => {
  fc.assert(fc.property(peerMessage, (message) => {
    assert.deepEqual(decodePeerFrame(encodePeerMessage(message)), message);
  }));
  fc.assert(fc.property(clientMessage, (message) => {
    assert.deepEqual(decodeClientMessage(encodeClient(message)), message);
  }));
  fc.assert(fc.property(kvCommand, (command) => {
    assert.deepEqual(decodeKvCommand(kv.encodeKvCommand(command)), command);
  }));
  fc.assert(fc.property(kvResult, (result) => {
    assert.deepEqual(kv.decodeKvResult(kv.encodeKvResult(result)), result);
  }));
  fc.assert(fc.property(bytes, bytes, integer, bool, (prefix, after, limit, withValues) => {
    const query = { type: "list" as const, prefix, after, limit: limit % 2 ** 32, withValues };
    assert.deepEqual(decodeKvQuery(kv.encodeKvQuery(query)), query);
  }));
});

/** Every frame of the samples, with what decodes it. */
const frames: readonly (readonly [Uint8Array, (frame: Uint8Array) => unknown])[] = [
  ...peerMessages.map((message) => [encodePeerMessage(message), decodePeerFrame] as const),
  [
    encodePeerMessage(appendEntries(2), [records(42, [bytesOf("a"), bytesOf("b")])]),
    decodePeerFrame,
  ],
  ...clientMessages.map((message) => [encodeClient(message), decodeClientMessage] as const),
];

/** Decodes; anything but success and a ProtocolError fails the test. */
function survives(decode: (bytes: Uint8Array) => unknown, input: Uint8Array): boolean {
  try {
    decode(input);
    return true;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return false;
  }
}

test("every flipped bit of every frame is detected", () => {
  for (const [frame, decode] of frames) {
    const copy = frame.slice();
    for (let bit = 0; bit < frame.length * 8; bit += 1) {
      copy[bit >>> 3]! ^= 1 << (bit & 7);
      assert.equal(survives(decode, copy), false, `bit ${bit} of ${frame.length} bytes`);
      copy[bit >>> 3]! ^= 1 << (bit & 7);
    }
    assert.deepEqual(copy, frame, "decoding leaves the frame as it was");
    assert.equal(survives(decode, copy), true);
  }
});
