import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../../../src/base/errors.ts";
import type { EtcdClient } from "../../../../../src/server/gateways/etcd/cluster/etcd_client.ts";
import {
  type RequestStream,
  type ResponseStream,
  ServedCalls,
  stream,
  unary,
} from "../../../../../src/server/gateways/etcd/etcd_calls.ts";
import { etcdError } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import { handleHttp } from "../../../../../src/server/gateways/etcd/protocols/json_gateway.ts";
import { ShutdownSignal } from "../../../../../src/server/gateways/etcd/stopping.ts";
import {
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../../../../src/wire/etcd/key_value_messages.ts";
import { WatchRequest, WatchResponse } from "../../../../../src/wire/etcd/watch_messages.ts";
import { Http1Peer, post } from "../../http/http1_peer.ts";

/** A gateway with stubbed calls and no store, plus an HTTP client. */
class Gateway {
  readonly peer = new Http1Peer((exchange) => handleHttp(exchange, this.#answering));
  readonly stopping = new ShutdownSignal();
  /** The events that the watch handler has received. */
  readonly events: string[] = [];
  /** The response stream of the open watch. */
  responses: ResponseStream<WatchResponse> | null = null;
  readonly node: { leader: unknown } = { leader: { id: 1, address: null } };
  readonly raft = { isFull: false, deviates: false };
  readonly status = { nodeId: 1, role: "leader", alarms: [] as { nodeId: number }[] };
  readonly #put = unary({
    request: PutRequest,
    response: PutResponse,
    json: ["kv/put"],
    handle: (_, { key, value }) =>
      key.length === 0
        ? Promise.reject(etcdError("emptyKey"))
        : Promise.resolve({ header: { revision: 2 }, prevKv: { key, value } }),
  });
  readonly #range = unary({
    request: RangeRequest,
    response: RangeResponse,
    json: ["kv/range"],
    handle: (_, { limit }) =>
      Promise.reject(limit > 0 ? etcdError("notLeader") : new InvalidRequestError("not today")),
  });
  readonly #watch = stream({
    request: WatchRequest,
    response: WatchResponse,
    json: ["watch"],
    open: (_, responses): RequestStream<WatchRequest> => {
      this.responses = responses;
      return {
        message: ({ createRequest }) => void this.events.push(`watch ${createRequest?.key}`),
        ended: () => {},
        cancelled: () => void this.events.push("cancelled"),
        drained: () => {},
      };
    },
  });
  readonly #calls = new ServedCalls({
    unary: { "etcdserverpb.KV/Put": this.#put, "etcdserverpb.KV/Range": this.#range },
    streams: { "etcdserverpb.Watch/Watch": this.#watch },
  });
  readonly #answering = {
    client: {
      node: this.node,
      administration: {
        readings: () => ({ status: this.status, quota: null, raft: this.raft }),
      },
      query: (_: unknown, { isSerializable = false } = {}) =>
        isSerializable || this.node.leader !== null
          ? Promise.resolve({ type: "quota" })
          : Promise.reject(etcdError("noLeader")),
    } as unknown as EtcdClient,
    calls: this.#calls,
    stopping: this.stopping,
    metrics: () => Promise.resolve({ status: 200, contentType: "text/plain", body: "up 1\n" }),
  };

  /** Sends a POST, or a GET if there is no body. Returns the status and body. */
  async ask(path: string, body?: string, headers = ""): Promise<string> {
    const text = body === undefined
      ? `GET ${path} HTTP/1.1\r\nHost: node\r\n${headers}\r\n`
      : post(body).replace("/v3/kv/range", path).replace("\r\n", `\r\n${headers}`);
    this.peer.send(text);
    return await this.read();
  }

  /** How many calls of each method have ended with each status. */
  ends(): string[] {
    return this.#calls.readMetrics().flatMap(({ method, ended }) =>
      ended.flatMap((count, status) => count === 0 ? [] : [`${method} ${status}: ${count}`])
    );
  }

  /** Returns the output since the last call: the status, if any, and the body. */
  async read(): Promise<string> {
    await this.peer.clock.runUntilIdle();
    return this.peer.read().replace(/^HTTP\/1.1 (\d+).*?\r\n\r\n/s, "$1 ");
  }
}

describe("handleHttp", () => {
  it("responds with JSON, and maps errors to HTTP statuses", async () => {
    const gateway = new Gateway();
    assert.equal(
      await gateway.ask("/v3/kv/put", '{"key":"YQ==","value":"MQ=="}'),
      '200 {"header":{"revision":"2"},"prev_kv":{"key":"YQ==","value":"MQ=="}}',
    );
    const emptyKey = "etcdserver: key is not provided";
    assert.equal(
      await gateway.ask("/v3/kv/put", ""),
      `400 {"error":"${emptyKey}","message":"${emptyKey}","code":3}`,
    );
    assert.match(
      await gateway.ask("/v3/kv/put", '{"key":"%"}'),
      /^400 .*key is not valid base64.*3}$/,
    );
    assert.match(await gateway.ask("/v3/kv/put", '{"key"'), /^400 .*Invalid JSON.*"code":3}$/);
    assert.match(await gateway.ask("/v3/kv/range", "{}"), /^400 .*not today.*"code":3}$/);
    assert.deepEqual(gateway.ends(), ["Put 0: 1", "Put 3: 3", "Range 3: 1"]);
  });

  it("also serves /v3beta/, and maps a failed precondition to 400", async () => {
    const gateway = new Gateway();
    assert.match(await gateway.ask("/v3beta/kv/put", '{"key":"YQ=="}'), /^200 /);
    assert.match(await gateway.ask("/v3/kv/range", '{"limit":1}'), /^400 .*"code":9}$/);
  });

  it("sends one line per stream message, and cancels if the client disconnects", async () => {
    const gateway = new Gateway();
    assert.equal(await gateway.ask("/v3/watch", '{"create_request":{"key":"YQ=="}}'), "");
    gateway.responses!.send({ created: true });
    assert.equal(await gateway.read(), '200 1c\r\n{"result":{"created":true}}\n\r\n');
    gateway.peer.stream.end();
    gateway.responses!.send({ created: true });
    assert.deepEqual(gateway.events, ["watch 97", "cancelled"]);
    assert.deepEqual(gateway.ends(), ["Watch 1: 1"]);
  });

  it("ends streams with an error when the node stops", async () => {
    const gateway = new Gateway();
    await gateway.ask("/v3/watch", "{}");
    gateway.responses!.send({ created: true });
    await gateway.read();
    gateway.stopping.begin();
    assert.match(
      await gateway.read(),
      /{"error":{"grpc_code":14,"http_code":503,.*\r\n0\r\n\r\n$/s,
    );
    assert.deepEqual(gateway.events, ["watch undefined", "cancelled"]);
    const late = await gateway.ask("/v3/watch", "{}");
    assert.match(late, /^503 .*server stopped.*"code":14}$/);
    assert.deepEqual(gateway.ends(), ["Watch 14: 2"]);
  });

  it("serves /version, /metrics and /health", async () => {
    const gateway = new Gateway();
    const version = '200 {"etcdserver":"3.5.30","etcdcluster":"3.5.0"}';
    assert.equal(await gateway.ask("/version"), version);
    assert.equal(await gateway.ask("/metrics"), "200 up 1\n");
    assert.equal(await gateway.ask("/health"), '200 {"health":"true","reason":""}');
    gateway.raft.isFull = true;
    assert.equal(await gateway.ask("/health"), '503 {"health":"false","reason":"ALARM NOSPACE"}');
    assert.equal(await gateway.ask("/health?exclude=NOSPACE"), '200 {"health":"true","reason":""}');
    gateway.raft.isFull = false;
    gateway.node.leader = null;
    assert.equal(await gateway.ask("/health"), '503 {"health":"false","reason":"RAFT NO LEADER"}');
  });

  it("passes liveness probes without a leader and with a full disk", async () => {
    const gateway = new Gateway();
    assert.equal(await gateway.ask("/readyz"), "200 ok\n");
    gateway.node.leader = null;
    gateway.raft.isFull = true;
    assert.match(await gateway.ask("/readyz"), /^503 .*etcdserver: no leader\n/s);
    assert.equal(await gateway.ask("/livez"), "200 ok\n");
    // kubeadm configures this probe for etcd.
    const probe = "/health?exclude=NOSPACE&serializable=true";
    assert.equal(await gateway.ask(probe), '200 {"health":"true","reason":""}');
  });

  it("lists the individual checks of /livez and /readyz, runs a single check by path, and skips checks named in `exclude`", async () => {
    const gateway = new Gateway();
    assert.equal(await gateway.ask("/livez?verbose"), "200 [+]serializable_read ok\nok\n");
    gateway.node.leader = null;
    gateway.status.alarms.push({ nodeId: 2 });
    assert.equal(
      await gateway.ask("/readyz"),
      "503 [-]data_corruption failed: alarm activated: CORRUPT\n[+]serializable_read ok\n" +
        "[-]linearizable_read failed: etcdserver: no leader\n[+]non_learner ok\n",
    );
    const without = "exclude=data_corruption&exclude=linearizable_read&exclude=unknown";
    assert.equal(await gateway.ask(`/readyz?${without}`), "200 ok\n");
    assert.equal(await gateway.ask("/readyz/serializable_read"), "200 ok\n");
    assert.match(await gateway.ask(`/readyz/linearizable_read?${without}`), /^503 [^+]*$/);
    assert.match(await gateway.ask("/livez/linearizable_read"), /^404 /);
    gateway.raft.deviates = true;
    assert.match(await gateway.ask("/livez/serializable_read"), /^503 .*corrupt cluster/);
  });

  it("reports a learner as ready, because it serves all calls", async () => {
    const gateway = new Gateway();
    gateway.status.role = "learner";
    assert.equal(await gateway.ask("/readyz"), "200 ok\n");
    assert.match(await gateway.ask("/readyz/non_learner"), /^503 /);
  });

  it("rejects unknown paths, wrong methods and browser requests", async () => {
    const gateway = new Gateway();
    assert.match(await gateway.ask("/v3/kv/put"), /^405 /);
    assert.match(await gateway.ask("/version", ""), /^405 /);
    assert.match(await gateway.ask("/v3/constructor", "{}"), /^404 /);
    assert.match(await gateway.ask("/kv/put", "{}"), /^404 /);
    const body = '{"key":"YQ=="}';
    assert.match(await gateway.ask("/v3/kv/put", body, "Origin: http://evil\r\n"), /^403 /);
  });
});
