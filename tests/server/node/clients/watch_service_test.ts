import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CLIENT_REQUESTS_MAX,
  WATCH_RESPONSE_BYTES,
  WATCH_UNREAD_BYTES_MAX,
} from "../../../../src/base/limits.ts";
import { NOTHING, ServiceWorld } from "./client_service_world.ts";

const WATCH = { type: "watch", consistency: "stale", maxAgeMs: 0, watch: NOTHING } as const;

/** Connects a client that opens the watches 1 to `count`. `sink` belongs to the last one. */
async function withWatches(count: number) {
  const { world, client } = await ServiceWorld.withClient();
  client.send(...Array.from({ length: count }, (_, i) => ({ ...WATCH, correlationId: i + 1 })));
  await world.run(10);
  return { world, client, sink: world.backend.watches.get(count)!.sink };
}

describe("ClientService: the watches of a client", () => {
  it("share one message if they receive the same event", async () => {
    const { world, client, sink } = await withWatches(2);
    const result = Uint8Array.of(7);
    sink.watchEvent([{ requestId: 1 }, { requestId: 2 }], result);
    await world.run(10);
    assert.deepEqual(client.received.slice(1), [
      { type: "watchAnswer", correlationId: 1, servedBy: 1, others: [2], result },
    ]);
  });

  it("can be cancelled one at a time, without a response", async () => {
    const { world, client } = await withWatches(2);
    client.send({ type: "cancelWatch", correlationId: 2 });
    await world.run(10);
    assert.deepEqual(world.backend.cancelled, [2]);
    assert.deepEqual(client.received.slice(1), []);
  });

  it("are all cancelled after the client disconnects", async () => {
    const { world, client } = await withWatches(2);
    client.stream.close();
    await world.run(10);
    const allWatches = null;
    assert.deepEqual(world.backend.cancelled, [allWatches]);
  });

  it("are exempt from the request limit", async () => {
    const { world, client } = await withWatches(CLIENT_REQUESTS_MAX + 1);
    assert.equal(world.backend.watches.size, CLIENT_REQUESTS_MAX + 1);
    assert.deepEqual(client.received.slice(1), []);
  });

  it("pause while the client does not read", async () => {
    const { world, client, sink } = await withWatches(1);
    client.stream.pause();
    let count = 0;
    for (; sink.canAcceptMore && count < 1_000; count += 1) {
      sink.watchEvent([{ requestId: 1 }], new Uint8Array(WATCH_RESPONSE_BYTES));
      await world.run(1);
    }
    const unread = count * WATCH_RESPONSE_BYTES;
    assert.ok(unread >= WATCH_UNREAD_BYTES_MAX && count < 1_000, `${unread} bytes unread`);
    client.stream.resume();
    await world.run(1_000);
    assert.equal(client.received.length, 1 + count);
    assert.ok(sink.canAcceptMore);
  });
});
