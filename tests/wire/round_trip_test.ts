import assert from "node:assert/strict";
import { test } from "node:test";
import { AssertionError } from "../../src/base/assert.ts";
import { joinBytes, putUint32 } from "../../src/base/bytes.ts";
import { ProtocolError } from "../../src/base/errors.ts";
import { INITIAL_VOTERS_MAX, TRANSACTION_STEPS_MAX } from "../../src/base/limits.ts";
import { ByteBuilder } from "../../src/wire/format/byte_builder.ts";
import {
  CHECKSUM_OFFSET,
  FrameDecoder,
  HELLO_FRAME_BYTES_MAX,
  sealFrame,
} from "../../src/wire/format/frame.ts";
import { decodeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { Handshake } from "../../src/wire/messages/hello.ts";
import { decodeHelloFrame } from "../../src/wire/messages/hello_codec.ts";
import * as kv from "../../src/wire/key_value/kv_codec.ts";
import type { KvTransaction } from "../../src/wire/key_value/kv_messages.ts";
import { decodeKvCommand, decodeKvQuery } from "../../src/wire/key_value/kv_request_decoder.ts";
import { NOTE_CODES, type NoteCode } from "../../src/base/note_codes.ts";
import {
  decodePeerFrame,
  encodePeerMessage,
  type PeerFrame,
  type PeerPayload,
  writePeerMessage,
} from "../../src/core/transport/peer_codec.ts";
import { encodeAppendEntries } from "../../src/core/transport/peer_hot_codec.ts";
import * as storage from "../../src/wire/messages/storage_codec.ts";
import {
  appendEntries,
  bytesOf,
  clientMessages,
  configuration,
  countingBytes,
  encodeClient,
  hello,
  identity,
  kvCommands,
  kvQueries,
  kvResults,
  kvWatches,
  laterConfiguration,
  newcomer,
  newcomerReply,
  peerMessages,
  records,
  spareConfiguration,
  spareMessages,
  witnessConfiguration,
} from "./wire_samples.ts";
import type { Configuration } from "../../src/base/types.ts";

/** Appends an empty word, so that the fast path does not recognize the layout. */
function withUnknownLayout(frame: Uint8Array): Uint8Array {
  const other = new Uint8Array(frame.length + 8);
  other.set(frame);
  putUint32(other, 4, frame.length / 8);
  putUint32(other, CHECKSUM_OFFSET, 0);
  sealFrame(other);
  return other;
}

/** The expected result of decoding a frame of `message`. */
function received(
  message: PeerPayload | Handshake,
  recordBytes: Uint8Array,
): PeerFrame | Handshake {
  if (message.type !== "appendEntriesRequest") return message;
  const { entries, ...rest } = message;
  const entryCount = entries === null ? 0 : entries.lastIndex - entries.firstIndex + 1;
  return { ...rest, entryCount, records: recordBytes };
}

/** Asserts that the header of a base snapshot with this configuration decodes unchanged. */
function assertBaseHeaderRoundTrips(configuration: Configuration): void {
  const header = {
    formatVersion: 1,
    clusterId: identity.clusterId,
    snapshotId: identity.instanceId,
    lastIncludedIndex: 7,
    lastIncludedTerm: 2,
    logTimeMs: 9,
    configurationIndex: 1,
    configuration,
    isBase: true,
  } as const;
  assert.deepEqual(storage.decodeSnapshotHeader(storage.encodeSnapshotHeader(header)), header);
}

test("peer messages round-trip through the fast and the table-driven decoder", () => {
  for (const message of peerMessages) {
    const frame = encodePeerMessage(message);
    const wanted = received(message, new Uint8Array(0));
    assert.deepEqual(decodePeerFrame(frame), wanted);
    assert.deepEqual(decodePeerFrame(withUnknownLayout(frame)), wanted);
  }
});

test("client messages round-trip through the fast and the table-driven decoder", () => {
  for (const message of clientMessages) {
    const frame = encodeClient(message);
    assert.deepEqual(decodeClientMessage(frame), message);
    assert.deepEqual(decodeClientMessage(withUnknownLayout(frame)), message);
  }
});

test("AppendEntries carries records of any count and size, in one part or in many", () => {
  for (const payloadBytes of [0, 1, 8, 100, 70_000, 9 * 1024 * 1024]) {
    for (const count of payloadBytes > 100_000 ? [1] : [1, 3]) {
      const payloads = Array.from({ length: count }, () => countingBytes(payloadBytes));
      const bytes = records(42, payloads);
      const cut = Math.min(bytes.length, 48);
      const chunks = [bytes.subarray(0, cut), bytes.subarray(cut)];
      const message = appendEntries(count);
      const parts = encodeAppendEntries({ message, records: chunks });
      assert.equal(parts.length, bytes.length <= 65_536 ? 1 : 3);
      const frame = joinBytes(parts);
      assert.deepEqual(encodePeerMessage(message, chunks), frame);
      const decoded = decodePeerFrame(frame);
      assert.deepEqual(decoded, received(message, bytes));
      assert(decoded.type === "appendEntriesRequest");
      assert.equal(decoded.records.buffer, frame.buffer, "records are a view");
      assert.deepEqual(decodePeerFrame(withUnknownLayout(frame)), received(message, bytes));
    }
  }
});

test("AppendEntries asserts that its records follow prevLogIndex", () => {
  const one = records(42, [bytesOf("a")]);
  const encode = (first: number, bytes: Uint8Array) => () => {
    const message = appendEntries(1);
    const entries = { ...message.entries!, firstIndex: first, lastIndex: first };
    return encodePeerMessage({ ...message, entries }, [bytes]);
  };
  assert.doesNotThrow(encode(42, one));
  assert.throws(encode(43, one), AssertionError);
  assert.throws(encode(42, records(43, [bytesOf("a")])), AssertionError);
  assert.throws(encode(42, one.subarray(0, 44)), AssertionError);
  assert.throws(() => encodePeerMessage(appendEntries(0), [one]), AssertionError);
  assert.throws(() => encodePeerMessage(peerMessages[2]!, [one]), AssertionError);
});

test("AppendEntries rejects a wrong first index or record count", () => {
  const frame = encodePeerMessage(appendEntries(2), [records(42, [bytesOf("a"), bytesOf("b")])]);
  const changed = (offset: number, value: number) => {
    const other = frame.slice();
    putUint32(other, CHECKSUM_OFFSET, 0);
    putUint32(other, offset, value);
    sealFrame(other);
    return () => decodePeerFrame(other);
  };
  assert.doesNotThrow(changed(72, 2));
  assert.throws(changed(40, 42), /Cannot append from index 42: expected 43/);
  assert.throws(changed(72, 0), /0 records do not fit in 96 bytes/);
  assert.throws(changed(72, 3), /3 records do not fit in 96 bytes/);
});

test("FrameDecoder splits a buffer that holds many messages", () => {
  const builder = new ByteBuilder();
  for (const message of peerMessages) writePeerMessage(builder, message);
  const decoder = new FrameDecoder();
  decoder.push(builder.take());
  const none = new Uint8Array(0);
  for (const message of peerMessages) {
    assert.deepEqual(decodePeerFrame(decoder.next()!), received(message, none));
  }
  assert.equal(decoder.next(), null);
});

test("decodeHelloFrame accepts peer and client handshakes, and nothing else", () => {
  assert.deepEqual(decodeHelloFrame(encodePeerMessage({ type: "hello", hello })), hello);
  const client = clientMessages[0]!;
  assert(client.type === "hello");
  assert.deepEqual(decodeHelloFrame(encodeClient(client)), client.hello);
  assert.deepEqual(
    encodePeerMessage({ type: "hello", hello }),
    encodeClient({ type: "hello", hello }),
  );
  for (const message of peerMessages.slice(1)) {
    assert.throws(
      () => decodeHelloFrame(encodePeerMessage(message)),
      /expected a handshake|rejected this node/,
    );
  }
});

test("a handshake with a bad magic number or version range is rejected", () => {
  const frame = encodePeerMessage({ type: "hello", hello });
  assert.equal(String.fromCharCode(...frame.subarray(40, 48)), "RAFT2026");
  putUint32(frame, 40, 1);
  putUint32(frame, CHECKSUM_OFFSET, 0);
  sealFrame(frame);
  assert.throws(() => decodeHelloFrame(frame), /magic/);
  const odd = encodePeerMessage({ type: "hello", hello: { ...hello, protocolMin: 4 } });
  assert.throws(() => decodeHelloFrame(odd), /range in the handshake: 4 to 3/);
});

test("integers beyond 2^53 − 1 are rejected, never rounded", () => {
  const message = { type: "readIndexRequest", term: Number.MAX_SAFE_INTEGER, readId: 3 } as const;
  assert.deepEqual(decodePeerFrame(encodePeerMessage(message)), message);
  for (const term of [-1, 1.5, 2 ** 53, Number.NaN, Infinity]) {
    assert.throws(() => encodePeerMessage({ ...message, term }), AssertionError);
    const accepted = { ...peerMessages[6]!, term } as PeerPayload;
    assert.throws(() => encodePeerMessage(accepted), AssertionError);
  }
  const hot = [encodePeerMessage(appendEntries(0)), encodePeerMessage(peerMessages[6]!)];
  for (const frame of [encodePeerMessage(message), ...hot]) {
    for (const offset of [24, 40]) {
      const large = frame.slice();
      putUint32(large, offset + 4, 0x200000);
      putUint32(large, CHECKSUM_OFFSET, 0);
      sealFrame(large);
      assert.throws(() => decodePeerFrame(large), /beyond 2\^53/);
    }
  }
});

test("key-value commands, queries and results round-trip", () => {
  for (const command of kvCommands) {
    const bytes = kv.encodeKvCommand(command);
    assert.deepEqual(decodeKvCommand(bytes), command);
    assert.deepEqual(decodeKvCommand(new Uint8Array([...bytes, ...new Uint8Array(8)])), command);
  }
  for (const query of kvQueries) {
    const bytes = kv.encodeKvQuery(query);
    assert.deepEqual(decodeKvQuery(bytes), query);
    assert.deepEqual(decodeKvQuery(new Uint8Array([...bytes, ...new Uint8Array(8)])), query);
  }
  for (const result of kvResults) {
    const bytes = kv.encodeKvResult(result);
    assert.deepEqual(kv.decodeKvResult(bytes), result);
    assert.deepEqual(kv.decodeKvResult(new Uint8Array([...bytes, ...new Uint8Array(8)])), result);
  }
  for (const watch of kvWatches) {
    assert.deepEqual(kv.decodeKvWatch(kv.encodeKvWatch(watch)), watch);
  }
});

test("transactions may be nested up to the step limit, and no deeper", () => {
  const nested = (depth: number): Uint8Array => {
    let transaction: KvTransaction = { type: "transaction", compares: [], then: [], else: [] };
    for (let i = 0; i < depth; i += 1) transaction = { ...transaction, then: [transaction] };
    return kv.encodeKvCommand(transaction);
  };
  const deepest = nested(TRANSACTION_STEPS_MAX);
  assert.deepEqual(kv.encodeKvCommand(decodeKvCommand(deepest)), deepest);
  assert.throws(() => decodeKvCommand(nested(TRANSACTION_STEPS_MAX + 1)), ProtocolError);
  assert.throws(() => decodeKvCommand(nested(2000)), ProtocolError);
});

test("a malformed command, query or result throws a ProtocolError", () => {
  for (const bytes of [[], [1], new Array(8).fill(0), new Array(16).fill(255)]) {
    assert.throws(() => decodeKvCommand(Uint8Array.from(bytes)), ProtocolError);
    assert.throws(() => decodeKvQuery(Uint8Array.from(bytes)), ProtocolError);
    assert.throws(() => kv.decodeKvResult(Uint8Array.from(bytes)), ProtocolError);
  }
});

test("stored state round-trips", () => {
  assert.deepEqual(storage.decodeIdentity(storage.encodeIdentity(identity)), identity);
  for (const promiseMs of [null, 0, 1, 65_535]) {
    const bytes = storage.encodeIdentity({ ...identity, promiseMs });
    assert.equal(storage.decodeIdentity(bytes).promiseMs, promiseMs);
  }
  const tooLong = { ...identity, promiseMs: 65_536 };
  assert.throws(() => storage.encodeIdentity(tooLong), AssertionError);
  const state = { currentTerm: 7, votedFor: 2 };
  assert.deepEqual(storage.decodeHardState(storage.encodeHardState(state)), state);
  const bytes = storage.encodeConfiguration(configuration);
  assert.deepEqual(storage.decodeConfiguration(bytes), configuration);
  const later = storage.encodeConfiguration(laterConfiguration);
  assert.deepEqual(storage.decodeConfiguration(later), laterConfiguration);
});

test("stored witness state round-trips, and the witness must be a member", () => {
  const bytes = storage.encodeConfiguration(witnessConfiguration);
  assert.deepEqual(storage.decodeConfiguration(bytes), witnessConfiguration);
  const nonMember = storage.encodeConfiguration({ ...witnessConfiguration, witness: 9 });
  assert.throws(
    () => storage.decodeConfiguration(nonMember),
    /witness 9: expected the id of a member/,
  );
  const tooEarly = { ...witnessConfiguration, format: 6 };
  assert.throws(() => storage.encodeConfiguration(tooEarly), AssertionError);
  const own = { ...identity, isWitness: true } as const;
  assert.deepEqual(storage.decodeIdentity(storage.encodeIdentity(own)), own);
  assertBaseHeaderRoundTrips(witnessConfiguration);
});

test("witness fields in requests and status responses round-trip", () => {
  const change = clientMessages.find((message) => message.type === "changeMembership")!;
  const status = clientMessages.find((message) => message.type === "statusAnswer")!;
  const witness = {
    id: 3,
    storedBytes: 2 ** 33,
    storeBytesMax: 2 ** 34,
    storingMs: 5,
    standsInFor: [2],
    oneCopySinceMs: 2 ** 40,
    isOneCopyOlder: true,
    roundTripMs: 30,
    electionTimeoutMs: 900,
  };
  const messages = [
    { ...change, isWitness: true },
    { ...status, witness: { ...witness, isCalled: true, isFull: false } },
    { ...status, witness: { ...witness, isCalled: false, isFull: true } },
    ...(["read_only", "full", "stalled", "failing"] as const).map((diskFault) => (
      { ...status, witness: { ...witness, isCalled: false, isFull: false, diskFault } }
    )),
  ];
  for (const one of messages) assert.deepEqual(decodeClientMessage(encodeClient(one)), one);
});

test("the health fields of a status round-trip", () => {
  const status = clientMessages.find((message) => message.type === "statusAnswer")!;
  const roundTrip = (message: typeof status) => decodeClientMessage(encodeClient(message));
  for (const ageMs of [null, 0, 2 ** 40]) {
    const message = {
      ...status,
      noteCodes: NOTE_CODES,
      outgoingVoters: [1, 2 ** 40],
      incomingVoters: [1, 3],
      withoutSpace: [3],
      rolledBack: [2],
      isEmbedded: true,
      archive: { enabled: false },
      secret: { file: "/etc/raft/secret" },
      sqlExtensions: { names: [] },
      sqlPageCheck: { missingReason: "" },
      revocations: { count: 2, digest: "0123456789ab" },
      replacements: [{ id: 2, dueInMs: 0, hasSpare: true }, { id: 3, dueInMs: 7, hasSpare: false }],
      backup: { ageMs, everyMs: 60_000, ...ageMs !== null && { keptBytes: 2 ** 33 } },
    };
    assert.deepEqual(roundTrip(message), message);
  }
  assert.deepEqual(
    roundTrip({ ...status, noteCodes: ["of_a_newer_version" as NoteCode, "disk_full"] }),
    { ...status, noteCodes: ["other", "disk_full"] },
  );
});

test("spares and the last id round-trip, and a spare must be a learner", () => {
  const roundTrip = (configuration: typeof spareConfiguration) =>
    storage.decodeConfiguration(storage.encodeConfiguration(configuration));
  const { spares: _spares, ...withoutSpares } = spareConfiguration;
  const { lastId: _lastId, ...withoutLastId } = spareConfiguration;
  for (const one of [spareConfiguration, withoutSpares, withoutLastId]) {
    assert.deepEqual(roundTrip(one), one);
    assert.throws(() => roundTrip({ ...one, format: 7 }), AssertionError);
    assertBaseHeaderRoundTrips(one);
  }
  assert.throws(
    () => roundTrip({ ...spareConfiguration, spares: [1] }),
    /expected the id of a learner/,
  );
  const agreed = { ...identity, isAgreed: true, keepsDrain: true } as const;
  assert.deepEqual(storage.decodeIdentity(storage.encodeIdentity(agreed)), agreed);
});

test("client messages about spare nodes round-trip, and adding a member with id 0 and no instance id fails to decode", () => {
  for (const one of spareMessages) assert.deepEqual(decodeClientMessage(encodeClient(one)), one);
  const changes = [{ action: "add", id: 0, address: "a:1", instanceId: "" }] as const;
  const frame = encodeClient({ type: "changeMembership", correlationId: 1, changes, force: false });
  assert.throws(() => decodeClientMessage(frame), /member id 0: expected 1 or higher/);
});

test("the initial member list of an uninitialized node is validated, and the largest list fits in a handshake reply", () => {
  const roundTrip = (founders: typeof newcomer.founders) =>
    storage.decodeStartupState(storage.encodeStartupState({ ...newcomer, founders }));
  assert.deepEqual(roundTrip(newcomer.founders), newcomer);
  assert.throws(() => roundTrip(newcomer.founders.toReversed()), ProtocolError);
  assert.throws(() => roundTrip([{ ...newcomer.founders[0]!, id: 0 }]), ProtocolError);
  // The longest valid DNS name.
  const address = `${"h".repeat(253)}:65535`;
  const founders = Array.from(
    { length: INITIAL_VOTERS_MAX },
    (_, at) => ({ id: at + 1, address, instanceId: newcomer.instanceId }),
  );
  const reason = "r".repeat(500);
  const reply = { ...newcomerReply, address, reason, newcomer: { ...newcomer, founders } };
  const { length } = encodeClient({ type: "helloReply", reply });
  assert.ok(length <= HELLO_FRAME_BYTES_MAX, `${length} bytes`);
});

test("truncated, overlong or unsorted stored state throws a ProtocolError", () => {
  const bytes = storage.encodeConfiguration(configuration);
  const cut = bytes.subarray(0, bytes.length - 8);
  assert.throws(() => storage.decodeConfiguration(cut), /segment table/);
  assert.throws(() => storage.decodeConfiguration(new Uint8Array(0)), ProtocolError);
  const long = new Uint8Array([...bytes, ...new Uint8Array(8)]);
  assert.throws(() => storage.decodeConfiguration(long), /segment table/);
  const voters = configuration.voters.toReversed();
  assert.throws(() => storage.encodeConfiguration({ ...configuration, voters }), AssertionError);
  // Puts the first two voter ids out of order by changing 4 to 1.
  const swapped = bytes.slice();
  swapped[swapped.indexOf(4, 48)] = 1;
  assert.throws(
    () => storage.decodeConfiguration(swapped),
    /Member 1 is listed after member 1: expected ascending/,
  );
});

test("a query's maxAgeMs is rounded up and clamped to the range from 0 to MAX_SAFE_INTEGER on the wire", () => {
  const query = clientMessages[3]!;
  assert(query.type === "query");
  const maxAgeMs = (value: number) => {
    const decoded = decodeClientMessage(encodeClient({ ...query, maxAgeMs: value }));
    return decoded.type === "query" ? decoded.maxAgeMs : null;
  };
  assert.equal(maxAgeMs(0.2), 1);
  assert.equal(maxAgeMs(-3), 0);
  assert.equal(maxAgeMs(Infinity), Number.MAX_SAFE_INTEGER);
});
