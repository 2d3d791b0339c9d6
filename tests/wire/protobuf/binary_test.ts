/**
 * The Protocol Buffers binary format. The reference is tests/testdata/etcd/messages.json: random
 * messages encoded by Google's Python implementation.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ProtocolError } from "../../../src/base/errors.ts";
import { MESSAGE_ITEMS_MAX } from "../../../src/base/limits.ts";
import {
  Compare,
  type KeyValue,
  PutRequest,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../../src/wire/etcd/key_value_messages.ts";
import { LeaseGrantRequest } from "../../../src/wire/etcd/lease_messages.ts";
import { WatchCreateRequest, WatchRequest } from "../../../src/wire/etcd/watch_messages.ts";
import { decodeMessage, encodeChunks, encodeMessage } from "../../../src/wire/protobuf/binary.ts";
import { EncodedItems } from "../../../src/wire/protobuf/encoded_items.ts";
import { jsonChunks, toJson } from "../../../src/wire/protobuf/json.ts";
import type { Sendable } from "../../../src/wire/protobuf/message_type.ts";
import { bytesOfHex, etcdSamples, hexOf } from "./etcd_samples.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

function refuses(type: Parameters<typeof decodeMessage>[0], hex: string, why: RegExp): void {
  const error = thrownBy(() => decodeMessage(type, bytesOfHex(hex)), ProtocolError);
  assert.match(error.message, why);
}

describe("protobuf binary", () => {
  it("shares large values between a message and its chunks", () => {
    const value = new Uint8Array(20_000).fill(7);
    const key = Uint8Array.of(1);
    const response = { kvs: [{ key, value, lease: 5n }, { key, value: key }, { key, value }] };
    const chunks = encodeChunks(RangeResponse, response);
    assert.equal(chunks.filter((chunk) => chunk === value).length, 2);
    assert.equal(chunks.map(hexOf).join(""), hexOf(encodeMessage(RangeResponse, response)));
  });

  it("reads and writes the same bytes as Google's implementation", () => {
    for (const { type, hex } of etcdSamples) {
      assert.equal(hexOf(encodeMessage(type, decodeMessage(type, bytesOfHex(hex)) as never)), hex);
    }
  });

  it("gives absent fields their default values", () => {
    assert.deepEqual(decodeMessage(PutRequest, new Uint8Array()), {
      key: new Uint8Array(),
      value: new Uint8Array(),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
  });

  it("omits default values except in a oneof field", () => {
    assert.equal(hexOf(encodeMessage(Compare, { version: 0 })), "2000");
    assert.equal(hexOf(encodeMessage(RangeRequest, { limit: 0, sortOrder: "NONE" })), "");
    assert.equal(hexOf(encodeMessage(WatchRequest, { progressRequest: {} })), "1a00");
  });

  it("keeps the last value of a duplicate field, and merges embedded messages", () => {
    assert.equal(decodeMessage(RangeRequest, bytesOfHex("18011802")).limit, 2);
    const compare = decodeMessage(Compare, bytesOfHex("20073a0161"));
    assert.deepEqual([compare.version, compare.value], [undefined, bytesOfHex("61")]);
    const { createRequest } = decodeMessage(WatchRequest, bytesOfHex("0a030a01610a021801"));
    assert.deepEqual([createRequest?.key, createRequest?.startRevision], [bytesOfHex("61"), 1]);
  });

  it("writes pre-encoded items the same way as plain items", () => {
    const items = ["a", "b", "c"].map((key) => ({
      key: new TextEncoder().encode(key),
      version: 1,
    }));
    const answer = (kvs: Sendable<RangeResponse>["kvs"]): Sendable<TxnResponse> => ({
      succeeded: true,
      responses: [{ responseRange: { kvs, count: 3 } }, { responsePut: {} }],
    });
    const encoded = new EncodedItems<KeyValue>(
      [items.slice(0, 2), [], items.slice(2)].map((kvs) => encodeMessage(RangeResponse, { kvs })),
    );
    const wanted = hexOf(encodeMessage(TxnResponse, answer(items)));
    assert.equal(hexOf(encodeMessage(TxnResponse, answer(encoded))), wanted);
    const text = [...jsonChunks(TxnResponse, answer(encoded))].join("");
    assert.equal(text, JSON.stringify(toJson(TxnResponse, answer(items))));
  });

  it("allocates exactly the needed size for a long message", () => {
    const value = new Uint8Array(1_000);
    const kvs = Array.from({ length: 1_100 }, () => ({ value }));
    for (let i = 0; i < 2; i += 1) {
      const encoded = encodeMessage(RangeResponse, { kvs });
      assert.equal(encoded.buffer.byteLength, encoded.length);
    }
  });

  it("reads both packed and unpacked repeated integers", () => {
    for (const hex of ["2a020001", "28002801", "28002a0101"]) {
      const { filters } = decodeMessage(WatchCreateRequest, bytesOfHex(hex));
      assert.deepEqual(filters, ["NOPUT", "NODELETE"]);
    }
  });

  it("skips unknown fields of every wire type", () => {
    // Fields 100 to 104: varint, fixed64, length-delimited, nested groups, fixed32.
    const unknown = "a00605" + "a9060102030405060708" + "b206027878" + "bb0608050b0cbc06" +
      "c50601020304";
    assert.equal(decodeMessage(RangeRequest, bytesOfHex(`${unknown}1802`)).limit, 2);
  });

  it("keeps all 64 bits of ids, and their sign", () => {
    for (const id of [-1n, -(2n ** 63n), 2n ** 63n - 1n, 2n ** 53n + 1n]) {
      assert.equal(
        decodeMessage(LeaseGrantRequest, encodeMessage(LeaseGrantRequest, { id })).id,
        id,
      );
    }
  });

  it("reports the cause and position of malformed input", () => {
    refuses(PutRequest, "0a05616263", /ends 2 bytes too soon, at byte 2$/);
    refuses(PutRequest, "18ff", /ends within an integer, at byte 2$/);
    refuses(PutRequest, "18ffffffffffffffffffff01", /more than 10 bytes/);
    refuses(PutRequest, "0801", /PutRequest.key has wire type 0, expected 2/);
    refuses(PutRequest, "0000", /PutRequest has an invalid field number/);
    refuses(RangeRequest, "2809", /sort_order has no enum value 9/);
    refuses(PutRequest, "bc06", /wire type 4/);
  });

  it("limits nesting depth and item count, even in a small message", () => {
    let deep: Uint8Array = new Uint8Array();
    for (let depth = 0; depth < 51; depth += 1) {
      deep = encodeMessage(TxnRequest, {
        success: [{ requestTxn: decodeMessage(TxnRequest, deep) }],
      });
    }
    assert.throws(() => decodeMessage(TxnRequest, deep), /more than 100 messages deep/);
    // Each filter takes one byte here.
    const many = new Uint8Array(4 + MESSAGE_ITEMS_MAX + 1);
    many.set(bytesOfHex("2a818010"));
    assert.throws(() => decodeMessage(WatchCreateRequest, many), /more than 262144 items/);
  });
});
