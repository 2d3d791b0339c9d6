import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type EtcdCalls,
  ServedCalls,
  stream,
} from "../../../../../src/server/gateways/etcd/etcd_calls.ts";
import { EtcdError, GRPC_STATUS } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import { handleGrpc } from "../../../../../src/server/gateways/etcd/protocols/grpc_calls.ts";
import { KEY_VALUE_CALLS } from "../../../../../src/server/gateways/etcd/services/key_value_service.ts";
import { ShutdownSignal } from "../../../../../src/server/gateways/etcd/stopping.ts";
import { PutRequest, PutResponse } from "../../../../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../../../../src/wire/protobuf/binary.ts";
import { ManualCall } from "../manual_call.ts";
import { StoreClient } from "../store_client.ts";

/** `Echo` returns each request. `Most` fails with the client's maximum message size. */
const ECHO: EtcdCalls = {
  streams: {
    "test.Echo/Most": stream({
      request: PutRequest,
      response: PutRequest,
      open: (_, responses) => {
        responses.finish(new EtcdError(GRPC_STATUS.unknown, `${responses.messageBytesMax}`));
        return { message: () => {}, ended: () => {}, cancelled: () => {}, drained: () => {} };
      },
    }),
    "test.Echo/Echo": stream({
      request: PutRequest,
      response: PutRequest,
      open: (_, responses) => ({
        message: (request) => responses.send(request),
        ended: () => responses.finish(null),
        cancelled: () => {},
        drained: () => {},
      }),
    }),
  },
};

const PUT = encodeMessage(PutRequest, { key: Uint8Array.of(1), value: Uint8Array.of(2) });

const CALLS: EtcdCalls = { ...KEY_VALUE_CALLS, ...ECHO };

function begin(
  path: string,
  headers: Readonly<Record<string, string>> = {},
  calls: ServedCalls = new ServedCalls(CALLS),
) {
  const stopping = new ShutdownSignal();
  const client = new StoreClient();
  const call = new ManualCall(path, headers);
  const answer = () => handleGrpc(call, { client, calls, stopping });
  return { call, stopping, answer, client };
}

describe("handleGrpc", () => {
  it("responds to a unary request, or reports why it is invalid", async () => {
    const put = begin("/etcdserverpb.KV/Put");
    put.answer();
    put.call.listener!.message(PUT);
    await new Promise((resolve) => setTimeout(resolve));
    assert.equal(decodeMessage(PutResponse, put.call.sent[0]!).header?.revision, 11);
    assert.equal(put.call.end, "0 ");

    const [unreadable, empty] = [begin("/etcdserverpb.KV/Put"), begin("/etcdserverpb.KV/Put")];
    for (const { answer } of [unreadable, empty]) answer();
    unreadable.call.listener!.message(Uint8Array.of(255));
    empty.call.listener!.message(new Uint8Array(0));
    await new Promise((resolve) => setTimeout(resolve));
    assert.match(unreadable.call.end!, /^13 Invalid message/);
    assert.equal(empty.call.end, "3 etcdserver: key is not provided");
  });

  it("rejects unknown methods and services", () => {
    const ends = ["/etcdserverpb.KV/Nothing", "/nobody.Here/Put", "/constructor"].map((path) => {
      const { call, answer } = begin(path);
      answer();
      return call.end;
    });
    assert.deepEqual(ends, [
      "12 unknown method Nothing for service etcdserverpb.KV",
      "12 unknown service nobody.Here",
      "12 unknown service constructor",
    ]);
  });

  it("counts calls by method and final status", async () => {
    const calls = new ServedCalls(CALLS);
    const paths = ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/Put", "/test.Echo/Echo", "/no/thing"];
    const begun = paths.map((path) => begin(path, {}, calls));
    for (const { answer } of begun) answer();
    begun[0]!.call.listener!.message(PUT);
    begun[1]!.call.listener!.message(Uint8Array.of(255));
    await new Promise((resolve) => setTimeout(resolve));
    assert.deepEqual(
      calls.readMetrics().map(({ service, method, isStream, begun, ended }) => {
        const ends = ended.flatMap((count, status) => count === 0 ? [] : [`${status}: ${count}`]);
        return [`${service} ${method}`, isStream, begun, ...ends];
      }),
      [["etcdserverpb.KV Put", false, 2, "0: 1", "13: 1"], ["test.Echo Echo", true, 1]],
    );
  });

  it("rejects a call that requires a leader if there is none", () => {
    const { call, answer } = begin("/etcdserverpb.KV/Put", { hasleader: "true" });
    answer();
    assert.equal(call.end, "14 etcdserver: no leader");
  });

  it("ends a stream that requires a leader only after the node has had no leader for several seconds", async () => {
    const { call, answer, client } = begin("/test.Echo/Echo", { hasleader: "true" });
    answer();
    // A client can fail over to this node before the election ends, and it does not retry.
    await client.clock.pass(2_500);
    assert.equal(call.end, null);
    Object.assign(client.node, { leader: { id: 1, address: null } });
    await client.clock.pass(10_000);
    assert.equal(call.end, null);
    Object.assign(client.node, { leader: null });
    await client.clock.pass(3_500);
    assert.equal(call.end, "14 etcdserver: no leader");
  });

  it("limits responses to gRPC's default of 4 MiB unless the request has a client-api-version header", () => {
    const ends = [{}, { "client-api-version": "3.4" }].map((headers) => {
      const { call, answer } = begin("/test.Echo/Most", headers);
      answer();
      return call.end;
    });
    assert.deepEqual(ends, [`2 ${4 * 1024 * 1024}`, "2 Infinity"]);
  });

  it("serves a stream until it ends or the node stops", () => {
    const [ended, stopped] = [begin("/test.Echo/Echo"), begin("/test.Echo/Echo")];
    for (const { call, answer } of [ended, stopped]) {
      answer();
      call.listener!.message(PUT);
      assert.deepEqual(call.sent, [PUT]);
    }
    ended.call.listener!.ended();
    ended.stopping.begin();
    stopped.stopping.begin();
    assert.equal(ended.call.end, "0 ");
    assert.equal(stopped.call.end, "14 etcdserver: server stopped");
  });
});
