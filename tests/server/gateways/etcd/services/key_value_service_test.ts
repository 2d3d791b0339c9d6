import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { pathToFileURL } from "node:url";
import type { EtcdCalls } from "../../../../../src/server/gateways/etcd/etcd_calls.ts";
import { EtcdError, etcdError } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import { toKvRange } from "../../../../../src/server/gateways/etcd/key_value/key_value_requests.ts";
import { PromisedReply } from "../../../../../src/server/gateways/etcd/protocols/promised_reply.ts";
import {
  asConditionalPut,
  KEY_VALUE_CALLS,
} from "../../../../../src/server/gateways/etcd/services/key_value_service.ts";
import { KEY_BYTES_MAX } from "../../../../../src/base/limits.ts";
import { RangeRequest, TxnRequest } from "../../../../../src/wire/etcd/key_value_messages.ts";
import { NO_CONDITION } from "../../../../../src/wire/key_value/kv_messages.ts";
import { decodeMessage, encodeMessage } from "../../../../../src/wire/protobuf/binary.ts";
import type { Sendable } from "../../../../../src/wire/protobuf/message_type.ts";
import { fromGateway, readSteps, toGateway } from "../etcd_transcript.ts";
import { JsonClient } from "../json_client.ts";
import { temporaryFolder } from "../../../../kit/temporary_folder.ts";

const PUT = { type: "put", condition: NO_CONDITION, returnPrevious: false } as const;
const DELETE_ALL = { type: "deletePrefix", prefix: new Uint8Array(0), dryRun: false } as const;

interface RangeJson {
  readonly kvs: readonly { readonly key: string }[];
  readonly count: string;
  readonly more?: boolean;
}

const SERVICE = new URL(
  "../../../../../src/server/gateways/etcd/services/key_value_service.ts",
  import.meta.url,
);
const TRANSCRIPT = new URL("../../../../testdata/etcd/keys.txt", import.meta.url);

/** Loads a copy of the service whose `checkPut` and `checkRange` deny the key "secret". */
async function serviceWithRule(): Promise<EtcdCalls> {
  const rule =
    'if (String.fromCharCode(...$1.key) === "secret") throw etcdError("permissionDenied");';
  const source = readFileSync(SERVICE, "utf8")
    .replace(/^(?:export )?function check(?:Put|Range)\((\w+).*\{$/gm, `$& ${rule}`)
    .replace(/(?<=from ")\.[^"]+/g, (path) => new URL(path, SERVICE).href);
  using folder = temporaryFolder();
  writeFileSync(join(folder.path, "service.mts"), source);
  return (await import(pathToFileURL(join(folder.path, "service.mts")).href)).KEY_VALUE_CALLS;
}

describe("KV", () => {
  it("returns exactly the responses recorded from etcd", async () => {
    const client = new JsonClient();
    for (const { call, request, response } of readSteps(readFileSync(TRANSCRIPT, "utf8"))) {
      const found = await client.call(KEY_VALUE_CALLS, `kv/${call}`, toGateway(request));
      assert.deepEqual(fromGateway(found), response, `${call} ${JSON.stringify(request)}`);
    }
  });

  it("applies the access checks (checkPut and checkRange) even to a plain Put and a single-key Range", async () => {
    const service = await serviceWithRule();
    const client = new JsonClient();
    const denied = { code: 7, message: "etcdserver: permission denied" };
    for (const path of ["kv/put", "kv/range"]) {
      assert.deepEqual(await client.call(service, path, { key: btoa("secret") }), denied);
    }
    assert.equal(client.replica.store.keyCount, 0);
    await client.call(service, "kv/put", { key: btoa("open") });
    assert.equal(client.replica.store.keyCount, 1);
  });

  it("returns the same single-key Range on the fast and the general path", async () => {
    const client = new JsonClient();
    const call = (name: string, request: object) =>
      client.call(KEY_VALUE_CALLS, `kv/${name}`, request);
    const granted = await client.command({ type: "leaseGrant", ttlMs: 60_000 });
    assert.equal(granted.type, "lease");
    await call("put", { key: btoa("leased"), value: btoa("1"), lease: granted.lease.id });
    await call("put", { key: btoa("plain"), value: btoa("2") });
    for (const name of ["leased", "plain", "missing", "long".repeat(KEY_BYTES_MAX)]) {
      const key = btoa(name);
      assert.deepEqual(await call("range", { key }), await call("range", { key, limit: 1 }));
    }
  });

  it("converts a transaction to a conditional put only if it compares one key's mod revision for equality and then puts that key", () => {
    const [key, other] = [Uint8Array.of(1), Uint8Array.of(2)];
    const putOf = (request: Sendable<TxnRequest>) =>
      asConditionalPut(decodeMessage(TxnRequest, encodeMessage(TxnRequest, request)));
    const compare = { target: "MOD", key, modRevision: 5 } as const;
    const success = [{ requestPut: { key, value: other } }];
    const failure = [{ requestRange: { key } }];
    const put = { ...PUT, key, value: other, condition: { type: "revision", revision: 5 } };
    assert.deepEqual(putOf({ compare: [compare], success, failure }), put);
    assert.deepEqual(putOf({ compare: [compare], success }), put);
    const others: readonly Sendable<TxnRequest>[] = [
      { success, failure },
      { compare: [compare], failure },
      { compare: [compare, compare], success, failure },
      { compare: [{ ...compare, result: "GREATER" }], success },
      { compare: [{ ...compare, target: "CREATE" }], success },
      { compare: [{ ...compare, modRevision: -1 }], success },
      { compare: [{ ...compare, key: other }], success },
      { compare: [{ ...compare, rangeEnd: other }], success },
      { compare: [compare], success: [...success, ...failure] },
      { compare: [compare], success: [{ requestPut: { key, lease: 1n } }] },
      { compare: [compare], success, failure: success },
      { compare: [compare], success, failure: [{ requestRange: { key: other } }] },
      { compare: [compare], success, failure: [{ requestRange: { key, limit: 1 } }] },
      { compare: [compare], success, failure: [...failure, ...failure] },
    ];
    for (const [at, request] of others.entries()) assert.equal(putOf(request), null, `${at}`);
  });

  it("sends no further command after a failed transaction compare if the client has disconnected", async () => {
    const client = new JsonClient();
    const key = Uint8Array.of(1);
    await client.command({ ...PUT, key, value: key });
    const propose = client.propose.bind(client);
    const held: (() => void)[] = [];
    client.propose = (command, taker) => void held.push(() => propose(command, taker));
    const reply = new PromisedReply(KEY_VALUE_CALLS.unary!["etcdserverpb.KV/Txn"]!);
    const create = encodeMessage(TxnRequest, {
      compare: [{ target: "MOD", key, modRevision: 0 }],
      success: [{ requestPut: { key } }],
    });
    const response = reply.run(client, decodeMessage(TxnRequest, create));
    // The call must fail. Otherwise it would never be counted as finished.
    const ended = assert.rejects(response, EtcdError);
    reply.abort();
    held.shift()!();
    await client.clock.runUntilIdle();
    assert.equal(held.length, 0);
    await ended;
  });

  it("reads all keys from the start key if the range end is present but empty", () => {
    // Node client libraries send an empty range end, and etcd accepts it.
    const endOf = (...end: number[]) =>
      toKvRange(decodeMessage(RangeRequest, Uint8Array.of(0x0a, 1, 97, ...end))).keys.end;
    assert.deepEqual([endOf(), endOf(0x12, 0)], [new Uint8Array(0), new Uint8Array(1)]);
  });

  it("fails a transaction that compares a lease if the lease lookup fails, instead of treating the lease as missing", async () => {
    const client = new JsonClient();
    client.beforeQuery = () => {
      throw etcdError("noLeader");
    };
    const compare = [{ key: "YQ==", target: "LEASE", lease: "77" }];
    const success = [{ requestPut: { key: "YQ==" } }];
    const response = await client.call(KEY_VALUE_CALLS, "kv/txn", { compare, success });
    assert.deepEqual(response, { code: 14, message: "etcdserver: no leader" });
  });

  it("reads linearizably if the node has not applied the requested revision", async () => {
    const client = new JsonClient();
    const key = btoa("a");
    await client.call(KEY_VALUE_CALLS, "kv/put", { key });
    const asked: boolean[] = [];
    const ask = client.queryTo.bind(client);
    client.queryTo = (query, isSerializable, taker) => {
      asked.push(isSerializable);
      ask(query, isSerializable, taker);
    };
    for (const revision of [0, 2, 3]) {
      const range = { key, revision, serializable: true };
      await client.call(KEY_VALUE_CALLS, "kv/range", range);
      await client.call(KEY_VALUE_CALLS, "kv/txn", { success: [{ request_range: range }] });
    }
    assert.deepEqual(asked, [true, true, true, true, false, false]);
  });

  it("rejects reads below the compacted revision, even in a write transaction", async () => {
    const client = new JsonClient();
    const key = btoa("a");
    const call = (name: string, request: object) =>
      client.call(KEY_VALUE_CALLS, `kv/${name}`, request);
    for (let count = 0; count < 5; count += 1) await call("put", { key });
    const compacted = client.node.lastRevision - 1;
    await call("compaction", { revision: `${compacted}` });
    const codes: unknown[] = [];
    for (const revision of [compacted - 1, compacted]) {
      const requestRange = { key, revision: `${revision}` };
      const write = [{ requestRange }, { requestPut: { key: btoa("b") } }];
      const never = [{ key, target: "VERSION", version: "0" }];
      const answers = [
        await call("range", requestRange),
        await call("txn", { success: write }),
        await call("txn", { compare: never, success: write }),
      ];
      codes.push(answers.map((response) => (response as { code?: number }).code ?? 0));
    }
    assert.deepEqual(codes, [[11, 11, 0], [0, 0, 0]]);
  });

  it("returns a large range from a single revision, in every sort order", async () => {
    const orders = [
      [{ sort_order: "ASCEND" }, "k0000", "k2399"],
      [{ sort_order: "DESCEND" }, "k2399", "k0000"],
      [{ sort_target: "MOD" }, "k0000", "k2393"],
      [{ sort_target: "MOD", sort_order: "DESCEND", limit: 1500 }, "k2393", "k1500"],
    ] as const;
    for (const [order, first, last] of orders) {
      const client = new JsonClient();
      for (let count = 0; count < 2400; count += 1) {
        const key = new TextEncoder().encode(`k${String(count * 7 % 2400).padStart(4, "0")}`);
        const value = new Uint8Array(1);
        await client.command({ ...PUT, key, value });
      }
      client.beforeQuery = () => {
        client.beforeQuery = () => void client.command(DELETE_ALL);
      };
      const range = { key: "AA==", rangeEnd: "AA==", ...order };
      const response = await client.call(KEY_VALUE_CALLS, "kv/range", range) as RangeJson;
      const keys = response.kvs.map(({ key }) => atob(key));
      const { limit, more } = { limit: 2400, more: false, ...order, ...response };
      assert.deepEqual([keys[0], keys.at(-1), keys.length], [first, last, limit]);
      assert.deepEqual([new Set(keys).size, response.count, more], [limit, "2400", limit < 2400]);
      assert.equal(client.replica.store.keyCount, 0, "the keys are deleted during the read");
    }
  });
});
