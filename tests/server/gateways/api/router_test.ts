/**
 * The routes, on a real node but without sockets. Each response is checked against the OpenAPI
 * document, and the last test checks that every response and error code in the document was seen.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import * as z from "zod";
import { defineStateMachine, detectRuntime, KeyValueClient } from "../../../../mod.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";
import * as errors from "../../../../src/base/errors.ts";
import {
  API_REQUEST_MS_MAX,
  VALUE_BYTES_MAX,
  WATCH_PROGRESS_MS,
} from "../../../../src/base/limits.ts";
import { RequestIds } from "../../../../src/wire/messages/command_id.ts";
import { requestIdFromText } from "../../../../src/client/idempotency_key.ts";
import { ClusterCalls } from "../../../../src/server/gateways/api/cluster_calls.ts";
import { PROBLEMS, unauthenticated } from "../../../../src/server/gateways/api/problems.ts";
import { handleRequest } from "../../../../src/server/gateways/api/router.ts";
import { Http1Connection } from "../../../../src/server/gateways/http/http1/http1_connection.ts";
import { Port } from "../../../../src/server/node/port/port.ts";
import { RaftNode } from "../../../../src/server/node/raft_node.ts";
import { eventually } from "../../../e2e/kit/eventually.ts";
import { RetryQueue } from "../../../../src/server/gateways/retry_queue.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";
import { needsTool } from "../../../kit/tools.ts";
import { ManualStream } from "../http/manual_stream.ts";
import {
  type Answer,
  parseAnswer,
  parseEvents,
  requestBytes,
  type RequestParts,
  type ServerEvent,
} from "./api_messages.ts";

interface SendOptions extends RequestParts {
  /** The errors of successive attempts. The last one repeats, and null lets an attempt through. */
  readonly faults?: readonly (errors.RaftError | null)[];
  /** If true, the first attempt of a write reaches the node, but its response is lost. */
  readonly losesResponse?: boolean;
  /** If true, the gateway's node has not applied any earlier request. */
  readonly isBehind?: boolean;
  readonly isAnonymous?: boolean;
  /** If set, the node dismisses the connection with this reason before it responds. */
  readonly dismissal?: string;
  /** If true, the node has no cluster id until the second attempt. Typed queries stand in for SQL. */
  readonly isJoining?: boolean;
  readonly machine?: "keyValue" | "custom" | "sql";
  /** For a watch: disconnects after the stream contains this text. */
  readonly until?: string;
  /** For a watch: the time that passes after each part of the response. */
  readonly idleMs?: number;
}

const folder = mkdtempSync(join(tmpdir(), "raft-api-"));
const runtime = await detectRuntime();
const options = {
  nodeId: 1,
  listen: { host: "127.0.0.1", port: 0 },
  formation: { kind: "bootstrap" },
  segmentBytes: 64 * 1024,
} as const;
const counter = defineStateMachine({ total: 0 })
  .command("add", z.int(), (state, amount) => state.total += amount)
  .command("fail", () => assert.fail("sold out"))
  .query("total", (state) => state.total)
  .query("echo", z.string(), (_, text) => text || assert.fail("empty"));
const nodes = {
  keyValue: await RaftNode.start(new Port(runtime, options), {
    ...options,
    dataPath: join(folder, "kv"),
  }),
  custom: await RaftNode.start(new Port(runtime, options), {
    ...options,
    dataPath: join(folder, "own"),
    stateMachine: counter(),
  }),
};
await Promise.all(Object.values(nodes).map((node) => node.ready("leader", { timeoutMs: 60_000 })));
const store = new KeyValueClient(nodes.keyValue.client);
const document = (await exchange("GET /v1/openapi.json", {})).json;
/** Texts such as `getKey 200` and `getKey 404 not_found`. */
const seen = new Set<string>();

async function exchange(line: string, sent: SendOptions): Promise<Answer> {
  const {
    machine = /propose|query|subscribe/.test(line) ? "custom" : "keyValue",
    faults = [],
    until,
  } = sent;
  const { idleMs = 0 } = sent;
  const node = sent.isJoining ? nodes.custom : nodes[machine === "sql" ? "keyValue" : machine];
  const clock = new ManualClock();
  let attempts = 0;
  let dismiss: (reason: string) => void;
  const attempt = (fail: (error: errors.RaftError) => void, run: () => void): void => {
    if (sent.dismissal !== undefined) {
      dismiss(sent.dismissal);
      return cluster.close();
    }
    const fault = faults[Math.min(attempts++, faults.length - 1)] ?? null;
    if (fault === null) return run();
    fail(fault);
    const delayMs = faults.at(-1) === null ? 500 : API_REQUEST_MS_MAX / 2;
    queueMicrotask(() => clock.advance(clock.nowMs() + delayMs));
  };
  const cluster = new ClusterCalls({
    clock,
    requests: {
      logTimeMs: node.logTimeMs,
      cancelWatch: (sink) => node.cancelWatch(sink, null),
      queryTo: (...args) =>
        attempt((e) => args[2].queryFailed(args[3], e), () => node.queryTo(...args)),
      watchTo: (...args) => attempt((e) => args[2].watchFailed(0, e), () => node.watchTo(...args)),
    },
    forwarder: {
      proposeTo: (id, command, sink, correlationId) => {
        const fail = (error: errors.RaftError) => sink.proposalFailed(correlationId, error);
        const lose = () => {
          fail(new errors.LeadershipLostError("lost"));
          queueMicrotask(() => clock.advance(clock.nowMs() + 500));
        };
        const isLost = sent.losesResponse && attempts === 0;
        const receiver = isLost ? { proposalApplied: lose, proposalFailed: lose } : sink;
        attempt(fail, () => node.proposeTo(id, command, receiver, correlationId));
      },
    },
    commandIds: new RequestIds(runtime.random),
    retries: new RetryQueue(clock),
    authorizer: null,
    clientName: "test",
    connection: { unreadBytes: 0 },
    appliedIndex: () => sent.isBehind ? 0 : node.status().appliedIndex,
  });
  const admit = () => {
    if (sent.isAnonymous) throw unauthenticated("no credential");
    return cluster;
  };
  const stream = new ManualStream();
  const chunks: Uint8Array[] = [];
  await new Promise<void>((resolve) => {
    const context = {
      clock,
      machine,
      sqlRoutes: null,
      clusterId: () => sent.isJoining && attempts < 2 ? "" : "1".repeat(32),
      knownHosts: () => ["Node1"],
      cluster: admit,
    };
    const connection = new Http1Connection(stream, {
      clock,
      handler: { http: (one) => void handleRequest(one, context).then(resolve) },
      closed: () => {},
    });
    stream.write = (bytes) => {
      chunks.push(bytes.slice());
      if (until !== undefined && new TextDecoder().decode(bytes).includes(until)) {
        queueMicrotask(() => connection.closed(null));
      } else if (idleMs > 0) queueMicrotask(() => clock.advance(clock.nowMs() + idleMs));
      return true;
    };
    connection.data(requestBytes(line, sent));
    dismiss = (reason) => connection.dismiss(reason);
  });
  return parseAnswer(joinBytes(chunks));
}

/** Also checks the response against the OpenAPI document. */
async function send(line: string, sent: SendOptions = {}): Promise<Answer> {
  const answer = await exchange(line, sent);
  const [method = "", path = ""] = line.split(/[ ?]/);
  const start = path.replace(/^(\/v1\/\w+\/).*/, "$1{");
  const template = Object.keys(document.paths).find((one) => one.replace(/\w+\}$/, "") === start)!;
  const operation = document.paths[template]?.[method.toLowerCase()];
  if (operation === undefined) return answer;
  const { status, headers, json } = answer;
  const { content, description } = operation.responses[status] ?? assert.fail(`${line}: ${status}`);
  const schema = content && (content[headers["content-type"]!] ?? assert.fail(line)).schema;
  if (schema !== undefined) {
    const text = JSON.stringify({ ...schema, $defs: document.components.schemas });
    z.fromJSONSchema(JSON.parse(text.replaceAll("components/schemas", "$defs"))).parse(json);
  }
  const isProblem = status >= 400 && headers["content-type"] !== "application/octet-stream";
  if (isProblem) assert.ok(description.includes(json.code) && json.fix[0], answer.body);
  seen.add(`${operation.operationId} ${status}${isProblem ? ` ${json.code}` : ""}`);
  return answer;
}

async function codeOf(line: string, sent: SendOptions = {}): Promise<string> {
  return (await send(line, sent)).json.code;
}

function transact(transaction: unknown, sent: SendOptions = {}): Promise<Answer> {
  return send("POST /v1/txn", { ...sent, body: JSON.stringify(transaction) });
}

const READS = ["GET /v1/kv/a", "GET /v1/kv", "GET /v1/watch/a", "GET /v1/watch", "POST /v1/query"];
const WRITES = ["PUT /v1/kv/a", "DELETE /v1/kv/a", "POST /v1/increment/a", "POST /v1/propose"];
READS.push("GET /v1/leases/1", "GET /v1/locks/a", "GET /v1/subscribe/total");
WRITES.push("POST /v1/leases", "POST /v1/leases/1", "DELETE /v1/leases/1");
WRITES.push("POST /v1/locks/a?lease=1", "DELETE /v1/locks/a?lease=1&token=1");
const WRITING = { body: '{"then":[{"delete":"a"}]}' };

describe("HTTP API routes", () => {
  after(async () => {
    await Promise.all(Object.values(nodes).map((node) => node.stop()));
    rmSync(folder, { recursive: true });
  });

  it("writes, reads and deletes raw values, with the revision as the ETag", async () => {
    const created = await send("PUT /v1/kv/page.html", {
      body: "<script>\xff",
      headers: { "content-type": "text/html" },
    });
    assert.deepEqual([created.status, created.headers["etag"]], [
      201,
      `"${created.json.revision}"`,
    ]);
    const { body, headers } = await send("GET /v1/kv/page.html");
    assert.deepEqual([body, headers["etag"]], ["<script>\xff", created.headers["etag"]]);
    assert.equal(headers["content-type"], "application/octet-stream");
    assert.equal(headers["x-content-type-options"], "nosniff");
    assert.equal(headers["cross-origin-resource-policy"], "same-origin");
    const head = await send("HEAD /v1/kv/page.html");
    assert.deepEqual([head.body, head.headers["content-length"]], ["", "9"]);
    assert.equal((await send("PUT /v1/kv/page.html")).status, 200);
    const old = await send(`GET /v1/kv/page.html?revision=${created.json.revision}`);
    assert.equal(old.body, "<script>\xff");
    const stale = await send("GET /v1/kv/page.html?consistency=stale&maxAge=1h");
    assert.deepEqual([stale.body, "raft-age-ms" in stale.headers], ["", true]);
    assert.equal((await send("DELETE /v1/kv/page.html")).json.deleted, 1);
    assert.equal((await send("DELETE /v1/kv/page.html")).json.deleted, 0);
    assert.equal(await codeOf("GET /v1/kv/page.html?consistency=lease"), "not_found");
  });

  it("round-trips unusual keys through paths and through the pages of a listing", async () => {
    const keys = ["k/", "k/%25", "k/%FF%00", "k/../x", "k/./", "k//a", "k/a+b", "k/a%20%26%3F%23"];
    for (const key of keys) await send(`PUT /v1/kv/${key}`, { body: key });
    for (const key of keys) assert.equal((await send(`GET /v1/kv/${key}`)).body, key);
    assert.equal(await store.getText(Uint8Array.of(107, 47, 255, 0)), "k/%FF%00");
    const items = [];
    for (let next = "/v1/kv?prefix=k%2F&limit=1"; next !== undefined;) {
      const { json } = await send(`GET ${next}`);
      items.push(...json.items);
      next = json.next;
    }
    assert.deepEqual(
      items.map(({ key }) => key),
      ["k/", "k/%", "k/../x", "k/./", "k//a", "k/a &?#", "k/a+b", btoa("k/\xff\0")],
    );
    assert.equal(items.at(-1).keyEncoding, "base64");
    const bare = (await send("GET /v1/kv?prefix=k/a+&values=false")).json.items;
    assert.deepEqual([bare.length, bare[0].key, bare[0].value], [1, "k/a &?#", undefined]);
  });

  it("links to the next page at the same revision, and fails if that is compacted", async () => {
    for (const key of ["m/b", "m/c", "m/job"]) await store.put(key, "");
    const { next } = (await send("GET /v1/kv?prefix=m/&limit=2")).json;
    await store.transaction({ then: [{ delete: "m/job" }, { put: "m/a", value: "" }] });
    assert.equal((await send(`GET ${next}`)).json.items[0].key, "m/job");
    await store.compactHistory((await store.put("m/a", "")).revision);
    assert.equal(await codeOf(`GET ${next}`), "compacted");
  });

  it("treats If-Match and If-None-Match as compare-and-set", async () => {
    const when = (line: string, name: string, tag: string) =>
      send(`${line} /v1/kv/cas`, { headers: { [name]: tag } });
    assert.equal((await when("PUT", "If-Match", "*")).json.revision, 0);
    const first = (await when("PUT", "If-None-Match", "*")).headers["etag"]!;
    assert.equal((await when("PUT", "If-None-Match", "*")).status, 412);
    assert.equal((await when("PUT", "If-None-Match", '"*"')).status, 400);
    assert.equal((await when("GET", "If-None-Match", `"1", W/${first}`)).status, 304);
    const second = await when("PUT", "If-Match", first);
    for (const method of ["PUT", "DELETE", "GET"]) {
      const { status, json } = await when(method, "If-Match", first);
      assert.deepEqual([status, json.applied, json.revision], [412, "no", second.json.revision]);
    }
    assert.equal((await when("DELETE", "If-Match", `${second.json.revision}`)).json.deleted, 1);
  });

  it("accepts lists of ETags, and ETags that a compressing proxy has changed", async () => {
    // `N` is the key's revision. The last two columns are for a key that exists and a missing key.
    const cases: readonly (readonly [string | null, string | null, boolean, boolean])[] = [
      ['W/"N"', null, true, false],
      ['"N-gzip"', null, true, false],
      ['"1", "other,N", W/"N"', null, true, false],
      ['"1", "2"', null, false, false],
      ['"other,N"', null, false, false],
      [null, '"1"', true, true],
      [null, '"1", W/"N"', false, true],
      ["*", '"1"', true, false],
      ["*", '"N"', false, false],
      ["*", "*", false, false],
      ['"1", "N"', '"N"', false, false],
    ];
    for (const [match, noneMatch, ...outcomes] of cases) {
      for (const [method, exists] of [["PUT", true], ["DELETE", true], ["PUT", false]] as const) {
        const { revision } = await store.put("tags", "old");
        if (!exists) await store.delete("tags");
        const headers = {
          ...match && { "if-match": match.replaceAll("N", `${revision}`) },
          ...noneMatch && { "if-none-match": noneMatch.replaceAll("N", `${revision}`) },
        };
        const { status, json } = await send(`${method} /v1/kv/tags`, { headers });
        const now = (await store.get("tags"))?.revision ?? 0;
        const before = exists ? revision : 0;
        assert.deepEqual(
          [status, now],
          !outcomes[exists ? 0 : 1]
            ? [412, before]
            : [exists ? 200 : 201, method === "PUT" ? json.revision : 0],
          `${method} ${exists} ${JSON.stringify(headers)}`,
        );
        if (status === 412) assert.equal(json.revision, before);
      }
    }
  });

  it("applies only one of two concurrent If-Match writes, and returns the same result to its retry", async () => {
    const { revision } = await store.put("race", "old");
    const put = (body: string) =>
      send("PUT /v1/kv/race?ttl=1h", {
        body,
        headers: { "if-match": `"1", "${revision}"`, "idempotency-key": `race ${body}` },
      });
    const first = await Promise.all([put("a"), put("b")]);
    assert.deepEqual(first.map(({ status }) => status), [200, 412]);
    assert.deepEqual((await put("a")).json, first[0].json);
    assert.equal(await store.getText("race"), "a");
  });

  it("applies a write with an Idempotency-Key once, also for other kinds of client", async () => {
    const headers = { "idempotency-key": '"once"' };
    const first = await send("POST /v1/increment/n?by=-5", { headers });
    const again = await send("POST /v1/increment/n?by=-5", { headers });
    assert.deepEqual([first.json.value, again.json], [-5, first.json]);
    assert.deepEqual([first, again].map((one) => one.headers["idempotent-replayed"]), [
      undefined,
      "true",
    ]);
    await store.increment("n", { amount: -5, commandId: requestIdFromText("once") });
    assert.equal(await store.getText("n"), "-5");
    assert.equal(await codeOf("POST /v1/increment/n", { headers }), "request_id_reused");
  });

  it("sends Idempotent-Replayed only if the client itself repeated the request", async () => {
    const increment = async (sent: SendOptions) => {
      const headers = { "idempotency-key": "own retry" };
      const answer = await send("POST /v1/increment/replayed", { ...sent, headers });
      return [answer.json.value, answer.headers["idempotent-replayed"]];
    };
    assert.deepEqual(await increment({ losesResponse: true }), [1, undefined]);
    assert.deepEqual(await increment({ losesResponse: true }), [1, "true"]);
    assert.deepEqual(await increment({ isBehind: true }), [1, "true"]);
    const headers = { "idempotency-key": "failed condition", "if-none-match": "*" };
    for (const replayed of [undefined, "true"]) {
      const answer = await send("PUT /v1/kv/replayed", { headers, losesResponse: true });
      assert.deepEqual([answer.status, answer.headers["idempotent-replayed"]], [412, replayed]);
    }
  });

  it("does not return the cached reads of a different transaction with the same Idempotency-Key", async () => {
    await store.put("r/secret", "secret");
    const headers = { "idempotency-key": "shared" };
    const reading = (step: object, sent: SendOptions = {}) =>
      transact({ then: [{ put: "r/open", value: "" }, { then: [step] }] }, { ...sent, headers });
    const first = await reading({ get: "r/secret" });
    assert.equal((await reading({ get: "r/secret" })).body, first.body);
    for (const step of [{ get: "r/open" }, { list: "r/o" }]) {
      for (const sent of [{}, { losesResponse: true, isBehind: true }]) {
        const { json, headers } = await reading(step, sent);
        assert.deepEqual([json.code, headers["idempotent-replayed"]], [
          "request_id_reused",
          undefined,
        ]);
      }
    }
  });

  it("reports an unknown outcome for a write with an Idempotency-Key if the node rejects the client", async () => {
    const appliedOf = async (headers: Record<string, string>) =>
      (await send("PUT /v1/kv/a", { headers: { host: "page.example", ...headers } })).json.applied;
    assert.equal(await appliedOf({}), "no");
    assert.equal(await appliedOf({ "idempotency-key": "rejected" }), "unknown");
  });

  it("retries during an election, and reports an unknown outcome with an Idempotency-Key for a retry", async () => {
    const lost = new errors.LeadershipLostError("lost");
    const noLeader = new errors.NotLeaderError(null, null);
    const expired = new errors.RequestExpiredError("old");
    const line = "POST /v1/increment/retried";
    assert.equal((await send(line, { faults: [expired, noLeader, lost, null] })).json.value, 1);
    assert.equal((await send(line, { faults: [noLeader] })).json.applied, "no");
    assert.equal(await codeOf(line, { faults: [lost, expired, null] }), "request_expired");
    const denied = await send(line, { faults: [lost, new errors.DeniedError("no")] });
    assert.equal(denied.json.applied, "unknown");
    const { json, headers: sent } = await send(line, { faults: [lost, noLeader] });
    assert.deepEqual([json.code, json.applied], ["unknown_outcome", "unknown"]);
    assert.equal(sent["retry-after"], "1");
    const headers = { "idempotency-key": json.idempotencyKey };
    assert.equal((await send(line, { headers, faults: [noLeader] })).json.applied, "unknown");
    for (const _ of [1, 2]) assert.equal((await send(line, { headers })).json.value, 2);
  });

  it("runs transactions in the JSON format of raft txn", async () => {
    const transaction = {
      compare: [{ key: "t/a", exists: false }],
      then: [
        { put: "t/a", value: "/w==", encoding: "base64", ttlMs: 60_000 },
        { get: "t/none" },
        { then: [{ put: "t/b", value: "2" }] },
      ],
      else: [{ list: "t/" }, { deletePrefix: "t/", returnPrevious: true }],
    };
    const { revision, ...first } = (await transact(transaction)).json;
    assert.deepEqual(first, {
      succeeded: true,
      results: [{ created: true }, null, { succeeded: true, results: [{ created: true }] }],
    });
    const read = (await transact({ then: [{ get: "t/a" }] })).json;
    assert.deepEqual([read.revision, read.results[0].value], [revision, "/w=="]);
    const { succeeded, results: [{ items }, deleted] } = (await transact(transaction)).json;
    assert.deepEqual([succeeded, deleted], [false, { deleted: 2, previous: items }]);
    const put = async (more: object) => (await transact({ then: [{ put: "t", ...more }] })).json;
    assert.equal((await put({ value: "", leaseId: 9999 })).code, "lease_not_found");
    assert.equal((await put({ keepValue: true })).code, "not_found");
    assert.match((await put({ value: 1 })).detail, /"then\.0\.value": expected a string/);
    assert.match((await put({ valu: "" })).detail, /"valu" in then\.0/);
    assert.equal(await codeOf("POST /v1/txn", { body: "[".repeat(100_000) }), "too_large");
  });

  it("resumes a watch after every event, also in the middle of a transaction", async () => {
    // These values make the node split the revision into several notifications.
    const then = ["a", "b", "c"].map((name) => ({ put: `w/${name}`, value: "v".repeat(40_000) }));
    const { revision } = (await transact({ then })).json;
    await send("DELETE /v1/kv/w/a");
    await send("PUT /v1/kv/w/z?ttl=1ms");
    const watch = async (line: string, id = "") => {
      const { body } = await send(line, { headers: { "last-event-id": id }, until: '"expire"' });
      return parseEvents(body);
    };
    const line = `GET /v1/watch?prefix=w/&from=${revision}&previous=true`;
    const all = (await watch(line)).filter(({ event }) => event !== "progress");
    assert.deepEqual(
      all.map(({ event, data }) => `${event} ${data.key}`),
      ["put w/a", "put w/b", "put w/c", "delete w/a", "put w/z", "expire w/z"],
    );
    assert.equal(all[3]!.data.previous.value.length, 40_000);
    for (const [at, { id }] of all.slice(0, -1).entries()) {
      const rest = await watch(line, id);
      assert.deepEqual(rest.filter(({ event }) => event !== "progress"), all.slice(at + 1));
      // A progress event must not move the position back.
      if (id!.includes(".")) assert.notEqual(rest[0]!.id, `${revision - 1}`);
    }
    const one = await watch("GET /v1/watch/w/z", `${revision}`);
    assert.equal(one.filter(({ event }) => event !== "progress").length, 2);
    assert.equal((await send("HEAD /v1/watch")).status, 200);
    await eventually({
      what: "the watches to end",
      look: () => nodes.keyValue.readings().watches?.count === 0 || null,
    });
  });

  it(
    "sends keepalive comments on a watch while the store is idle",
    { timeout: 20_000 },
    async () => {
      const { body } = await send("GET /v1/watch", { until: ":\n\n", idleMs: WATCH_PROGRESS_MS });
      assert.match(body, /\n\n:\n\n/);
    },
  );

  it("rejects an event id that this cluster has not reached", async () => {
    const { revision } = await store.put("a", "1");
    const resume = (query: string, id: number) =>
      send(`GET /v1/watch/a${query}`, { headers: { "last-event-id": `${id}` }, until: "progress" });
    const later = revision + 1000;
    assert.equal((await resume("", later)).status, 410);
    assert.equal((await resume("", revision)).status, 200);
    assert.equal((await resume(`?from=${later + 1}`, later)).status, 200);
    assert.equal((await resume("?consistency=stale", later)).status, 410);
  });

  it("reports temporary errors to an EventSource as events, and permanent ones as an HTTP status", async () => {
    const faults = [
      ["overloaded", new errors.OverloadedError("a")],
      ["no_quorum", new errors.NoQuorumError("a")],
      ["shutdown", new errors.ShutdownError("a")],
      ["too_stale", new errors.StaleReadError("a")],
    ] as const;
    for (const headers of [{ accept: "text/event-stream" }, { "last-event-id": "2.1" }]) {
      for (const [code, fault] of faults) {
        const sent = { headers, faults: [fault], until: "retry: " };
        const { status, body } = await send("GET /v1/watch/a", sent);
        const [{ event, id, data }] = parseEvents(body) as [ServerEvent];
        assert.deepEqual([status, event, data.code], [200, "problem", code]);
        assert.equal(id, headers["last-event-id"]);
      }
      const denied = await send("GET /v1/watch", {
        headers,
        faults: [new errors.DeniedError("a")],
      });
      assert.equal(denied.status, 403);
      assert.equal((await send("GET /v1/kv", { headers, faults: [faults[2][1]] })).status, 503);
    }
  });

  it("lets the connection refuse a resumed watch while its event id is checked", async () => {
    const sent = { headers: { "last-event-id": "1" }, dismissal: "stopping" };
    // On the API port, the connection's error page turns this into an event.
    assert.equal((await exchange("GET /v1/watch/a", sent)).body, "stopping\n");
  });

  it("passes commands and queries to a custom state machine", async () => {
    const headers = { "idempotency-key": "add" };
    for (const _ of [1, 2]) {
      const { body } = await send("POST /v1/propose", { body: '{"add":5}', headers });
      assert.equal(body, '{"result":5}');
    }
    assert.equal((await send("POST /v1/query", { body: '{"total":null}' })).body, '{"result":5}');
    for (const line of [...READS, ...WRITES, "POST /v1/txn"]) {
      const machine = /propose|query|subscribe/.test(line) ? "keyValue" : "custom";
      assert.equal(await codeOf(line, { machine }), "wrong_state_machine");
    }
  });

  it("gives a failure of a typed state machine a failing status, and keeps its body", async () => {
    const failures = [
      ["POST /v1/propose", '{"fail":null}', 409, "error"],
      ["POST /v1/query", '{"echo":""}', 409, "error"],
      ["POST /v1/query", '{"echo":1}', 400, "invalid"],
    ] as const;
    for (const [line, body, status, field] of failures) {
      const response = await send(line, { body });
      assert.deepEqual([response.status, Object.keys(JSON.parse(response.body))], [status, [
        field,
      ]]);
    }
  });

  it("streams a live query, also after an event id from before a restore", async () => {
    const first = async (end: string, sent: SendOptions = {}) =>
      parseEvents((await send(`GET /v1/subscribe/${end}`, { ...sent, until: "data:" })).body)[0]!;
    const { event, id, data } = await first(`echo?input=${encodeURIComponent('"é\\n"')}`);
    assert.deepEqual([event, Number(id)], ["message", nodes.custom.status().appliedIndex]);
    assert.deepEqual(
      data,
      JSON.parse((await send("POST /v1/query", { body: '{"echo":"\\u00e9\\n"}' })).body),
    );
    assert.equal((await first("echo?input=%22%22")).data.error.message, "empty");
    const headers = { "last-event-id": "999999" };
    assert.equal((await first("total?consistency=stale", { headers })).id, id);
    const outage = await first("total", { headers, faults: [new errors.NoQuorumError("a")] });
    assert.deepEqual([outage.event, outage.id], ["problem", "999999"]);
    for (
      const end of ["", "add?input=1", "echo", "echo?input=a", "echo?input=1,%22echo%22:%22a%22"]
    ) {
      assert.equal(await codeOf(`GET /v1/subscribe/${end}`), "invalid_request", end);
    }
    const faults = [new errors.TooLargeError("a")];
    assert.equal(await codeOf("GET /v1/subscribe/total", { faults }), "too_large");
    assert.equal(nodes.custom.readings().watches!.count, 0);
  });

  it("refuses the event id of another cluster's live SQL query", async () => {
    const headers = { "last-event-id": `1-${"0".repeat(32)}` };
    assert.equal(await codeOf("GET /v1/subscribe/sql", { headers, machine: "sql" }), "compacted");
    assert.equal(await codeOf("GET /v1/subscribe/total", { headers }), "invalid_request");
  });

  it("checks and creates the ids of SQL events only after the node has joined", async () => {
    const notJoined = new errors.NoQuorumError("a");
    const resume = (id: string, faults: (errors.RaftError | null)[]) =>
      send("GET /v1/subscribe/total", {
        headers: { "last-event-id": id },
        faults,
        machine: "sql",
        isJoining: true,
        until: "data:",
      });
    const [own, foreign] = [`1-${"1".repeat(32)}`, `1-${"0".repeat(32)}`];
    const waiting = await resume(own, [new errors.ShutdownError("a")]);
    assert.equal(waiting.status, 200);
    assert.deepEqual(parseEvents(waiting.body).map(({ event, id }) => [event, id]), [[
      "problem",
      own,
    ]]);
    for (const id of ["", own]) {
      const [first] = parseEvents((await resume(id, [notJoined, null])).body);
      assert.equal(first?.id, `${nodes.custom.status().appliedIndex}-${"1".repeat(32)}`);
    }
    assert.equal((await resume(foreign, [notJoined, null])).status, 410);
  });

  it("lets a same-origin web page subscribe to live queries, and denies it all other routes", async () => {
    const headers = { "sec-fetch-site": "same-origin" };
    for (const line of [...READS, ...WRITES]) {
      const { status } = await send(line, { headers, until: "data:" });
      assert.equal(status, line.includes("subscribe") ? 200 : 403, line);
      assert.equal(await codeOf(line, { headers: { ...headers, host: "page.example" } }), "denied");
    }
  });

  it("asks a client without a credential for a token", async () => {
    for (const line of [...READS, ...WRITES, "POST /v1/txn", "GET /v1/openapi.json"]) {
      const { status, headers } = await send(line, { isAnonymous: true });
      assert.deepEqual([status, headers["www-authenticate"]], [401, "Bearer"]);
    }
  });

  it("rejects web pages, also after DNS rebinding", async () => {
    const pages = [
      { origin: "null" },
      { "sec-fetch-site": "same-site" },
      { host: "page.example:8238" },
      { host: "127.0.0.1.page.example" },
      { host: "localhost.page.example" },
    ];
    for (const headers of pages) {
      for (const line of [...READS, ...WRITES, "POST /v1/txn", "GET /v1/openapi.json"]) {
        assert.equal(await codeOf(line, { headers }), "denied");
      }
    }
    for (const host of ["localhost:1", "[::1]:8238", "10.0.0.1", "NODE1.:80"]) {
      const headers = { host, "sec-fetch-site": "none" };
      assert.equal((await send("GET /v1/openapi.json", { headers })).status, 200);
    }
  });

  it("rejects malformed requests instead of ignoring a part of them", async () => {
    const { revision } = await store.history();
    const requests: readonly (readonly [string, SendOptions?])[] = [
      ...[...READS, ...WRITES, "GET /v1/openapi.json"].map((line) => [`${line}?tll=1s`] as const),
      ...["", "a%", "a%zz", "a?ttl=5", "a?ttl=0s", "a?ttl=1s&ttl=2s", "a?__proto__=1"]
        .map((end) => [`PUT /v1/kv/${end}`] as const),
      ...["limit=0", "limit=1.5", "values=no", "consistency=weak", "maxAge=1s"]
        .map((query) => [`GET /v1/kv?${query}`] as const),
      ...['"0"', '"1" "2"', '*, "1"', "abc", "", '"1",'.repeat(65)]
        .map((tag) => ["PUT /v1/kv/a", { headers: { "if-match": tag } }] as const),
      ["PUT /v1/kv/a", { headers: { "idempotency-key": "" } }],
      ["POST /v1/increment/a", { headers: { "if-match": '"1"' } }],
      ["POST /v1/increment/a", { body: "5" }],
      ["POST /v1/increment/k/"],
      ["GET /v1/watch", { headers: { "last-event-id": "0.1" } }],
      ...["", "[]", '{"then":[{}]}', '{"then":[{"get":"\\ud800"}]}', '{"compare":[{"key":"a"}]}']
        .map((body) => ["POST /v1/txn", { body }] as const),
    ];
    for (const [line, sent] of requests) {
      assert.equal(await codeOf(line, sent), "invalid_request", `${line} ${JSON.stringify(sent)}`);
    }
    const body = "v".repeat(VALUE_BYTES_MAX + 1);
    assert.equal(await codeOf("PUT /v1/kv/a", { body }), "too_large");
    assert.equal(await codeOf("GET /v2/keys"), "not_found");
    const { json, headers } = await send("POST /v1/kv/a");
    assert.deepEqual([json.code, headers["allow"]], [
      "method_not_allowed",
      "GET, HEAD, PUT, DELETE",
    ]);
    assert.equal((await store.history()).revision, revision);
  });

  for (
    const headers of [
      { "idempotency-key": '""' },
      { "content-range": "bytes 5-5/6" },
    ]
  ) {
    it(`rejects a write with ${JSON.stringify(headers)}`, async () => {
      assert.equal(await codeOf("PUT /v1/kv/a", { headers, body: "v" }), "invalid_request");
    });
  }

  it("rejects a compressed body with 415", async () => {
    const sent = { headers: { "content-encoding": "gzip" }, body: "v" };
    const { status, headers } = await exchange("PUT /v1/kv/a", sent);
    assert.deepEqual([status, headers["accept-encoding"]], [415, "identity"]);
  });

  it("reports revisions that are compacted or in the future", async () => {
    await store.compactHistory((await store.put("a", "1")).revision);
    for (const line of ["GET /v1/kv/a?revision=1", "GET /v1/kv?revision=1"]) {
      assert.equal(await codeOf(line), "compacted");
      assert.equal(await codeOf(`${line}000000`), "not_found");
    }
    for (const line of ["GET /v1/watch/a?from=1", "GET /v1/watch?from=1"]) {
      assert.equal((await send(line)).json.keptFrom, (await store.history()).keptFrom);
    }
    assert.equal((await transact({ then: [{ get: "a", revision: 1 }] })).json.code, "compacted");
  });

  // lock_routes_test.ts covers the behavior of these routes.
  it("serves leases and locks as the OpenAPI document describes them", async () => {
    const grant = async () => (await send("POST /v1/leases?ttl=1h")).json.id;
    const [own, other] = [await grant(), await grant()];
    const { token } = (await send(`POST /v1/locks/job?lease=${own}`, { body: "\xff" })).json;
    assert.equal(await codeOf(`POST /v1/locks/job?lease=${other}`), "lock_not_acquired");
    const ofLease = [`GET /v1/leases/${own}`, `POST /v1/leases/${own}`];
    const ending = [`DELETE /v1/locks/job?lease=${own}&token=${token}`, `DELETE /v1/leases/${own}`];
    for (const line of [...ofLease, "GET /v1/locks/job", ...ending]) {
      assert.equal((await send(line)).status, 200, line);
    }
    assert.equal(await codeOf("GET /v1/locks/job"), "not_found");
    for (const line of [...ofLease, `POST /v1/locks/a?lease=${own}`, `PUT /v1/kv/a?lease=${own}`]) {
      assert.equal(await codeOf(line), "lease_not_found", line);
    }
  });

  it("maps cluster errors to API error codes on every route", async () => {
    const common = [
      ["overloaded", new errors.OverloadedError("a")],
      ["no_quorum", new errors.NoQuorumError("a")],
      ["shutdown", new errors.ShutdownError("a")],
      ["refused", new errors.RefusedError("a", ["b"], { lacks: "upgrade" })],
    ] as const;
    const ofWrites = [
      ["request_expired", new errors.RequestExpiredError("a")],
      ["answer_forgotten", new errors.AnswerForgottenError("a")],
      ["too_large", new errors.TooLargeError("a")],
      ["request_id_reused", new errors.RefusedError("a", [], { reasonCode: "request_id_reused" })],
      ["unknown_outcome", new errors.LeadershipLostError("a")],
      ["no_space", new errors.RefusedError("a", [], { lacks: "room" })],
    ] as const;
    const headers = { "idempotency-key": "faulty" };
    for (const line of [...WRITES, "POST /v1/txn"]) {
      for (const [code, fault] of [...common, ...ofWrites]) {
        // A renewal and an acquisition ignore the Idempotency-Key.
        if (/^POST .v1.(?:leases|locks)\//.test(line) && code.startsWith("request_")) continue;
        const sent = { ...(line.endsWith("txn") && WRITING), headers, faults: [fault] };
        assert.equal(await codeOf(line, sent), code, line);
      }
    }
    const tooStale = ["too_stale", new errors.StaleReadError("a")] as const;
    for (const line of READS) {
      for (const [code, fault] of [...common, tooStale]) {
        assert.equal(await codeOf(line, { faults: [fault] }), code, line);
      }
    }
    assert.equal((await transact({}, { faults: [tooStale[1]] })).json.code, "too_stale");
    assert.equal(await codeOf("POST /v1/query", { faults: [ofWrites[2][1]] }), "too_large");
    const failed = await exchange("GET /v1/kv", { faults: [new errors.InternalError("a", "no")] });
    assert.deepEqual([failed.status, failed.json.code], [500, "internal"]);
  });

  it("has a valid OpenAPI document", { skip: needsTool("openapi-spec-validator") }, () => {
    const input = JSON.stringify(document);
    const run = spawnSync("openapi-spec-validator", ["-"], { input, encoding: "utf8" });
    assert.equal(run.status, 0, run.stdout + run.stderr);
  });

  it("covers every response and error of the OpenAPI document in the tests above", () => {
    // api_port_test.ts covers the probes, and the responses of a node that is starting.
    seen.add("getOpenApi 503 shutdown");
    for (const id of ["getHealth", "getReadiness"]) seen.add(`${id} 200`).add(`${id} 503`);
    const expected = new Set<string>();
    for (const path of Object.values<object>(document.paths)) {
      for (const { operationId, responses: { default: _, ...responses } } of Object.values(path)) {
        for (
          const [status, { description }] of Object.entries<{ description: string }>(responses)
        ) {
          const codes = Object.keys(PROBLEMS).filter((code) => description.includes(`\`${code}\``));
          if (codes.length === 0) expected.add(`${operationId} ${status}`);
          for (const code of codes) expected.add(`${operationId} ${status} ${code}`);
        }
      }
    }
    assert.deepEqual([...expected].filter((one) => !seen.has(one)), []);
  });
});
