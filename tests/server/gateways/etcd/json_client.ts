/** A client that makes JSON calls to a store that numbers revisions as etcd does. */
import type { ResultSink } from "../../../../src/server/gateways/etcd/cluster/etcd_client.ts";
import { type EtcdCalls, ServedCalls } from "../../../../src/server/gateways/etcd/etcd_calls.ts";
import { handleGrpc } from "../../../../src/server/gateways/etcd/protocols/grpc_calls.ts";
import { ShutdownSignal } from "../../../../src/server/gateways/etcd/stopping.ts";
import type { ResponseHeader } from "../../../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../../../src/wire/protobuf/binary.ts";
import { fromJson, toJson } from "../../../../src/wire/protobuf/json.ts";
import { ManualCall } from "./manual_call.ts";
import { StoreClient } from "./store_client.ts";

export class JsonClient extends StoreClient {
  beforeQuery = (): void => {};

  /** As in etcd, a command that changes nothing does not consume a revision. */
  override propose(command: Uint8Array, taker: ResultSink): void {
    this.replica.index = Math.max(1, this.node.lastRevision);
    super.propose(command, taker);
  }

  override queryTo(query: Uint8Array, isSerializable: boolean, taker: ResultSink): void {
    this.beforeQuery();
    super.queryTo(query, isSerializable, taker);
  }

  override responseHeader(revision: number = this.node.lastRevision): ResponseHeader {
    return super.responseHeader(Math.max(1, revision));
  }

  /** Makes the gRPC call that the JSON gateway serves at `path`. */
  async call(calls: EtcdCalls, path: string, json: unknown): Promise<unknown> {
    const [name, { request, response }] = Object.entries(calls.unary ?? {}).find(
      ([, other]) => other.json?.includes(path),
    )!;
    const call = new ManualCall(`/${name}`);
    handleGrpc(call, {
      client: this,
      calls: new ServedCalls(calls),
      stopping: new ShutdownSignal(),
    });
    call.listener!.message(encodeMessage(request, fromJson(request, json)));
    // A large response takes several event loop turns.
    while (call.end === null) await this.clock.runUntilIdle();
    const [status, ...message] = call.end.split(" ");
    if (status !== "0") return { code: Number(status), message: message.join(" ") };
    return toJson(response, decodeMessage(response, call.sent[0]!));
  }
}
