/** The JSON form of Protocol Buffers; see binary_test.ts for where the samples come from. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ProtocolError } from "../../../src/base/errors.ts";
import {
  Compare,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "../../../src/wire/etcd/key_value_messages.ts";
import { LeaseKeepAliveRequest } from "../../../src/wire/etcd/lease_messages.ts";
import { decodeMessage, encodeMessage } from "../../../src/wire/protobuf/binary.ts";
import { fromJson, jsonChunks, parseJson, toJson } from "../../../src/wire/protobuf/json.ts";
import { bytesOfHex, etcdSamples, hexOf } from "./etcd_samples.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

describe("protobuf json", () => {
  it("reads and writes the same JSON as Google's implementation", () => {
    for (const { type, hex, json } of etcdSamples) {
      const value = decodeMessage(type, bytesOfHex(hex)) as never;
      assert.deepEqual(toJson(type, value), json);
      assert.equal([...jsonChunks(type, value)].join(""), JSON.stringify(toJson(type, value)));
      assert.equal(hexOf(encodeMessage(type, fromJson(type, json) as never)), hex);
    }
  });

  it("accepts camelCase and snake_case names, accepts integers and enums as numbers or strings, and ignores unknown fields", () => {
    const range = fromJson(RangeRequest, {
      rangeEnd: "_-8",
      sort_order: 2,
      sortTarget: "MOD",
      limit: 5,
      revision: "7",
      key: null,
      newer: { field: [1] },
    });
    assert.deepEqual(range, {
      ...decodeMessage(RangeRequest, new Uint8Array()),
      rangeEnd: bytesOfHex("ffef"),
      sortOrder: "DESCEND",
      sortTarget: "MOD",
      limit: 5,
      revision: 7,
    });
    assert.equal(fromJson(Compare, { version: 0 }).version, 0);
  });

  it("clamps large integers to MAX_SAFE_INTEGER, in JSON and in binary", () => {
    const limit = fromJson(RangeRequest, { limit: "9223372036854775807" });
    const bytes = decodeMessage(RangeRequest, bytesOfHex("18ffffffffffffffff7f"));
    assert.deepEqual([limit.limit, bytes.limit], new Array(2).fill(Number.MAX_SAFE_INTEGER));
  });

  it("keeps all digits of an id that is sent as a number", () => {
    const text = '{"name":"\\"1:1234567890123456789,","ID":-1234567890123456789}';
    const json = parseJson(text) as { readonly name: string };
    assert.equal(json.name, '"1:1234567890123456789,');
    assert.equal(fromJson(LeaseKeepAliveRequest, json).id, -1234567890123456789n);
    assert.deepEqual(parseJson("[0.1234567890123456789, 1e-1234567890123456789]"), [
      0.1234567890123456789,
      0,
    ]);
  });

  it("reports the cause and position of malformed input", () => {
    const wrong: [unknown, RegExp][] = [
      [[], /TxnRequest is an array, expected an object/],
      [{ compare: {} }, /TxnRequest.compare is an object .*, expected a list/],
      [{ compare: [{}, { key: "YQ=" }] }, /compare\[1\].key is not valid base64 at character 2/],
      [{ compare: [{ key: "a%" }] }, /at character 1/],
      [{ compare: [{ key: 5 }] }, /key is 5, expected base64/],
      [
        { compare: [{ target: "MODE" }] },
        /"MODE", expected one of VERSION, CREATE, MOD, VALUE, LEASE/,
      ],
      [{ compare: [{ lease: "9223372036854775808" }] }, /expected a signed 64-bit integer/],
      [{ compare: [{ version: 1.5 }] }, /version is 1.5, expected a signed 64-bit integer/],
      [
        { success: [{ request_put: { prev_kv: "true" } }] },
        /prev_kv is "true", expected true or false/,
      ],
    ];
    for (const [json, why] of wrong) {
      const error = thrownBy(() => fromJson(TxnRequest, json), ProtocolError);
      assert.match(error.message, why);
    }
    assert.throws(() => parseJson('{"key":'), /Invalid JSON: /);
    assert.throws(() => fromJson(PutRequest, null), /PutRequest is null, expected an object/);
    let deep: unknown = {};
    for (let depth = 0; depth < 51; depth += 1) deep = { success: [{ request_txn: deep }] };
    assert.throws(() => fromJson(TxnRequest, deep), /more than 100 messages deep/);
  });
});
