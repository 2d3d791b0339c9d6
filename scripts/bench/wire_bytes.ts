/**
 * Counts the wire bytes of a replicated put with the real codecs, and as JSON lines for comparison.
 *
 * The count includes the client request, the AppendEntries to each follower, and their responses.
 * It excludes heartbeats and TCP/IP headers.
 *
 * @module
 */
import { benchKey } from "../../src/cli/commands/bench/bench_keys.ts";
import type {
  AppendEntriesAccepted,
  AppendEntriesRequest,
} from "../../src/core/consensus/messages.ts";
import { encodeProposals } from "../../src/core/driver/requests/proposals.ts";
import { ByteBuilder } from "../../src/wire/format/byte_builder.ts";
import { writeClientMessage } from "../../src/wire/messages/client_codec.ts";
import type { ProposeRequest, ProposeResponse } from "../../src/wire/messages/client_messages.ts";
import { encodePlainPut, encodePutResult } from "../../src/wire/key_value/kv_codec.ts";
import { encodePeerMessage } from "../../src/core/transport/peer_codec.ts";

const VALUE_BYTES = 128;
const LETTER_V = 118;
const FOLLOWERS = 2;
const TERM = 3;
/** A realistic index matters, because JSON uses one byte per digit. */
const PREVIOUS_INDEX = 1_000_000;
const TIMESTAMP_MS = 1_700_000_000_000;
const COMMAND_ID_BYTES = 16;

export interface WireBytes {
  readonly clientBytesPerPut: number;
  readonly peerBytesPerPut: number;
  readonly bytesPerPut: number;
}

/** How byte strings are encoded in JSON. */
export type BytesInJson = "base64" | "text";

const key = benchKey(1);
const value = new Uint8Array(VALUE_BYTES).fill(LETTER_V);
const commandId = Uint8Array.from({ length: COMMAND_ID_BYTES }, (_, at) => 0x55 + at);

function proposeOf(correlationId: number): ProposeRequest {
  return { type: "propose", correlationId, commandId, command: encodePlainPut(key, value) };
}

function responseOf(correlationId: number): ProposeResponse {
  const index = PREVIOUS_INDEX + correlationId;
  const result = encodePutResult(index, false);
  return { type: "proposeAnswer", correlationId, index, term: TERM, duplicate: false, result };
}

function appendOf(count: number): AppendEntriesRequest {
  return {
    type: "appendEntriesRequest",
    term: TERM,
    prevLogIndex: PREVIOUS_INDEX,
    prevLogTerm: TERM,
    leaderCommit: PREVIOUS_INDEX,
    readSequence: PREVIOUS_INDEX,
    session: 1,
    provenToken: PREVIOUS_INDEX,
    isNotice: false,
    entries: {
      firstIndex: PREVIOUS_INDEX + 1,
      lastIndex: PREVIOUS_INDEX + count,
      termRuns: [],
      configurations: [],
      source: null,
    },
  };
}

function acceptedOf(count: number): AppendEntriesAccepted {
  return {
    type: "appendEntriesResponse",
    accepted: true,
    term: TERM,
    matchIndex: PREVIOUS_INDEX + count,
    readSequence: PREVIOUS_INDEX,
    session: 1,
    promiseMs: 1_000,
    storageFull: false,
    ageToken: PREVIOUS_INDEX,
  };
}

function numbersOf(batch: number): number[] {
  return Array.from({ length: batch }, (_, position) => position + 1);
}

function perPut(batch: number, client: number, peer: number): WireBytes {
  const each = (bytes: number): number => Math.round((10 * bytes) / batch) / 10;
  return {
    clientBytesPerPut: each(client),
    peerBytesPerPut: each(FOLLOWERS * peer),
    bytesPerPut: each(client + FOLLOWERS * peer),
  };
}

export function countWireBytes(batch: number): WireBytes {
  const client = new ByteBuilder();
  for (const correlationId of numbersOf(batch)) {
    writeClientMessage(client, proposeOf(correlationId));
    writeClientMessage(client, responseOf(correlationId));
  }
  const sink = { proposalApplied: () => {}, proposalFailed: () => {} };
  const proposals = numbersOf(batch).map((correlationId) => ({
    ...proposeOf(correlationId),
    sink,
  }));
  const header = { firstIndex: PREVIOUS_INDEX + 1, term: TERM, timestampMs: TIMESTAMP_MS };
  const { bytes } = encodeProposals(proposals, header);
  const peer = encodePeerMessage(appendOf(batch), [bytes]).length +
    encodePeerMessage(acceptedOf(batch)).length;
  return perPut(batch, client.length, peer);
}

/** Counts the same messages as JSON lines, without checksums. */
export function countJsonBytes(batch: number, form: BytesInJson): WireBytes {
  const encode = (bytes: Uint8Array): string =>
    form === "text" ? new TextDecoder().decode(bytes) : btoa(String.fromCharCode(...bytes));
  const lineBytes = (message: unknown): number => JSON.stringify(message).length + 1;
  const command = { type: "put", key: encode(key), value: encode(value) };
  const id = encode(commandId);
  let client = 0;
  for (const correlationId of numbersOf(batch)) {
    const result = { type: "put", revision: PREVIOUS_INDEX + correlationId, created: false };
    client += lineBytes({ ...proposeOf(correlationId), commandId: id, command });
    client += lineBytes({ ...responseOf(correlationId), result });
  }
  const entries = numbersOf(batch).map((number) => ({
    index: PREVIOUS_INDEX + number,
    term: TERM,
    timestampMs: TIMESTAMP_MS,
    kind: "command",
    commandId: id,
    command,
  }));
  const peer = lineBytes({ ...appendOf(batch), entries }) + lineBytes(acceptedOf(batch));
  return perPut(batch, client, peer);
}
