import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { EtcdError } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import { etcdCalls } from "../../../../../src/server/gateways/etcd/services/catalogue.ts";
import { LIST_ITEMS_MAX } from "../../../../../src/base/limits.ts";
import {
  RangeRequest,
  type RangeStreamResponse,
} from "../../../../../src/wire/etcd/key_value_messages.ts";
import { fromJson } from "../../../../../src/wire/protobuf/json.ts";
import type { Sendable } from "../../../../../src/wire/protobuf/message_type.ts";
import { deletePrefix, put, textOf } from "../../../../stores/key_value/watched_replica.ts";
import { StoreClient, TestResponses } from "../store_client.ts";

const KEYS = Array.from({ length: 2.5 * LIST_ITEMS_MAX }, (_, i) => `k${10_000 + i}`);

/** A call for all `KEYS`. Its client stops reading after each message until it is resumed. */
class Reader extends TestResponses<RangeStreamResponse> {
  readonly client = new StoreClient();
  readonly stream = etcdCalls.streams!["etcdserverpb.KV/RangeStream"]!.open(this.client, this);
  readonly revision: number;

  constructor(request: object = {}) {
    super();
    this.client.replica.apply(...KEYS.map((key) => put(key)));
    this.revision = this.client.node.lastRevision;
    const all = { key: btoa("k"), rangeEnd: btoa("l") };
    this.stream.message(fromJson(RangeRequest, { ...all, ...request }));
    this.stream.ended();
  }

  override send(response: Sendable<RangeStreamResponse>): void {
    super.send(response);
    this.canAcceptMore = false;
  }

  /** Reads to the end. Returns the key count and the other fields of each message. */
  async readAll(): Promise<object[]> {
    while (this.finished === undefined) {
      this.canAcceptMore = true;
      this.stream.drained();
      await this.client.clock.runUntilIdle();
    }
    return this.sent.map(({ rangeResponse }) => {
      const { kvs, header, ...rest } = rangeResponse!;
      return { keys: (kvs as unknown[]).length, ...header && { at: header.revision }, ...rest };
    });
  }
}

describe("RangeStream", () => {
  it("sends keys from one revision at the client's pace, and the header last", async () => {
    const reader = new Reader();
    await reader.client.clock.runUntilIdle();
    assert.equal(reader.sent.length, 1);
    reader.client.replica.apply(deletePrefix("k11"), put("k2"));
    const last = { keys: 500, at: reader.revision, more: false, count: KEYS.length };
    assert.deepEqual(await reader.readAll(), [{ keys: 1_000 }, { keys: 1_000 }, last]);
    const sent = reader.sent.flatMap(({ rangeResponse }) =>
      rangeResponse!.kvs as { key: Uint8Array }[]
    );
    assert.deepEqual(sent.map(({ key }) => textOf(key)), KEYS);
    assert.equal(reader.finished, null);
  });

  it("reports the total count with a limit or with countOnly", async () => {
    const limited = new Reader({ limit: 1_001 });
    const all = { at: limited.revision, count: KEYS.length };
    assert.deepEqual(await limited.readAll(), [{ keys: 1_000 }, { keys: 1, ...all, more: true }]);
    const counted = await new Reader({ countOnly: true }).readAll();
    assert.deepEqual(counted, [{ keys: 0, ...all, more: false }]);
  });

  it("fails if its revision is compacted during the stream", async () => {
    const reader = new Reader();
    await reader.client.clock.runUntilIdle();
    const { replica } = reader.client;
    replica.apply(put("x"), put("x"), { type: "compact", revision: reader.revision + 2 });
    assert.deepEqual(await reader.readAll(), [{ keys: 1_000 }]);
    assert.match(`${reader.finished}`, /has been compacted/);
  });

  it("stops reading if the client cancels", async () => {
    const reader = new Reader();
    await reader.client.clock.runUntilIdle();
    reader.canAcceptMore = true;
    reader.stream.cancelled();
    await reader.client.clock.runUntilIdle();
    assert.equal(reader.sent.length, 1);
  });

  it("rejects invalid ranges, other sort orders and revision filters", async () => {
    const cases: [object, number][] = [
      [{ key: "" }, 3],
      [{ revision: 1_000_000 }, 11],
      [{ sortOrder: "DESCEND" }, 12],
      [{ sortTarget: "MOD" }, 12],
      [{ maxCreateRevision: 5 }, 12],
    ];
    for (const [request, status] of cases) {
      const reader = new Reader(request);
      assert.deepEqual(await reader.readAll(), []);
      assert.equal((reader.finished as EtcdError).status, status);
    }
  });
});
