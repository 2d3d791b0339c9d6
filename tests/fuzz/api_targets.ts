/** Fuzz targets for the HTTP API: keys in URLs, transactions, and entire requests. */
import assert from "node:assert/strict";
import { InvalidRequestError, ShutdownError } from "../../src/base/errors.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { encodeTransaction } from "../../src/client/key_value/transaction.ts";
import { fromByteString, toByteString } from "../../src/base/text/byte_string.ts";
import { RequestIds } from "../../src/wire/messages/command_id.ts";
import { encodeKvCommand } from "../../src/wire/key_value/kv_codec.ts";
import { ClusterCalls } from "../../src/server/gateways/api/cluster_calls.ts";
import { parseTransaction } from "../../src/server/gateways/api/json_forms.ts";
import { Problem } from "../../src/server/gateways/api/problems.ts";
import { percentDecode, percentEncode } from "../../src/server/gateways/api/request_text.ts";
import { handleRequest } from "../../src/server/gateways/api/router.ts";
import { Http1Connection } from "../../src/server/gateways/http/http1/http1_connection.ts";
import { RetryQueue } from "../../src/server/gateways/retry_queue.ts";
import { ManualClock } from "../kit/manual_clock.ts";
import { requestBytes } from "../server/gateways/api/api_messages.ts";
import { ManualStream } from "../server/gateways/http/manual_stream.ts";
import type { Target } from "./fuzzer.ts";
import { drainMicrotasks } from "../kit/microtask_drain.ts";

const TRANSACTION = JSON.stringify({
  compare: [{ key: "a", is: ">", revision: 3 }, {
    prefix: "Yg==",
    keyEncoding: "base64",
    version: 1,
  }],
  then: [{ put: "a", value: "/w==", encoding: "base64", ttlMs: 5 }, { else: [{ get: "b" }] }],
  else: [{ list: "", limit: 2, order: { by: "value" } }, { deletePrefix: "c" }],
});

const stopped = new ShutdownError("The node is stopping");
const commandIds = new RequestIds((await detectRuntime()).random);

/** Every valid request reaches a cluster that rejects it. No request may cause the status 500. */
async function serve(input: Uint8Array): Promise<void> {
  const clock = new ManualClock();
  const cluster = new ClusterCalls({
    clock,
    requests: {
      logTimeMs: 1,
      queryTo: (...[, , sink, id]) => sink.queryFailed(id, stopped),
      watchTo: (...[, , sink]) => sink.watchFailed(0, stopped),
      cancelWatch: () => {},
    },
    forwarder: { proposeTo: (...[, , sink, id]) => sink.proposalFailed(id, stopped) },
    commandIds,
    retries: new RetryQueue(clock),
    authorizer: null,
    clientName: "fuzzer",
    connection: { unreadBytes: 0 },
  });
  const context = {
    clock,
    machine: "keyValue",
    sqlRoutes: null,
    knownHosts: () => ["a"],
    cluster: () => cluster,
  } as const;
  const stream = new ManualStream();
  let handled = Promise.resolve();
  const connection = new Http1Connection(stream, {
    clock,
    handler: { http: (exchange) => void (handled = handleRequest(exchange, context)) },
    closed: () => {},
  });
  connection.data(input);
  // The request waits forever if its body is incomplete.
  await drainMicrotasks();
  connection.closed(null);
  await handled;
  assert.doesNotMatch(toByteString(stream.take()), /^HTTP\/1.1 500[^]*/);
}

export const apiTargets: readonly Target[] = [
  {
    name: "api-key",
    samples: () => ["a/../b", "%25%ff%00+"].map(fromByteString),
    words: ["%", "%2F", "%2"],
    read: (input) => percentDecode(toByteString(input)),
    write: (key: string) => fromByteString(percentEncode(fromByteString(key))),
    refusals: [Problem],
  },
  {
    name: "api-transaction",
    samples: () => [fromByteString(TRANSACTION)],
    words: ['"then":[', '"leaseId":1,', '"keepValue":true,', '"__proto__":', "null", "1e400", "\\"],
    read: (input) => void encodeKvCommand(encodeTransaction(parseTransaction(input))),
    refusals: [Problem, InvalidRequestError],
  },
  {
    name: "api-request",
    samples: () => [
      requestBytes("PUT /v1/kv/a%2Fb?ttl=1.5m", {
        headers: { "if-match": '"12"', "idempotency-key": '"a b"' },
        body: "value",
      }),
      requestBytes("DELETE /v1/kv/a", { headers: { host: "[::1]:80", "if-none-match": "*" } }),
      requestBytes("GET /v1/kv?prefix=a+&after=%ff&limit=10&values=false&revision=3"),
      requestBytes("GET /v1/kv/a?consistency=stale&maxAge=5s", { headers: { host: "a.:1" } }),
      requestBytes("GET /v1/watch?from=3&previous=true", { headers: { "last-event-id": "12.3" } }),
      requestBytes("POST /v1/increment/a?by=-7"),
      requestBytes("POST /v1/txn", { body: TRANSACTION }),
    ],
    words: ["%", "&", "=", "9007199254740992", "__proto__", "0", "-", "origin: a\r\n", "raft-"],
    read: serve,
    refusals: [],
  },
];
