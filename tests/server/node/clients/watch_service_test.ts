import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { WATCH_RESPONSE_BYTES, WATCH_UNREAD_BYTES_MAX } from "../../../../src/base/limits.ts";
import { CLIENT_REQUESTS_MAX } from "../../../../src/base/limits.ts";
import { NOTHING, ServiceWorld } from "./client_service_world.ts";

const WATCH = { type: "watch", consistency: "stale", maxAgeMs: 0, watch: NOTHING } as const;

describe("ClientService: watches", () => {
  it("of one client share a single message if they get the same event, and are cancelled when the client disconnects", async () => {
    const { world, client } = await ServiceWorld.withClient();
    client.send({ ...WATCH, correlationId: 1 }, { ...WATCH, correlationId: 2 });
    await world.run(10);
    const { sink } = world.backend.watches.get(1)!;
    sink.watchEvent([{ requestId: 1 }, { requestId: 2 }], Uint8Array.of(7));
    client.send({ type: "cancelWatch", correlationId: 2 });
    await world.run(10);
    const told = { type: "watchAnswer", correlationId: 1, servedBy: 1, others: [2] };
    assert.deepEqual(client.received.slice(1), [{ ...told, result: Uint8Array.of(7) }]);
    client.stream.close();
    await world.run(10);
    assert.deepEqual(world.backend.cancelled, [2, null]);
  });

  it("pause while the client does not read, and are exempt from the request limit", async () => {
    const { world, client } = await ServiceWorld.withClient();
    const ids = Array.from({ length: CLIENT_REQUESTS_MAX + 1 }, (_, i) => i + 1);
    client.send(...ids.map((correlationId) => ({ ...WATCH, correlationId })));
    await world.run(10);
    const { sink } = world.backend.watches.get(ids.at(-1)!)!;
    client.stream.pause();
    let count = 0;
    const notify = async (): Promise<void> => {
      for (; sink.canAcceptMore && count < 1_000; count += 1) {
        sink.watchEvent([{ requestId: 1 }], new Uint8Array(WATCH_RESPONSE_BYTES));
        await world.run(1);
      }
    };
    await notify();
    const unread = count * WATCH_RESPONSE_BYTES;
    assert.ok(unread >= WATCH_UNREAD_BYTES_MAX && count < 1_000, `${unread} bytes unread`);
    client.stream.resume();
    await world.run(1_000);
    assert.equal(client.received.length, 1 + count);
    assert.ok(sink.canAcceptMore);
  });
});
