import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PromisedReply } from "../../../../../src/server/gateways/etcd/protocols/promised_reply.ts";
import { RANGES_HELD_BYTES_MAX, RANGES_PARALLEL_MAX } from "../../../../../src/base/limits.ts";
import { KEY_VALUE_CALLS } from "../../../../../src/server/gateways/etcd/services/key_value_service.ts";
import type { EtcdClient } from "../../../../../src/server/gateways/etcd/cluster/etcd_client.ts";
import { RangeRequest, RangeResponse } from "../../../../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../../../../src/wire/protobuf/binary.ts";
import type { Sendable } from "../../../../../src/wire/protobuf/message_type.ts";
import { bytes, put } from "../../../../stores/key_value/watched_replica.ts";
import { RangeLimiter } from "../../../../../src/server/gateways/etcd/key_value/range_limiter.ts";
import { PLAIN_RANGE } from "../../../../../src/wire/key_value/kv_messages.ts";
import { StoreClient } from "../store_client.ts";

const KEYS = 50;
const VALUE_BYTES = 100_000;
/** Many more clients than `RANGES_PARALLEL_MAX`. */
const CLIENTS = 16;

/** Clients of one node. Counts the values that their unfinished reads hold in memory. */
class Readers {
  readonly store = new StoreClient();
  readonly #held = new Map<EtcdClient, number>();
  mostHeld = 0;
  answered = 0;

  static async filled(): Promise<Readers> {
    const readers = new Readers();
    const value = "x".repeat(VALUE_BYTES);
    for (let i = 0; i < KEYS; i += 1) await readers.store.command(put(`a${100 + i}`, value));
    return readers;
  }

  /** Reads the whole range, and calls `onTurn` whenever the read yields to other work. */
  async readWithTurns(onTurn: () => void): Promise<void> {
    const { clock } = this.store;
    const { defer } = clock;
    clock.defer = (callback) =>
      defer(() => {
        onTurn();
        callback();
      });
    const reading = this.read();
    await clock.runUntilIdle();
    await reading;
  }

  /** Reads all keys starting at `first`, as a new client. */
  async read(first = "", more: Partial<RangeRequest> = {}): Promise<Sendable<RangeResponse>> {
    const { store } = this;
    const client: EtcdClient = Object.assign(Object.create(store) as StoreClient, {
      query: async (...asked: Parameters<EtcdClient["query"]>) => {
        const found = await store.query(asked[0]);
        const count = found.type === "range" ? found.entries.length : 0;
        this.#held.set(client, (this.#held.get(client) ?? 0) + count);
        const held = [...this.#held.values()].reduce((sum, one) => sum + one, 0);
        this.mostHeld = Math.max(this.mostHeld, held);
        return found;
      },
    });
    const wanted = { key: bytes(`a${first}`), rangeEnd: bytes("b"), ...more };
    const request = { ...decodeMessage(RangeRequest, new Uint8Array(0)), ...wanted };
    const call = KEY_VALUE_CALLS.unary!["etcdserverpb.KV/Range"]!;
    const response: Sendable<RangeResponse> = await new PromisedReply(call).run(client, request);
    const sent = decodeMessage(RangeResponse, encodeMessage(RangeResponse, response));
    assert.equal(sent.kvs.length, KEYS);
    this.#held.delete(client);
    this.answered += 1;
    return response;
  }
}

describe("large range reads", () => {
  it("are assembled a few at a time, and all complete", async () => {
    const readers = await Readers.filled();
    // Each client requests a different range.
    const all = Promise.all(Array.from({ length: CLIENTS }, (_, i) => readers.read("0".repeat(i))));
    while (readers.answered < CLIENTS) await readers.store.clock.runUntilIdle();
    await all;
    // Each client holds a first page of about 1 MiB.
    const mostWanted = CLIENTS * 11 + (RANGES_PARALLEL_MAX + 1) * KEYS;
    assert.ok(readers.mostHeld <= mostWanted, `${readers.mostHeld} values, max ${mostWanted}`);
  });

  it("are executed only once for identical requests", async () => {
    const readers = await Readers.filled();
    const all = Promise.all(Array.from({ length: CLIENTS }, () => readers.read()));
    while (readers.answered < CLIENTS) await readers.store.clock.runUntilIdle();
    const responses = await all;
    assert.equal(new Set(responses.map(({ kvs }) => kvs)).size, 1);
    assert.ok(readers.mostHeld <= CLIENTS * 11 + KEYS, `${readers.mostHeld} values`);
  });

  it("do not share a result between requests with different sort orders", async () => {
    const readers = await Readers.filled();
    const requests: readonly Partial<RangeRequest>[] = [
      {},
      { sortTarget: "MOD", sortOrder: "DESCEND" },
      { sortOrder: "DESCEND" },
      {},
    ];
    for (const request of requests) {
      let isOver = false;
      const reading = readers.read("", request).finally(() => isOver = true);
      while (!isOver) await readers.store.clock.runUntilIdle();
      assert.equal((await reading).more, false);
    }
  });

  it("yield to the event loop after each page", async () => {
    const readers = await Readers.filled();
    const { store } = readers;
    const seen: string[] = [];
    const query = store.query.bind(store);
    store.query = (asked) => {
      seen.push("page");
      return query(asked);
    };
    await readers.readWithTurns(() => seen.push("turn"));
    assert.equal(seen.join(" "), "page turn page turn page turn page turn page");
  });

  it("complete during concurrent writes even if the store keeps no history of earlier revisions", async () => {
    const readers = await Readers.filled();
    const { store } = readers;
    await store.command({ type: "keepHistory", changesMax: 0, bytesMax: 0 });
    let changes = 0;
    await readers.readWithTurns(() => {
      changes += 1;
      void store.command(put("b", `${changes}`));
    });
    assert.ok(changes > 1, "no history was discarded");
  });

  it("return a limited range whose values need several pages", async () => {
    const readers = await Readers.filled();
    const { store } = readers;
    await store.command(put("az"));
    const reading = readers.read("", { limit: KEYS });
    await store.clock.runUntilIdle();
    const { kvs, more } = decodeMessage(RangeResponse, encodeMessage(RangeResponse, await reading));
    assert.deepEqual([kvs.at(-1)!.key, more], [bytes(`a${99 + KEYS}`), true]);
  });

  it("return every key in descending order", async () => {
    const readers = await Readers.filled();
    const { store } = readers;
    const reading = readers.read("", { sortOrder: "DESCEND" });
    while (readers.answered === 0) await store.clock.runUntilIdle();
    const { kvs } = decodeMessage(RangeResponse, encodeMessage(RangeResponse, await reading));
    assert.deepEqual([kvs[0]!.key, kvs.at(-1)!.key], [bytes(`a${99 + KEYS}`), bytes("a100")]);
  });

  it("share a cached result only if they are identical and consecutive, because a different read replaces the cached one", async () => {
    const { store: { node, clock } } = new Readers();
    const turns = RangeLimiter.forNode(node);
    const range = { ...PLAIN_RANGE, keys: { key: bytes("a"), end: bytes("b") } };
    let readCount = 0;
    const read = async (revision: number): Promise<void> => {
      const found = { type: "range", revision, entries: [], more: false, count: 0 } as const;
      const reading = turns.readShared(range, { revision, isSorted: true }, () => {
        readCount += 1;
        return Promise.resolve(found);
      });
      await clock.runUntilIdle();
      await reading;
    };
    for (const revision of [1, 2, 1, 1]) await read(revision);
    assert.equal(readCount, 3);
    assert.equal(clock.waiting, 1);
  });

  it("wait for slow clients, but not for clients that have stopped reading", async () => {
    const readers = await Readers.filled();
    const { clock } = readers.store;
    const node = readers.store.node as { heldBytes: number };
    node.heldBytes = 2 * RANGES_HELD_BYTES_MAX;
    const first = readers.read();
    await clock.runUntilIdle();
    for (let look = 0; look < 10; look += 1) {
      node.heldBytes -= 2 ** 20;
      await clock.pass(200);
    }
    assert.equal(readers.answered, 0);
    node.heldBytes = 0;
    await clock.pass(10);
    await clock.runUntilIdle();
    await first;

    node.heldBytes = RANGES_HELD_BYTES_MAX + 1;
    const second = readers.read();
    await clock.runUntilIdle();
    await clock.pass(3_000);
    await second;
    const third = readers.read();
    await clock.runUntilIdle();
    await third;
    assert.equal(readers.answered, 3);
  });
});
