/**
 * The fast-path codecs place fields at fixed offsets. These tests read their output by field name,
 * with the generated layouts. All values of a message differ, so two swapped fields are detected.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as layouts from "../../../src/wire/format/generated/layouts.ts";
import type { BodyLayout } from "../../../src/wire/format/message_check.ts";
import { type StructView, viewFlat, viewFramed } from "../../../src/wire/format/struct_view.ts";
import { decodeClientMessage } from "../../../src/wire/messages/client_codec.ts";
import type { ClientMessage } from "../../../src/wire/messages/client_messages.ts";
import {
  decodeKvResult,
  encodeGet,
  encodeKvResult,
  encodePlainPut,
} from "../../../src/wire/key_value/kv_codec.ts";
import type { KvResult } from "../../../src/wire/key_value/kv_messages.ts";
import { decodeKvCommand, decodeKvQuery } from "../../../src/wire/key_value/kv_request_decoder.ts";
import { decodePeerFrame, encodePeerMessage } from "../../../src/core/transport/peer_codec.ts";
import { appendEntries, bytesOf, countingBytes, encodeClient, records } from "../wire_samples.ts";

/** Returns the fields by their schema names. Omits the checksum, zeros and null pointers. */
function fieldsOf(view: StructView, body: BodyLayout): Record<string, unknown> {
  const found: Record<string, unknown> = {};
  for (const field of [...body.fields, ...body.unchecked]) {
    if (field.name === "checksum") continue;
    if (field.tag >= 0 && field.tag !== view.uint16(body.tagByte)) continue;
    if ("slot" in field && !view.has(field.slot)) continue;
    let value: unknown;
    if (field.kind === "group") value = fieldsOf(view, field.body);
    else if (field.kind === "struct") value = fieldsOf(view.struct(field.slot), field.layout.body);
    else if (field.kind === "structList") {
      value = view.structs(field.slot).map((one) => fieldsOf(one, field.layout.body));
    } else if ("slot" in field) value = view.data(field.slot);
    else if (field.kind === "integer") value = view.integer(field.byte);
    else if (field.kind === "enum") value = field.values[view.uint16(field.byte)];
    else if (field.kind !== "void") value = view[field.kind](field.offset);
    if (value) found[field.name] = value;
  }
  return found;
}

const key = bytesOf("key");
const value = bytesOf("value");

describe("the fast path agrees with the schema for", () => {
  const { clientClientMessageLayout: client, peerPeerMessageLayout: peer } = layouts;

  const clientBodies = {
    propose: { commandId: countingBytes(16), command: value },
    query: { consistency: "stale", maxAgeMs: 3, query: value },
    proposeAnswer: { index: 2, term: 3, duplicate: true, result: value },
    queryAnswer: { servedBy: 2, index: 3, ageMs: 4, result: value },
    watchAnswer: { servedBy: 2, others: [3], result: value },
  };
  for (const [type, body] of Object.entries(clientBodies)) {
    it(type, () => {
      const message = { type, correlationId: 9, ...body } as ClientMessage;
      const frame = encodeClient(message);
      const stored = "others" in body
        ? { ...body, others: Uint8Array.of(3, 0, 0, 0, 0, 0, 0, 0) }
        : body;
      assert.deepEqual(fieldsOf(viewFramed(frame, client), client.body), {
        requestId: 9,
        [type]: stored,
      });
      assert.deepEqual(decodeClientMessage(frame), message);
    });
  }

  it("appendEntriesRequest", () => {
    const numbers = { prevLogIndex: 10, prevLogTerm: 2, leaderCommit: 3, readSequence: 4 };
    const body = { ...numbers, session: 5, provenToken: 6, isNotice: true };
    const entries = records(11, [value]);
    const range = { ...appendEntries(1).entries!, firstIndex: 11, lastIndex: 11 };
    const envelope = { type: "appendEntriesRequest", term: 9 } as const;
    const frame = encodePeerMessage({ ...envelope, ...body, entries: range }, [entries]);
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), {
      term: 9,
      appendEntriesRequest: { ...body, entryCount: 1, entries },
    });
    assert.deepEqual(decodePeerFrame(frame), {
      ...envelope,
      ...body,
      entryCount: 1,
      records: entries,
    });
  });

  it("an accepted appendEntriesResponse", () => {
    const common = { readSequence: 2, session: 3, promiseMs: 4 };
    const accepted = { matchIndex: 5, ageToken: 6, isApplyBehind: true } as const;
    const envelope = { type: "appendEntriesResponse", term: 9, accepted: true } as const;
    const message = { ...envelope, ...common, ...accepted, storageFull: false };
    const frame = encodePeerMessage(message);
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), {
      term: 9,
      appendEntriesResponse: { ...common, accepted },
    });
    assert.deepEqual(decodePeerFrame(frame), message);
  });

  it("a keepalive (signOfLife)", () => {
    const signOfLife = { receivedBytes: 2, intervalMs: 3 };
    const frame = encodePeerMessage({ type: "signOfLife", ...signOfLife });
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), { signOfLife });
    assert.deepEqual(decodePeerFrame(frame), { type: "signOfLife", ...signOfLife });
  });

  it("a keepalive with the acceptance and the disk space", () => {
    const signOfLife = { receivedBytes: 2, intervalMs: 3 };
    const state = { acceptance: "full", diskBytes: 2 ** 40 } as const;
    const frame = encodePeerMessage({ type: "signOfLife", ...signOfLife, ...state });
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), {
      signOfLife: { ...signOfLife, acceptance: 1, diskScale: 40 * 1024 },
    });
    assert.deepEqual(decodePeerFrame(frame), { type: "signOfLife", ...signOfLife, ...state });
    const unknown = encodePeerMessage({ type: "signOfLife", ...signOfLife, diskBytes: Infinity });
    assert.deepEqual(decodePeerFrame(unknown), { type: "signOfLife", ...signOfLife });
  });

  it("a keepalive with a candidacy", () => {
    const signOfLife = { receivedBytes: 2, intervalMs: 3 };
    const candidacy = {
      leaderPriority: "high",
      connectedVoters: 4,
      declinesLeadership: true,
    } as const;
    const frame = encodePeerMessage({ type: "signOfLife", ...signOfLife, candidacy });
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), {
      signOfLife: { ...signOfLife, ...candidacy, leaderPriority: 2 },
    });
    assert.deepEqual(decodePeerFrame(frame), { type: "signOfLife", ...signOfLife, candidacy });
  });

  it("the keepalive of a node that lacks space and memory", () => {
    const signOfLife = { receivedBytes: 2, intervalMs: 3, isOverdrawn: true, lacksMemory: true };
    const frame = encodePeerMessage({ type: "signOfLife", ...signOfLife });
    assert.deepEqual(fieldsOf(viewFramed(frame, peer), peer.body), { signOfLife });
    assert.deepEqual(decodePeerFrame(frame), { type: "signOfLife", ...signOfLife });
  });

  it("a keepalive with a candidacy, in the shorter layout of release 0.7.0", () => {
    const current = layouts.peerSignOfLifeLayout;
    const added = [
      "leaderPriority",
      "connectedVoters",
      "declinesLeadership",
      "isOverdrawn",
      "lacksMemory",
    ];
    const unchecked = current.body.unchecked.filter(({ name }) => !added.includes(name));
    const layout = { ...current, dataWords: 2, body: { ...current.body, unchecked } };
    const fields = peer.body.fields.map((field) =>
      field.name === "signOfLife" ? { ...field, layout } : field
    );
    const older = { ...peer, body: { ...peer.body, fields } };
    const signOfLife = { receivedBytes: 2, intervalMs: 3 };
    const frame = encodePeerMessage({
      type: "signOfLife",
      ...signOfLife,
      acceptance: "full",
      diskBytes: 2 ** 40,
      candidacy: { leaderPriority: "high", connectedVoters: 4, declinesLeadership: true },
    });
    assert.deepEqual(fieldsOf(viewFramed(frame, older), older.body), {
      signOfLife: { ...signOfLife, acceptance: 1, diskScale: 40 * 1024 },
    });
  });

  it("a plain put and a get", () => {
    const { kvCommandLayout: command, kvQueryLayout: query } = layouts;
    const put = encodePlainPut(key, value);
    assert.deepEqual(fieldsOf(viewFlat(put, command), command.body), { put: { key, value } });
    assert.deepEqual(decodeKvCommand(put), {
      type: "put",
      key,
      value,
      condition: { type: "none" },
      returnPrevious: false,
    });
    assert.deepEqual(fieldsOf(viewFlat(encodeGet(key), query), query.body), { get: { key } });
    assert.deepEqual(decodeKvQuery(encodeGet(key)), { type: "get", key });
  });

  it("the results of a put, a get and a watch", () => {
    const get = { found: true, createRevision: 2, version: 3, value };
    const entry = { revision: 2, createRevision: 3, version: 4, leaseId: 5, key, value };
    const previous = { ...entry, revision: 6 };
    const change = { op: "expire", previous } as const;
    const results: readonly (readonly [KvResult, object])[] = [
      [{ type: "put", revision: 9, created: true, previous: null }, { put: { created: true } }],
      [{ type: "get", revision: 9, ...get }, { get }],
      [
        {
          type: "changes",
          revision: 9,
          changes: [{ ...change, ...entry, deadlineMs: 7 * 2 ** 32 + 8 }],
        },
        { changes: [{ ...change, entry, deadlineHigh: 7, deadlineLow: 8 }] },
      ],
    ];
    const layout = layouts.kvResultLayout;
    for (const [result, member] of results) {
      const bytes = encodeKvResult(result);
      assert.deepEqual(fieldsOf(viewFlat(bytes, layout), layout.body), { revision: 9, ...member });
      assert.deepEqual(decodeKvResult(bytes), result);
    }
  });
});
