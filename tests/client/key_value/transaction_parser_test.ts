/** Each document goes through both entrances: `raft txn` and the body of `POST /v1/txn`. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeTransaction, type Transaction } from "../../../src/client/key_value/transaction.ts";
import { parseTransaction } from "../../../src/server/gateways/api/json_forms.ts";
import { FakeCluster } from "../../cli/fake_cluster.ts";
import { FakeHost } from "../../cli/fake_host.ts";
import { runLine } from "../../cli/run_line.ts";

const encoder = new TextEncoder();

/** Returns the exit code of `raft txn`, and the transactions that it sent. */
async function runTxn(bytes: Uint8Array): Promise<{ exit: number; sent: Transaction[] }> {
  const [host, cluster] = [new FakeHost(), new FakeCluster()];
  const sent: Transaction[] = [];
  Object.assign(cluster.keyValue, {
    transaction: (transaction: Transaction) => {
      sent.push(transaction);
      return Promise.resolve({ succeeded: true, revision: 1, results: [] });
    },
  });
  host.files.contents.set("input", bytes);
  return { exit: (await runLine("txn input", { host, cluster })).exit, sent };
}

const step = (json: string): string => `{"then":[${json}]}`;

const ACCEPTED: readonly (readonly [string, Transaction])[] = [
  ["{}", {}],
  ['\ufeff{\r\n\t"then": [{"get": "a"}]\r\n}\r\n', { then: [{ get: "a" }] }],
  [
    step('{"put":"_w","keyEncoding":"base64","value":"YW\\nJj ZA==","encoding":"base64"}'),
    { then: [{ put: Uint8Array.of(255), value: "abcd" }] },
  ],
  [step('{"get":"YQ==","keyEncoding":"base64","encoding":"base64"}'), { then: [{ get: "a" }] }],
  [step('{"get":"\\ud83d\\udcff","revision":0}'), { then: [{ get: "\u{1f4ff}" }] }],
  [
    step('{"put":"a","value":"{\\"a\\":1,\\"a\\":2}","ttlMs":1e3}'),
    { then: [{ put: "a", value: '{"a":1,"a":2}', lifetime: { type: "ttl", ttlMs: 1000 } }] },
  ],
  [
    step('{"put":"a","value":"","leaseId":0,"keepLifetime":null}'),
    { then: [{ put: "a", value: "", lifetime: { type: "lease", leaseId: 0 } }] },
  ],
  [
    step('{"list":"","limit":0,"withValues":null,"order":{"by":"value","descending":null}}'),
    { then: [{ list: "", order: { by: "value", descending: false } }] },
  ],
  [
    step('{"compare":[{"prefix":"p","leaseId":0}],"else":[{"delete":"a","returnPrevious":null}]}'),
    { then: [{ compare: [{ prefix: "p", leaseId: 0 }], else: [{ delete: "a" }] }] },
  ],
  [
    step('{"delete":"a","returnPrevious":1},{"list":"","withValues":0}'),
    { then: [{ delete: "a", returnPrevious: true }, { list: "", withValues: false }] },
  ],
];

/** Each document has the path of the field that its error must name. */
const REJECTED: readonly (readonly [string, string])[] = [
  [step('{"deletePrefix":"p/","limit":1}'), '"limit" in then.0'],
  [step('{"put":"a","value":"1","revision":9}'), '"revision" in then.0'],
  [step('{"delete":"a","revision":9,"limit":1,"withValues":true}'), '"revision" in then.0'],
  [step('{"delete":"a","value":"1"}'), '"value" in then.0'],
  [step('{"delete":"YQ==","encoding":"base64"}'), '"encoding" in then.0'],
  ['{"compare":[{"key":"YQ==","encoding":"base64","exists":false}]}', '"encoding" in compare.0'],
  [step('{"put":"YQ==","encoding":"base64","keepValue":true}'), '"encoding" in then.0'],
  [step('{"delete":"a","deletePrefix":"p/"}'), '"deletePrefix" in then.0'],
  [step('{"get":"a","ttlMs":5}'), '"ttlMs" in then.0'],
  [step('{"put":"a","value":"1","compare":[]}'), '"compare" in then.0'],
  [step('{"else":[{"list":"","order":{"by":"key","desc":true}}]}'), "then.0.else.0.order"],
  [step('{"put":"a","value":"1","keepLifetime":"false"}'), "then.0.keepLifetime"],
  [step('{"put":"a","value":"1","ttlMs":5,"leaseId":5}'), "then.0"],
  [step('{"put":"a","value":"\\ud800"}'), "then.0.value"],
  [step('{"get":"?","keyEncoding":"base64"}'), "then.0.get"],
  [step('{"get":"a","__proto__":{}}'), '"__proto__" in then.0'],
  ['{"compare":[{"key":"a","exists":true}],"then":[],"compare":[]}', '"compare"'],
  [step('{"then":[{"delete":"a","\\u0064elete":"b"}]}'), '"delete"'],
  [step('{"list":"","order":{"by":"key","by":"value"}}'), '"by"'],
];

describe("parseTransactionJson", () => {
  it("gives raft txn and the HTTP API the same transaction", async () => {
    for (const [json, transaction] of ACCEPTED) {
      const bytes = encoder.encode(json);
      const both = [...(await runTxn(bytes)).sent, parseTransaction(bytes)];
      const expected = encodeTransaction(transaction);
      assert.deepEqual(both.map(encodeTransaction), [expected, expected], json);
    }
  });

  it("makes raft txn and the HTTP API reject a field that is misplaced, invalid or repeated", async () => {
    for (const [json, path] of REJECTED) {
      const bytes = encoder.encode(json);
      assert.deepEqual(await runTxn(bytes), { exit: 2, sent: [] }, json);
      const message = new RegExp(path);
      assert.throws(() => parseTransaction(bytes), { code: "invalid_request", message }, json);
    }
  });

  it("reads a lone surrogate as a raw byte only in raft txn, like its other input", async () => {
    const bytes = encoder.encode(step('{"get":"\\udcff"}'));
    assert.deepEqual((await runTxn(bytes)).sent, [{ then: [{ get: Uint8Array.of(255) }] }]);
    assert.throws(() => parseTransaction(bytes), { code: "invalid_request" });
  });

  it("makes raft txn reject CR line endings that would turn its steps into a comment", async () => {
    assert.deepEqual(await runTxn(encoder.encode("# a\rthen put a 1\r")), { exit: 2, sent: [] });
  });

  it("makes raft txn and the HTTP API reject truncated UTF-16 and excessive nesting", async () => {
    const inputs = [
      [Uint8Array.of(0xff, 0xfe, 0x7b, 0, 0x7d), "invalid_request"],
      [encoder.encode('{"then":['.repeat(5_000) + "]}".repeat(5_000)), "too_large"],
    ] as const;
    for (const [bytes, code] of inputs) {
      assert.deepEqual(await runTxn(bytes), { exit: 2, sent: [] });
      assert.throws(() => parseTransaction(bytes), { code });
    }
  });
});
