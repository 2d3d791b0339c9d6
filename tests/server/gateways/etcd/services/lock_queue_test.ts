import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type {
  ResponseStream,
  ResponseWait,
} from "../../../../../src/server/gateways/etcd/etcd_calls.ts";
import { PromisedReply } from "../../../../../src/server/gateways/etcd/protocols/promised_reply.ts";
import { ELECTION_CALLS } from "../../../../../src/server/gateways/etcd/services/election_service.ts";
import { LOCK_CALLS } from "../../../../../src/server/gateways/etcd/services/lock_service.ts";
import type { Index } from "../../../../../src/base/types.ts";
import type { KeyValue } from "../../../../../src/wire/etcd/key_value_messages.ts";
import type { LeaderKey } from "../../../../../src/wire/etcd/recipe_messages.ts";
import type { KvCommand } from "../../../../../src/wire/key_value/kv_messages.ts";
import { bytes, deletePrefix, textOf } from "../../../../stores/key_value/watched_replica.ts";
import { StoreClient, TestResponses } from "../store_client.ts";
import { plainPut } from "../../../../kit/plain_put.ts";

const UNARY = { ...LOCK_CALLS.unary, ...ELECTION_CALLS.unary };

class LockWorld {
  readonly client = new StoreClient();
  #events: string[] = [];

  async grant(): Promise<Index> {
    const granted = await this.client.command({ type: "leaseGrant", ttlMs: 60_000 });
    assert.equal(granted.type, "lease");
    return granted.lease.id;
  }

  /** Starts a call and records its outcome as an event. */
  call(name: string, path: string, request: object): ResponseWait {
    const stop = new PromisedReply(UNARY[path]!);
    const answer = stop.run(this.client, request);
    answer.then((response) => {
      const { key, leader, kv } = response as Record<string, Partial<KeyValue> | undefined>;
      const place = (leader ?? kv)?.key ?? (key as Uint8Array | undefined) ?? bytes("");
      const value = kv?.value ?? bytes("");
      this.#events.push(`${name} ${textOf(place)} ${textOf(value)}`.trim());
    }, (error: Error) => {
      this.#events.push(`${name}: ${error === stop.signal.reason ? "I go" : error.message}`);
    });
    return stop;
  }

  lock(name: string, lease: number): ResponseWait {
    return this.call(name, "v3lockpb.Lock/Lock", { name: bytes("l"), lease: BigInt(lease) });
  }

  async events(): Promise<string[]> {
    await this.client.clock.runUntilIdle();
    return this.#events.splice(0);
  }

  put(key: string, leaseId: Index, value = ""): KvCommand {
    return { ...plainPut(key, value), lifetime: { type: "lease", leaseId } };
  }
}

describe("Lock", () => {
  it("grants the lock in order, including to clients that enqueue with a plain put", async () => {
    const world = new LockWorld();
    const leases = [await world.grant(), await world.grant(), await world.grant()] as const;
    const keys = leases.map((lease) => `l/${lease.toString(16)}`);
    world.lock("first", leases[0]);
    assert.deepEqual(await world.events(), [`first ${keys[0]}`]);
    await world.client.command(world.put(keys[1]!, leases[1]));
    world.lock("third", leases[2]);
    // Locking again with the same lease keeps the queue position.
    world.lock("first again", leases[0]);
    assert.deepEqual(await world.events(), [`first again ${keys[0]}`]);
    world.call("unlocked", "v3lockpb.Lock/Unlock", { key: bytes(keys[0]!) });
    assert.deepEqual(await world.events(), ["unlocked"]);
    await world.client.command({ type: "leaseRevoke", leaseId: leases[1] });
    assert.deepEqual(await world.events(), [`third ${keys[2]}`]);
    assert.equal(world.client.watchCount, 0);
  });

  it("dequeues a cancelled waiter, and fails a waiter whose lease was revoked", async () => {
    const world = new LockWorld();
    const leases = new Map<string, Index>();
    const stops = new Map<string, ResponseWait>();
    for (const name of ["holder", "gone", "lost", "next"]) {
      leases.set(name, await world.grant());
      stops.set(name, world.lock(name, leases.get(name)!));
      await world.events();
    }
    stops.get("gone")!.abort();
    assert.deepEqual(await world.events(), ["gone: I go"]);
    await world.client.command({ type: "leaseRevoke", leaseId: leases.get("lost")! });
    await world.client.command({ type: "leaseRevoke", leaseId: leases.get("holder")! });
    assert.deepEqual(await world.events(), [
      `next l/${leases.get("next")!.toString(16)}`,
      "lost: etcdserver: requested lease not found",
    ]);
  });

  it("creates a lease for a lock request that has none, and rejects a request with an unknown lease", async () => {
    const world = new LockWorld();
    world.lock("one", 0);
    world.lock("other", 77);
    assert.deepEqual(await world.events(), [
      "other: etcdserver: requested lease not found",
      "one l/b",
    ]);
    world.lock("gone", 0).abort();
    assert.deepEqual(await world.events(), ["gone: I go"]);
    const left = await world.client.query({ type: "leases", afterId: 0, limit: 0 });
    assert.equal(left.type === "leases" && left.leases.length, 1, "no lease is leaked");
    await world.client.clock.pass(61_000);
    await world.client.command(deletePrefix("nothing"));
    world.lock("other", await world.grant());
    assert.match((await world.events()).join(), /^other l/);
  });
});

describe("Election", () => {
  it("elects one leader at a time, and observers receive its values in order", async () => {
    const world = new LockWorld();
    const name = bytes("e");
    const [a, b] = [await world.grant(), await world.grant()];
    const responses = new TestResponses<{ kv: { value: Uint8Array } }>();
    ELECTION_CALLS.streams!["v3electionpb.Election/Observe"]!
      .open(world.client, responses as unknown as ResponseStream<unknown>)
      .message({ name });
    const observed = async (): Promise<string[]> => {
      await world.events();
      return responses.sent.splice(0).map(({ kv }) => textOf(kv!.value!));
    };

    world.call("leader", "v3electionpb.Election/Leader", { name });
    assert.deepEqual(await world.events(), ["leader: election: no leader"]);
    const campaign = (who: string, lease: Index): void =>
      void world.call(who, "v3electionpb.Election/Campaign", {
        name,
        lease: BigInt(lease),
        value: bytes(who),
      });
    campaign("a", a);
    assert.deepEqual(await world.events(), [`a e/${a.toString(16)}`]);
    campaign("b", b);
    const leader: LeaderKey = {
      name,
      key: bytes(`e/${a.toString(16)}`),
      rev: 13,
      lease: BigInt(a),
    };
    world.call("says", "v3electionpb.Election/Proclaim", { leader, value: bytes("a2") });
    world.call("says", "v3electionpb.Election/Proclaim", { leader, value: bytes("a3") });
    world.call("no key", "v3electionpb.Election/Proclaim", { value: bytes("a4") });
    assert.deepEqual(await world.events(), [
      `no key: "leader" field must be provided`,
      "says",
      "says",
    ]);
    world.call("leader", "v3electionpb.Election/Leader", { name });
    assert.deepEqual(await world.events(), [`leader ${textOf(leader.key)} a3`]);
    world.call("resigned", "v3electionpb.Election/Resign", { leader });
    world.call("says", "v3electionpb.Election/Proclaim", { leader, value: bytes("a5") });
    assert.deepEqual(
      new Set(await world.events()),
      new Set([
        "resigned",
        "says: election: not leader",
        `b e/${b.toString(16)}`,
      ]),
    );
    assert.deepEqual(await observed(), ["a", "a2", "a3", "b"]);
    const never = { ...leader, rev: -1 };
    world.call("never", "v3electionpb.Election/Proclaim", { leader: never, value: bytes("a6") });
    assert.deepEqual(await world.events(), ["never: election: not leader"]);
    // A leader that has lost its lease has also lost the leadership.
    const ended = { ...leader, lease: 99n };
    world.call("ended", "v3electionpb.Election/Proclaim", { leader: ended, value: bytes("a7") });
    assert.deepEqual(await world.events(), ["ended: election: not leader"]);
  });

  it("rejects an empty key in Unlock, Proclaim and Resign", async () => {
    const world = new LockWorld();
    const leader = { name: bytes("l"), key: bytes(""), rev: 1, lease: 0n };
    world.call("unlock", "v3lockpb.Lock/Unlock", { key: bytes("") });
    world.call("proclaim", "v3electionpb.Election/Proclaim", { leader, value: bytes("") });
    world.call("resign", "v3electionpb.Election/Resign", { leader });
    const refused = "etcdserver: key is not provided";
    assert.deepEqual(await world.events(), [
      `unlock: ${refused}`,
      `proclaim: ${refused}`,
      `resign: ${refused}`,
    ]);
  });
});
