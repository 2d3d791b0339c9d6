/**
 * Answers the calls of which there are most without a promise or a table: a plain put, the range of
 * one key, and the transaction that puts a key where its revision is still the same. That becomes a
 * conditional put, which costs the cluster no more than a plain one.
 *
 * Each call looks at its request first. One with anything else in it, and a transaction whose
 * compare has failed, goes the way of all other calls.
 *
 * @module
 */
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../limits.ts";
import {
  type HotRequest,
  hotRequest,
  HotResponses,
  readHotPut,
  readHotRange,
  readHotTransaction,
} from "../../../wire/etcd/hot_codec.ts";
import {
  encodeGet,
  encodeKvCommand,
  encodePlainPut,
  readGetResult,
  readPutResult,
} from "../../../wire/messages/kv_codec.ts";
import type { GrpcCall } from "../../http/calls.ts";
import type { EtcdClient, ResultTaker } from "../cluster/etcd_client.ts";
import type { UnaryCall } from "../etcd_calls.ts";
import { type EtcdError, GRPC_STATUS } from "../etcd_error.ts";
import { UnaryAnswer } from "./unary_answer.ts";

/** How a call is answered in short. */
export interface HotCall {
  /** Asks the cluster; false where the request is not that simple. */
  ask(bytes: Uint8Array, client: EtcdClient, taker: HotAnswer): boolean;
  /** The response; null where the result is not that simple. */
  respond(result: Uint8Array, client: EtcdClient, key: Uint8Array): Uint8Array | null;
}

/** Filled anew for each request: nothing else happens meanwhile. */
const request: HotRequest = hotRequest();

function isFit({ key, value }: HotRequest): boolean {
  return key.length > 0 && key.length <= KEY_BYTES_MAX && value.length <= VALUE_BYTES_MAX;
}

const put: HotCall = {
  ask(bytes, client, taker) {
    if (!readHotPut(bytes, request) || !isFit(request)) return false;
    client.propose(encodePlainPut(request.key, request.value), taker);
    return true;
  },
  respond(result, { node }) {
    const found = readPutResult(result);
    return found && responsesOf(node).put(found.revision, node.term);
  },
};

const range: HotCall = {
  ask(bytes, client, taker) {
    if (!readHotRange(bytes, request) || request.key.length === 0) return false;
    taker.key = request.key;
    client.ask(encodeGet(request.key), request.isSerializable, taker);
    return true;
  },
  respond(result, { node }, key) {
    const found = readGetResult(result);
    if (found === null || node.leaseOf(key) !== 0) return null;
    const header = { revision: Math.max(1, node.lastChange), raftTerm: node.term };
    return responsesOf(node).range(key, found, header);
  },
};

const transaction: HotCall = {
  ask(bytes, client, taker) {
    if (!readHotTransaction(bytes, request) || !isFit(request)) return false;
    const { key, value, revision } = request;
    const condition = { type: "revision", revision } as const;
    const put = { type: "put", key, value, condition, returnPrevious: false } as const;
    client.propose(encodeKvCommand(put), taker);
    return true;
  },
  respond(result, { node }) {
    const found = readPutResult(result);
    return found && responsesOf(node).transaction(found.revision, node.term);
  },
};

/** By the names of the calls. */
export const HOT_CALLS: ReadonlyMap<string, HotCall> = new Map([
  ["etcdserverpb.KV/Put", put],
  ["etcdserverpb.KV/Range", range],
  ["etcdserverpb.KV/Txn", transaction],
]);

/** Those of each node; a cluster that has not formed has no id yet. */
const responses = new WeakMap<EtcdClient["node"], HotResponses>();

function responsesOf(node: EtcdClient["node"]): HotResponses {
  const known = responses.get(node);
  if (known !== undefined) return known;
  const { clusterId, nodeId } = node;
  const made = new HotResponses({ clusterId, memberId: BigInt(nodeId) });
  responses.set(node, made);
  return made;
}

/** A call that may be answered in short. */
export class HotAnswer extends UnaryAnswer implements ResultTaker {
  /** What a range asks for. */
  key: Uint8Array = request.key;
  /** Whether the client waits no more. */
  isGone = false;
  readonly #hot: HotCall;
  #bytes: Uint8Array | null = null;

  /** Creates it for a call that has begun. */
  constructor(
    call: GrpcCall,
    client: EtcdClient,
    ways: { readonly unary: UnaryCall; readonly hot: HotCall },
  ) {
    super(call, client, ways.unary);
    this.#hot = ways.hot;
  }

  override message(bytes: Uint8Array): void {
    if (this.#bytes !== null) return;
    this.#bytes = bytes;
    if (!this.#hot.ask(bytes, this.client, this)) super.message(bytes);
  }

  override ended(): void {
    if (this.#bytes === null) super.ended();
  }

  override cancelled(): void {
    this.isGone = true;
    super.cancelled();
  }

  /** The cluster has answered. */
  answered(result: Uint8Array): void {
    if (this.isGone) return;
    const response = this.#hot.respond(result, this.client, this.key);
    if (response === null) return super.message(this.#bytes!);
    this.call.send(response);
    this.call.finish(GRPC_STATUS.ok);
  }

  /** It has not. */
  failed({ status, message }: EtcdError): void {
    if (!this.isGone) this.call.finish(status, message);
  }
}
