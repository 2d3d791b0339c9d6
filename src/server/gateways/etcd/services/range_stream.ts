/**
 * The RangeStream call of etcd 3.7's KV service. It returns a range in several messages, one per
 * page. Only the last message has the header, `more` and `count`.
 *
 * The next page is read only when the client can accept it, so any range needs little memory. If
 * the revision is compacted meanwhile, the call fails.
 *
 * @module
 */
import { nextTurn } from "../../../../base/runtime/next_turn.ts";
import { RangeRequest, RangeStreamResponse } from "../../../../wire/etcd/key_value_messages.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { type EtcdCalls, type RequestStream, type ResponseStream, stream } from "../etcd_calls.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";
import { etcdKeyValue, toKvRange } from "../key_value/key_value_requests.ts";
import { nextPage } from "../key_value/whole_range.ts";
import { checkRange, firstPage, isLocalRead } from "./key_value_service.ts";

/** etcd's JSON gateway does not offer RangeStream. */
export const RANGE_STREAM_CALLS: EtcdCalls = {
  streams: {
    "etcdserverpb.KV/RangeStream": stream({
      request: RangeRequest,
      response: RangeStreamResponse,
      open: (client, responses) => new RangeStream(client, responses),
    }),
  },
};

class RangeStream implements RequestStream<RangeRequest> {
  readonly #client: EtcdClient;
  readonly #responses: ResponseStream<RangeStreamResponse>;
  #hasRequest = false;
  #isCancelled = false;
  /** Resumes the sender that is waiting for the client to read. */
  #wake: () => void = () => {};

  constructor(client: EtcdClient, responses: ResponseStream<RangeStreamResponse>) {
    this.#client = client;
    this.#responses = responses;
  }

  message(request: RangeRequest): void {
    // Ignore any message after the first.
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    const finish = (error: Error | null): void => this.#responses.finish(error);
    this.#respond(request).then(() => finish(null), finish);
  }

  ended(): void {
    if (this.#hasRequest) return;
    this.#responses.finish(new EtcdError(GRPC_STATUS.internal, "The call has no request message"));
  }

  cancelled(): void {
    this.#isCancelled = true;
    this.#wake();
  }

  drained(): void {
    this.#wake();
  }

  async #respond(request: RangeRequest): Promise<void> {
    checkStreamableRange(request);
    const client = this.#client;
    const wanted = toKvRange(request);
    let page = await firstPage(client, { wanted, isSerializable: isLocalRead(client, request) });
    const { revision, count } = page;
    const range = { ...wanted, revision: wanted.revision === 0 ? revision : wanted.revision };
    for (let keyCount = 0;;) {
      const { entries, more } = page;
      const kvs = entries.map((entry) => etcdKeyValue(entry, client.node.leaseIds));
      keyCount += kvs.length;
      if (!more || keyCount === range.limit) {
        const header = client.responseHeader(revision);
        return this.#responses.send({ rangeResponse: { header, kvs, more, count } });
      }
      this.#responses.send({ rangeResponse: { kvs } });
      await this.#untilDrained();
      if (this.#isCancelled) return;
      page = await nextPage(client, { range, lastEntry: entries.at(-1), keyCount });
    }
  }

  async #untilDrained(): Promise<void> {
    // Local reads complete immediately, so a large range would otherwise block the event loop.
    await nextTurn(this.#client.node.clock);
    while (!this.#responses.canAcceptMore && !this.#isCancelled) {
      await new Promise<void>((resolve) => void (this.#wake = resolve));
    }
  }
}

function checkStreamableRange(request: RangeRequest): void {
  checkRange(request);
  const refusal = (what: string): EtcdError =>
    new EtcdError(GRPC_STATUS.unimplemented, `RangeStream does not support ${what}`);
  if (request.sortTarget !== "KEY" || request.sortOrder === "DESCEND") {
    throw refusal("custom sort orders");
  }
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const bounds = [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision];
  if (bounds.some((bound) => bound !== 0)) throw refusal("revision filters");
}
