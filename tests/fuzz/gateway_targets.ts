/** Fuzz targets for the input of etcd clients: HTTP/1 requests, protobuf and protobuf JSON. */
import assert from "node:assert/strict";
import { ProtocolError } from "../../src/base/errors.ts";
import {
  Http1Error,
  type RequestPart,
  RequestReader,
} from "../../src/server/gateways/http/http1/request_reader.ts";
import { readHotPut, readHotRange, readHotTransaction } from "../../src/wire/etcd/hot_codec.ts";
import { PutRequest, RangeRequest, TxnRequest } from "../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../src/wire/protobuf/binary.ts";
import { fromJson, parseJson, toJson } from "../../src/wire/protobuf/json.ts";
import type { MessageType } from "../../src/wire/protobuf/message_type.ts";
import { bytesOf } from "../wire/wire_samples.ts";
import type { Target } from "./fuzzer.ts";

/** A transaction, nested two levels deep, with every field type that requests use. */
const transaction = {
  compare: [
    { key: bytesOf("a"), target: "MOD", result: "LESS", modRevision: 2 ** 40 },
    { key: bytesOf("b"), target: "LEASE", lease: -5n, rangeEnd: bytesOf("c") },
  ],
  success: [{
    requestTxn: {
      success: [{ requestPut: { key: bytesOf("a"), value: bytesOf("value"), prevKv: true } }],
      failure: [{ requestRange: { key: bytesOf("a"), limit: 300, sortOrder: "DESCEND" } }],
    },
  }],
  failure: [{ requestDeleteRange: { key: bytesOf("a") } }],
} as const;

const jsonWords = [
  ...['"', "{", "}", "[", "]", ":", ",", "null", "-1", "1e999", "0.5", "12345678901234567890"],
  ...['"MOD"', '"request_range"', '"requestRange"', '"__proto__"', '"====",', "\\u0000", "_-"],
];

const httpWords = [
  ...["\r\n", "\n", "\r", " ", "\t", ":", ",", ";", "0", "5", "-1", "\r\n\r\n", "http://a"],
  ...["Content-Length: 5\r\n", "Transfer-Encoding: chunked\r\n", "Connection: close\r\n"],
];

const requests = [
  "GET /version HTTP/1.1\r\nHost: node\r\n\r\nGET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
  "POST /v3/kv/range HTTP/1.1\r\nHost: node\r\nContent-Length: 5\r\n\r\nhello",
  "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\nA;b=c\r\n" +
  "0123456789\r\n0\r\nLast: one\r\n\r\n",
];

function readRequests(input: Uint8Array, chunkBytes: number): RequestPart[] {
  const reader = new RequestReader();
  const parts: RequestPart[] = [];
  for (let start = 0; start < input.length; start += chunkBytes) {
    reader.push(input.subarray(start, start + chunkBytes));
    for (let part = reader.next(); part !== null; part = reader.next()) parts.push(part);
  }
  return parts;
}

const [key, value] = [bytesOf("key"), bytesOf("value")];
const hotTransaction = {
  compare: [{ target: "MOD", key, modRevision: 300 }],
  success: [{ requestPut: { key, value } }],
  failure: [{ requestRange: { key } }],
} as const;

/** Checks that the fast-path decoders agree with the table-driven decoder. */
function readHotRequests(input: Uint8Array): void {
  const isSame = <Value>(type: MessageType<Value>, read: Value | null): void => {
    if (read !== null) assert.deepEqual(read, decodeMessage(type, input));
  };
  isSame(PutRequest, readHotPut(input));
  isSame(RangeRequest, readHotRange(input));
  isSame(TxnRequest, readHotTransaction(input));
}

export const gatewayTargets: readonly Target[] = [
  {
    name: "protobuf",
    samples: () => [encodeMessage(TxnRequest, transaction)],
    read: (input) => decodeMessage(TxnRequest, input),
    write: (value: TxnRequest) => encodeMessage(TxnRequest, value),
    refusals: [ProtocolError],
  },
  {
    name: "etcd-hot-request",
    samples: () => [
      encodeMessage(PutRequest, { key, value }),
      encodeMessage(RangeRequest, { key, serializable: true }),
      encodeMessage(TxnRequest, hotTransaction),
    ],
    read: readHotRequests,
    refusals: [],
  },
  {
    name: "protobuf-json",
    samples: () => [bytesOf(JSON.stringify(toJson(TxnRequest, transaction)))],
    words: jsonWords,
    read: (input) => fromJson(TxnRequest, parseJson(new TextDecoder().decode(input))),
    write: (value: TxnRequest) => bytesOf(JSON.stringify(toJson(TxnRequest, value))),
    refusals: [ProtocolError],
  },
  {
    name: "http1-request",
    samples: () => requests.map((request) => bytesOf(request)),
    words: httpWords,
    read: (input) => {
      readRequests(input, Math.ceil(input.length / 16));
      readRequests(input, input.length);
    },
    refusals: [Http1Error],
  },
];
