/** An etcd client that is backed by a single local store instead of a cluster. */
import type {
  EtcdClient,
  OpenWatch,
  ResultSink,
  ValidResult,
  WatchListener,
} from "../../../../src/server/gateways/etcd/cluster/etcd_client.ts";
import type {
  ResponseStream,
  SharedFields,
} from "../../../../src/server/gateways/etcd/etcd_calls.ts";
import { EtcdError, GRPC_STATUS } from "../../../../src/server/gateways/etcd/etcd_error.ts";
import type { EtcdNode } from "../../../../src/server/gateways/etcd/cluster/etcd_node.ts";
import { decodeNotification } from "../../../../src/server/gateways/etcd/cluster/cluster_client.ts";
import type { WatchHandle } from "../../../../src/core/state_machine/machine_watches.ts";
import type { ResponseHeader } from "../../../../src/wire/etcd/key_value_messages.ts";
import { ENTRY_BYTES_MAX } from "../../../../src/base/limits.ts";
import { NO_BUDGETS } from "../../../../src/base/runtime/memory_budgets.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand, KvQuery, KvWatch } from "../../../../src/wire/key_value/kv_messages.ts";
import type { Sendable } from "../../../../src/wire/protobuf/message_type.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { Replica } from "../../../stores/key_value/watched_replica.ts";

export class StoreClient implements EtcdClient {
  readonly replica = new Replica();
  readonly clock = new DriverClock();
  readonly node: EtcdNode;
  /** If set, new watches fail with this error. */
  refusal: Error | null = null;
  lastWriteIndex = 0;
  readonly #watches = new Map<WatchListener, WatchHandle | null>();

  constructor() {
    const { replica, clock } = this;
    const { store } = replica;
    this.node = {
      nodeId: 1,
      budgets: NO_BUDGETS,
      leader: null,
      status: () => {
        throw new Error("nobody asks for it");
      },
      clock,
      clusterId: 5n,
      term: 1,
      leaseIds: store.leaseIds,
      leaseOf: (key) => store.leaseOf(key),
      get appliedIndex() {
        return replica.index;
      },
      get lastRevision() {
        return store.history.lastRevision;
      },
      watchProgressMs: 1_000,
      heldBytes: 0,
      maxRequestBytes: ENTRY_BYTES_MAX,
      get keptFrom() {
        return store.history.keptFrom;
      },
    };
  }

  get watchCount(): number {
    return this.#watches.size;
  }

  command(command: KvCommand): Promise<ValidResult> {
    return resultOf((taker) => this.propose(encodeKvCommand(command), taker));
  }

  propose(command: Uint8Array, taker: ResultSink): void {
    this.replica.index += 1;
    const context = { index: this.replica.index, term: 1, logTimeMs: this.clock.atMs };
    taker.succeeded(this.replica.store.apply(command, context));
    this.replica.notify();
  }

  queryTo(query: Uint8Array, _: boolean, taker: ResultSink): void {
    taker.succeeded(this.replica.store.query(query));
  }

  query(
    query: KvQuery,
    { isSerializable = false }: { readonly isSerializable?: boolean } = {},
  ): Promise<ValidResult> {
    return resultOf((taker) => this.queryTo(encodeKvQuery(query), isSerializable, taker));
  }

  watch(watch: KvWatch, listener: WatchListener): OpenWatch {
    if (this.refusal !== null) {
      listener.failed(this.refusal);
      return { close: () => {}, requestProgress: () => {} };
    }
    const told = (_: unknown, bytes: Uint8Array): void => {
      const result = decodeNotification(bytes);
      if (result.type !== "invalid") listener.notify(result);
    };
    const reader = {
      get takesMore() {
        return listener.canAcceptMore;
      },
      told,
      ended: (watches: unknown, bytes: Uint8Array) => {
        this.#watches.delete(listener);
        told(watches, bytes);
      },
    };
    this.#watches.set(listener, null);
    const handle = this.replica.watch(watch, reader);
    if (this.#watches.has(listener)) this.#watches.set(listener, handle);
    this.replica.notify();
    return {
      close: () => {
        this.#watches.delete(listener);
        handle?.end();
      },
      requestProgress: () => handle?.tellProgress(),
    };
  }

  /** Fails all open watches. */
  fail(error: Error): void {
    for (const [listener, handle] of [...this.#watches]) {
      this.#watches.delete(listener);
      handle?.end();
      listener.failed(error);
    }
  }

  responseHeader(revision: number = this.node.lastRevision): ResponseHeader {
    return { clusterId: 5n, memberId: 1n, revision, raftTerm: 1 };
  }
}

function resultOf(ask: (taker: ResultSink) => void): Promise<ValidResult> {
  return new Promise((resolve, reject) => {
    const answered = (bytes: Uint8Array): void => {
      const result = decodeKvResult(bytes);
      if (result.type !== "invalid") resolve(result);
      else reject(new EtcdError(GRPC_STATUS.invalidArgument, result.message));
    };
    ask({ succeeded: answered, failed: reject });
  });
}

/** Records the responses of a streaming call. */
export class TestResponses<Response> implements ResponseStream<Response> {
  canAcceptMore = true;
  messageBytesMax = Infinity;
  sent: Sendable<Response>[] = [];
  /** The final error, null after success, or undefined while the stream is open. */
  finished: Error | null | undefined;

  send(response: Sendable<Response>, shared?: SharedFields<Response>): void {
    this.sent.push(Object.assign({}, response, shared?.value));
  }

  finish(error: Error | null): void {
    this.finished = error;
  }
}
