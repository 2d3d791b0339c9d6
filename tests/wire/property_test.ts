/**
 * Messages with any content survive a round trip, and a flipped bit is detected. Other malformed
 * input is covered in tests/fuzz.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProtocolError } from "../../src/base/errors.ts";
import { decodeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { ClientMessage, MemberChange } from "../../src/wire/messages/client_messages.ts";
import * as kv from "../../src/wire/key_value/kv_codec.ts";
import { decodeKvCommand, decodeKvQuery } from "../../src/wire/key_value/kv_request_decoder.ts";
import type {
  KvCommand,
  KvCondition,
  KvItem,
  KvResult,
} from "../../src/wire/key_value/kv_messages.ts";
import type { StatusMember } from "../../src/wire/messages/node_status.ts";
import {
  decodePeerFrame,
  encodePeerMessage,
  type PeerPayload,
} from "../../src/core/transport/peer_codec.ts";
import type { Keepalive } from "../../src/core/transport/peer_hot_codec.ts";
import {
  appendEntries,
  bytesOf,
  clientMessages,
  encodeClient,
  peerMessages,
  records,
} from "./wire_samples.ts";
import { fc } from "../kit/fast_check.ts";
import { unicodeCharacter } from "../kit/unicode_text.ts";
import { tagged } from "../kit/tagged_record.ts";

/** Generates objects with a prototype, because deep equality also compares prototypes. */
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
const correlationId = integer;
const bool = fc.boolean();

const peerMessage: fc.Arbitrary<PeerPayload | Keepalive> = fc.oneof(
  tagged("requestVoteRequest", {
    term: integer,
    lastLogIndex: integer,
    lastLogTerm: integer,
    preVote: bool,
    leadershipTransfer: bool,
  }),
  tagged("appendEntriesResponse", {
    accepted: fc.constant(true as const),
    term: integer,
    matchIndex: integer,
    readSequence: integer,
    session: fc.nat(),
    promiseMs: fc.nat(0xffff),
    storageFull: fc.boolean(),
    ageToken: fc.nat(0xffffffff),
  }).chain((response) => fc.constantFrom(response, { ...response, isApplyBehind: true })),
  tagged("appendEntriesResponse", {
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
  tagged("readIndexResponse", { term: integer, readId: integer, readIndex: fc.option(integer) }),
  tagged("timeoutNow", { term: integer }),
  tagged("signOfLife", { receivedBytes: integer, intervalMs: fc.nat(0xffffffff) }),
  tagged("stateHash", {
    term: integer,
    index: integer,
    tables: fc.nat(0xffffffff),
    tablesVersion: fc.nat(),
    machine: fc.nat(0xffffffff),
    machineVersion: fc.nat(),
    deviatesSince: integer,
    origin: fc.integer({ min: 1, max: 0xffffffff }),
  }),
  tagged("wallClock", { term: integer, wallMs: integer, isResponse: fc.boolean() }),
  tagged("installSnapshotResponse", {
    term: integer,
    snapshotId: hexId,
    lastIncludedIndex: integer,
    storedBytes: integer,
    session: fc.nat(),
    status: fc.constantFrom("receiving" as const, "installed" as const, "refused" as const),
  }),
  tagged("installSnapshotRequest", {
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
  tagged("changeMembership", {
    correlationId,
    changes: fc.array(memberChange, { minLength: 1, maxLength: 4 }),
    force: bool,
  }),
  tagged("transferLeadership", { correlationId, target: integer }),
  tagged("triggerSnapshot", { correlationId }),
  tagged("membershipAnswer", { correlationId, configurationIndex: integer }),
  tagged("transferAnswer", { correlationId, leaderId: integer, term: integer }),
  tagged("snapshotAnswer", { correlationId, index: integer }),
  tagged("propose", { correlationId, commandId: id, command: bytes }),
  tagged("query", {
    correlationId,
    consistency: fc.constantFrom("linearizable" as const, "lease" as const, "stale" as const),
    maxAgeMs: integer,
    query: bytes,
  }),
  tagged("proposeAnswer", {
    correlationId,
    index: integer,
    term: integer,
    duplicate: bool,
    result: bytes,
  }),
  tagged("queryAnswer", {
    correlationId,
    servedBy: integer,
    index: integer,
    ageMs: integer,
    result: bytes,
  }),
  tagged("statusAnswer", {
    correlationId,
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
  tagged("revision", { revision: integer }),
  tagged("value", { value: bytes }),
);

const kvCommand: fc.Arbitrary<KvCommand> = fc.oneof(
  tagged("put", { key: bytes, value: bytes, condition, returnPrevious: bool }),
  tagged("delete", { key: bytes, condition }),
  tagged("deletePrefix", { prefix: bytes, dryRun: bool }),
  tagged("increment", { key: bytes, amount: fc.maxSafeInteger() }),
);

const kvItem: fc.Arbitrary<KvItem> = record({
  key: bytes,
  value: bytes,
  revision: integer,
  createRevision: integer,
  version: integer,
});

const kvResult: fc.Arbitrary<KvResult> = fc.oneof(
  tagged("put", { revision: integer, created: bool, previous: fc.option(kvItem) }),
  tagged("increment", { revision: integer, value: fc.maxSafeInteger() }),
  tagged("conditionFailed", { revision: integer, current: fc.option(kvItem) }),
  tagged("invalid", { message: text }),
  tagged("get", {
    found: fc.constant(true),
    revision: integer,
    createRevision: integer,
    version: integer,
    value: bytes,
  }),
  tagged("list", { revision: integer, items: fc.array(kvItem, { maxLength: 6 }), more: bool }),
);

test("property: every message round-trips", async () => {
  await fc.assert(fc.property(peerMessage, (message) => {
    assert.deepEqual(decodePeerFrame(encodePeerMessage(message)), message);
  }));
  await fc.assert(fc.property(clientMessage, (message) => {
    assert.deepEqual(decodeClientMessage(encodeClient(message)), message);
  }));
  await fc.assert(fc.property(kvCommand, (command) => {
    assert.deepEqual(decodeKvCommand(kv.encodeKvCommand(command)), command);
  }));
  await fc.assert(fc.property(kvResult, (result) => {
    assert.deepEqual(kv.decodeKvResult(kv.encodeKvResult(result)), result);
  }));
  await fc.assert(fc.property(bytes, bytes, integer, bool, (prefix, after, limit, withValues) => {
    const query = { type: "list" as const, prefix, after, limit: limit % 2 ** 32, withValues };
    assert.deepEqual(decodeKvQuery(kv.encodeKvQuery(query)), query);
  }));
});

/** Every sample frame, paired with its decoder. */
const frames: readonly (readonly [Uint8Array, (frame: Uint8Array) => unknown])[] = [
  ...peerMessages.map((message) => [encodePeerMessage(message), decodePeerFrame] as const),
  [
    encodePeerMessage(appendEntries(2), [records(42, [bytesOf("a"), bytesOf("b")])]),
    decodePeerFrame,
  ],
  ...clientMessages.map((message) => [encodeClient(message), decodeClientMessage] as const),
];

/** True if the input decodes, false on a ProtocolError. Any other error fails the test. */
function decodes(decode: (bytes: Uint8Array) => unknown, input: Uint8Array): boolean {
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
      assert.equal(decodes(decode, copy), false, `bit ${bit} of ${frame.length} bytes`);
      copy[bit >>> 3]! ^= 1 << (bit & 7);
    }
    assert.deepEqual(copy, frame, "decoding must not modify the frame");
    assert.equal(decodes(decode, copy), true);
  }
});
