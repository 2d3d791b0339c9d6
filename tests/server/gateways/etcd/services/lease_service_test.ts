import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PromisedReply } from "../../../../../src/server/gateways/etcd/protocols/promised_reply.ts";
import { LEASE_CALLS } from "../../../../../src/server/gateways/etcd/services/lease_service.ts";
import type { EtcdError } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import type { LeaseKeepAliveResponse } from "../../../../../src/wire/etcd/lease_messages.ts";
import type { KvCommand } from "../../../../../src/wire/key_value/kv_messages.ts";
import { bytes, put } from "../../../../stores/key_value/watched_replica.ts";
import { StoreClient, TestResponses } from "../store_client.ts";

class LeaseWorld {
  readonly client = new StoreClient();

  /** Returns the response without its header, or the error message. */
  async call(name: string, request: object): Promise<unknown> {
    const call = LEASE_CALLS.unary![`etcdserverpb.Lease/Lease${name}`]!;
    try {
      const reply = new PromisedReply(call);
      const { header: _, ...rest } = await reply.run(this.client, request) as object & {
        header: unknown;
      };
      return rest;
    } catch (error) {
      return (error as EtcdError).message.replace("etcdserver: ", "");
    }
  }

  /** Renews the leases over one stream, and returns the id and TTL of each. */
  async keepAlive(...ids: bigint[]): Promise<string[]> {
    const responses = new TestResponses<LeaseKeepAliveResponse>();
    const stream = LEASE_CALLS.streams!["etcdserverpb.Lease/LeaseKeepAlive"]!
      .open(this.client, responses);
    for (const id of ids) stream.message({ id });
    stream.ended();
    while (responses.finished === undefined) await Promise.resolve();
    assert.equal(responses.finished, null);
    return responses.sent.map(({ id, ttl }) => `${id}: ${ttl}`);
  }
}

describe("etcd Lease service", () => {
  it("rounds up short TTLs, and rejects excessive TTLs and duplicate ids", async () => {
    const world = new LeaseWorld();
    const grant = (ttl: number, id = 0n) => world.call("Grant", { ttl, id });
    assert.deepEqual(await grant(-5), { id: 11n, ttl: 2 });
    assert.deepEqual(await grant(60, -7n), { id: -7n, ttl: 60 });
    assert.equal(await grant(60, -7n), "lease already exists");
    assert.equal(await grant(9_000_000_001), "too large lease TTL");
    assert.deepEqual(await grant(60, 16n), { id: 16n, ttl: 60 });
    // The next default ids are 15 and 16. Id 16 is taken, so that lease gets another id.
    assert.deepEqual(await grant(9), { id: 15n, ttl: 9 });
    assert.deepEqual(await grant(9), { id: 17n, ttl: 9 });
    const ids = [11n, 15n, 17n, -7n, 16n].map((id) => ({ id }));
    assert.deepEqual(await world.call("Leases", {}), { leases: ids }, "sorted by expiry");
  });

  it("reports the TTL and keys of a lease, and a TTL of -1 after it is revoked", async () => {
    const world = new LeaseWorld();
    await world.call("Grant", { ttl: 30, id: 99n });
    for (const key of ["b", "a"]) {
      await world.client.command(
        { ...put(key), lifetime: { type: "lease", leaseId: 11 } } as KvCommand,
      );
    }
    const told = { id: 99n, ttl: 30, grantedTtl: 30 };
    assert.deepEqual(await world.call("TimeToLive", { id: 99n, keys: false }), {
      ...told,
      keys: [],
    });
    const keys = ["a", "b"].map(bytes);
    assert.deepEqual(await world.call("TimeToLive", { id: 99n, keys: true }), { ...told, keys });
    assert.deepEqual(await world.call("Revoke", { id: 99n }), {});
    assert.equal(world.client.replica.store.keyCount, 0);
    assert.equal(await world.call("Revoke", { id: 99n }), "requested lease not found");
    assert.deepEqual(await world.call("TimeToLive", { id: 99n, keys: true }), { id: 99n, ttl: -1 });
  });

  it("renews thousands of leases in order on one stream, and reports missing ones", async () => {
    const world = new LeaseWorld();
    const ids = Array.from({ length: 2_000 }, (_, at) => -BigInt(at + 1));
    for (const id of ids) await world.call("Grant", { ttl: 10, id });
    world.client.clock.atMs += 9_000;
    assert.deepEqual(await world.keepAlive(...ids, 5_000n), [
      ...ids.map((id) => `${id}: 10`),
      "5000: 0",
    ]);
    world.client.clock.atMs += 9_000;
    assert.deepEqual(await world.keepAlive(-2_000n), ["-2000: 10"]);
    world.client.clock.atMs += 9_000;
    assert.deepEqual(await world.keepAlive(-1n, -2_000n), ["-1: 0", "-2000: 10"]);
  });
});
