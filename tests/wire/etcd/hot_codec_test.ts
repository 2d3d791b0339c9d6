/** The hand-written fast path must agree with the table-driven codec. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import {
  HotResponses,
  readHotPut,
  readHotRange,
  readHotTransaction,
} from "../../../src/wire/etcd/hot_codec.ts";
import {
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../../src/wire/protobuf/binary.ts";

const prng = new Prng("hot codec");
const bytesOf = (length: number) => prng.fill(new Uint8Array(length)) as Uint8Array<ArrayBuffer>;
const LENGTHS = [1, 16, 127, 128, 300, 20_000];
const NUMBERS = [1, 127, 128, 2 ** 31 - 1, 2 ** 31, 2 ** 40 + 5, 2 ** 53 - 1];

describe("etcd messages on the fast path", () => {
  it("are decoded if they have only the common fields", () => {
    for (const length of LENGTHS) {
      const [key, value] = [bytesOf(length), bytesOf(length - 1)];
      const plain = encodeMessage(PutRequest, { key, value });
      assert.deepEqual(readHotPut(plain), decodeMessage(PutRequest, plain));
      const range = encodeMessage(RangeRequest, { key, serializable: length === 16 });
      assert.deepEqual(readHotRange(range), decodeMessage(RangeRequest, range));

      const put = { requestPut: { key, value } };
      const compare = { target: "MOD", key, modRevision: length ** 3 } as const;
      for (const failure of [[], [{ requestRange: { key } }]]) {
        const bytes = encodeMessage(TxnRequest, { compare: [compare], success: [put], failure });
        assert.deepEqual(readHotTransaction(bytes), decodeMessage(TxnRequest, bytes));
      }
    }
  });

  it("fall back to the general decoder unless they are a plain put, a single-key range or a simple compare-and-put", () => {
    const [key, other] = [bytesOf(5), bytesOf(6)];
    const puts = [{}, { value: key }, { key, lease: 5n }, { key, prevKv: true }];
    for (const put of puts) {
      assert.equal(readHotPut(encodeMessage(PutRequest, put)), null);
    }
    const ranges = [{}, { key, rangeEnd: other }, { key, limit: 1 }, { key, revision: 7 }];
    for (const range of ranges) {
      assert.equal(readHotRange(encodeMessage(RangeRequest, range)), null);
    }
    const compare = { target: "MOD", key, modRevision: 5 } as const;
    const success = [{ requestPut: { key, value: other } }];
    const failure = [{ requestRange: { key } }];
    const transactions = [
      { success, failure },
      { compare: [compare], failure },
      { compare: [compare, compare], success, failure },
      { compare: [{ ...compare, result: "GREATER" as const }], success },
      { compare: [{ ...compare, rangeEnd: other }], success },
      { compare: [compare], success: [...success, ...failure] },
      { compare: [compare], success: [{ requestPut: { key, lease: 1n } }] },
      { compare: [compare], success, failure: [{ requestRange: { key, limit: 1 } }] },
      { compare: [compare], success, failure: [...failure, ...failure] },
    ];
    for (const [at, transaction] of transactions.entries()) {
      const bytes = encodeMessage(TxnRequest, transaction);
      assert.equal(readHotTransaction(bytes), null, `transaction ${at}`);
    }
    const whole = encodeMessage(TxnRequest, { compare: [compare], success, failure });
    for (let end = 0; end < whole.length; end += 1) {
      const isAll = end === whole.length - 2 - 2 - 2 - key.length;
      assert.equal(readHotTransaction(whole.subarray(0, end)) !== null, isAll, `${end} bytes`);
    }
  });

  it("are encoded to the same bytes as by the general encoder", () => {
    const clusterId = 2n ** 64n - 5n;
    for (const memberId of [1n, 300n]) {
      const responses = new HotResponses({ clusterId, memberId });
      for (const revision of NUMBERS) {
        const header = { clusterId, memberId, revision, raftTerm: revision % 1000 + 1 };
        const { raftTerm } = header;
        assert.deepEqual(responses.put(revision, raftTerm), encodeMessage(PutResponse, { header }));
        const put = { responsePut: { header: { revision } } };
        assert.deepEqual(
          responses.transaction(revision, raftTerm),
          encodeMessage(TxnResponse, { header, succeeded: true, responses: [put] }),
        );
        const [key, value] = [bytesOf(revision % 90 + 1), bytesOf(revision % 300)];
        const item = { createRevision: revision, version: revision % 777 + 1, value };
        const found = { type: "get", found: true, revision, ...item } as const;
        const kvs = [{ ...item, key, modRevision: revision }];
        assert.deepEqual(
          responses.range(key, found, header),
          encodeMessage(RangeResponse, { header, kvs, count: 1 }),
        );
        const missing = { ...found, found: false };
        assert.deepEqual(
          responses.range(key, missing, header),
          encodeMessage(RangeResponse, { header }),
        );
      }
    }
  });
});
