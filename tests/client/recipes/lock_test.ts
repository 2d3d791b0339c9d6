import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { campaign, observeElection } from "../../../src/client/recipes/election.ts";
import { keepLease } from "../../../src/client/recipes/kept_lease.ts";
import {
  acquireLock,
  breakLock,
  type HeldLock,
  lockPlaces,
  tryLock,
} from "../../../src/client/recipes/lock.ts";
import { AbortedError, NoQuorumError } from "../../../src/base/errors.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import { machineName } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { type ClientMachine, RecipeWorld } from "./recipe_world.ts";

const TTL_MS = 6_000;

/** Returns the outcome, or fails the test if it is an error. */
function ok<T>(outcome: T | Error): T {
  assert.ok(!(outcome instanceof Error), String(outcome));
  return outcome;
}

function waitFor({ store, runtime }: ClientMachine, signal?: AbortSignal): Promise<HeldLock> {
  return acquireLock(store, "a", { ttlMs: TTL_MS, runtime, ...(signal ? { signal } : {}) });
}

describe("tryLock", () => {
  it("fails after `timeoutMs` if the cluster is unreachable", async () => {
    const world = new RecipeWorld(1);
    const client = world.client("isolated");
    const { store, runtime } = client;
    world.cutOff(client);
    const startMs = runtime.clock.nowMs();
    const outcome = await world.outcomeOf(tryLock(store, "a", { runtime, timeoutMs: 200 }));
    assert.ok(outcome instanceof Error);
    assert.ok(runtime.clock.nowMs() - startMs < 1_000);
  });
});

describe("acquireLock", () => {
  it("grants the lock in order of arrival", async () => {
    const world = new RecipeWorld(1);
    const reader = world.client("reader");
    const order: string[] = [];
    const tokens: number[] = [];
    const all: Promise<void>[] = [];
    let release = (): void => {};
    const allAreThere = new Promise<void>((resolve) => release = resolve);
    for (const name of ["one", "two", "three", "four"]) {
      const held = waitFor(world.client(name));
      all.push(held.then(async (lock) => {
        order.push(name);
        tokens.push(lock.token);
        await allAreThere;
        await lock.release();
      }));
      // These keys are under the lock's prefix but are not part of its queue.
      if (name === "one") {
        const { id: leaseId } = ok(await world.outcomeOf(reader.store.grantLease(3_600_000)));
        const lifetime = { type: "lease", leaseId } as const;
        ok(await world.outcomeOf(reader.store.put("a/1", "", { lifetime })));
        ok(await world.outcomeOf(tryLock(reader.store, "a/b", { runtime: reader.runtime })));
      }
      await world.pass(300);
      if (name === "three") await world.changeLeader();
    }
    const queue = ok(await world.outcomeOf(lockPlaces(reader.store, "a")));
    assert.equal(queue.length, 4);
    release();
    ok(await world.outcomeOf(Promise.all(all)));
    assert.deepEqual(order, ["one", "two", "three", "four"]);
    assert.deepEqual(tokens, [...tokens].sort((a, b) => a - b));
    assert.deepEqual(await world.outcomeOf(lockPlaces(reader.store, "a")), []);
  });

  it("watches on the leader, as a waiter and as the holder", async () => {
    const world = new RecipeWorld(1);
    const first = ok(await world.outcomeOf(waitFor(world.client("first"))));
    const waiter = world.client("waiter");
    const watchPrefix = waiter.store.watchPrefix.bind(waiter.store);
    const spreads: (boolean | undefined)[] = [];
    waiter.store.watchPrefix = (prefix, options) => {
      spreads.push(options?.spread);
      return watchPrefix(prefix, options);
    };
    const waiting = waitFor(waiter);
    await world.pass(300);
    ok(await world.outcomeOf(first.release()));
    ok(await world.outcomeOf(waiting));
    assert.deepEqual(spreads, [false, false]);
  });

  it("passes the lock on if the leader that serves the waiter's watch is cut off", async () => {
    const world = new RecipeWorld(3);
    const first = ok(await world.outcomeOf(waitFor(world.client("first"))));
    const waiting = waitFor(world.client("waiter"));
    await world.pass(300);
    const { leader, nodes } = world.cluster;
    const others = nodes.filter((node) => node !== leader).map(({ id }) => machineName(id));
    world.world.network.cut({ from: [machineName(leader!.id)], to: others, bothWays: true });
    ok(await world.outcomeOf(first.release()));
    assert.ok(ok(await world.outcomeOf(waiting)).token > first.token);
  });

  it("has one holder at a time and fences writes of a former holder", async () => {
    const world = new RecipeWorld(2);
    const former = world.client("former");
    const lock = ok(await world.outcomeOf(waitFor(former)));
    world.cutOff(former);
    const next = ok(await world.outcomeOf(waitFor(world.client("next"))));
    assert.ok(lock.lost.aborted);
    assert.equal(lock.lease.remainingMs, 0);
    assert.ok(next.token > lock.token);
    world.world.network.mendAll();
    const write = { compare: [lock.isHeld], then: [{ put: "state", value: "old" }] };
    assert.equal(ok(await world.outcomeOf(former.store.transaction(write))).succeeded, false);
    const allowed = { ...write, compare: [next.isHeld] };
    assert.equal(ok(await world.outcomeOf(former.store.transaction(allowed))).succeeded, true);
  });

  it("waits for a lock that an etcd client holds, even if that client chose its own lease id", async () => {
    const world = new RecipeWorld(4);
    const { store, runtime } = world.client("other");
    const leases = [0x694dn, -0x1fn];
    for (const etcdId of leases) {
      const command = encodeKvCommand({ type: "leaseGrantAs", ttlMs: TTL_MS, etcdId });
      await world.until(() => world.cluster.leader !== null, { what: "a leader" });
      const { raft } = world.cluster.leader!.running!;
      const { index: leaseId } = ok(await world.outcomeOf(raft.propose(command)));
      const lifetime = { type: "lease", leaseId } as const;
      ok(await world.outcomeOf(store.put(`a/${etcdId.toString(16)}`, "", { lifetime })));
      assert.equal(await world.outcomeOf(tryLock(store, "a", { runtime })), null);
      const [place] = ok(await world.outcomeOf(lockPlaces(store, "a")));
      assert.equal(place!.leaseId, leaseId);
      const waiting = waitFor(world.client(`waits for ${etcdId}`));
      await world.pass(300);
      ok(await world.outcomeOf(store.revokeLease(leaseId)));
      ok(await world.outcomeOf(ok(await world.outcomeOf(waiting)).release()));
    }
  });

  it("accepts any name, even one that is not valid Unicode", async () => {
    const world = new RecipeWorld(4);
    const { store, runtime } = world.client("holder");
    for (const name of ["", "\ufeffa", "\ud800", "замок"]) {
      const lock = ok(await world.outcomeOf(tryLock(store, name, { runtime })));
      const [place] = ok(await world.outcomeOf(lockPlaces(store, name)));
      assert.equal(place?.token, lock?.token);
    }
  });

  it("leaves the queue on abort and does not block later waiters", async () => {
    const world = new RecipeWorld(3);
    const holder = ok(await world.outcomeOf(waitFor(world.client("holder"))));
    const stop = new AbortController();
    const leaving = waitFor(world.client("second"), stop.signal);
    await world.pass(300);
    const third = waitFor(world.client("third"));
    await world.pass(300);
    stop.abort();
    assert.ok(await world.outcomeOf(leaving) instanceof AbortedError);
    const { store, runtime } = world.client("fourth");
    assert.equal(await world.outcomeOf(tryLock(store, "a", { runtime })), null);
    ok(await world.outcomeOf(holder.release()));
    ok(await world.outcomeOf(third));
  });
});

describe("lock waiters and election observers", () => {
  it("continue after a history compaction and a long outage", async () => {
    const world = new RecipeWorld(5);
    const { store } = world.client("other");
    const holder = ok(await world.outcomeOf(waitFor(world.client("holder"))));
    const waiting = waitFor(world.client("waiting"));
    const seen: (number | undefined)[] = [];
    const observer = (async () => {
      for await (const leader of observeElection(store, "a")) seen.push(leader?.token);
    })();
    await world.pass(300);
    ok(await world.outcomeOf(store.keepHistory({ changesMax: 0, bytesMax: 0 })));
    ok(await world.outcomeOf(store.put("elsewhere", "")));
    await world.pass(300);
    await world.outageFor(60_000);
    assert.ok(holder.lost.aborted);
    const { token } = ok(await world.outcomeOf(waiting));
    await world.until(() => seen.at(-1) === token, { what: "the observer to see that" });
    void observer;
  });
});

describe("a cluster outage longer than the lease TTL", () => {
  it("preserves the queue positions of waiters", async () => {
    const world = new RecipeWorld(11);
    const { store } = world.client("other");
    const holder = ok(await world.outcomeOf(waitFor(world.client("holder"))));
    const waiting = [];
    for (const name of ["first", "second"]) {
      waiting.push(waitFor(world.client(name)));
      await world.pass(100);
    }
    const places = async () => ok(await world.outcomeOf(lockPlaces(store, "a"))).slice(1);
    const before = await places();
    await world.outageFor(3 * TTL_MS);
    await world.pass(TTL_MS / 2);
    assert.deepEqual([before.length, await places()], [2, before]);
    await world.outcomeOf(store.revokeLease(holder.leaseId));
    const { token, lease } = ok(await world.outcomeOf(waiting[0]!));
    assert.deepEqual([token, lease.lost.aborted], [before[0]!.token, false]);
  });

  for (const again of [acquireLock, tryLock]) {
    it(`does not make a client that lost its lock wait for its old lease to expire when it calls ${again.name} afterwards`, async () => {
      const world = new RecipeWorld(12);
      const machine = world.client("holder");
      const { store, runtime } = machine;
      const lock = ok(await world.outcomeOf(waitFor(machine)));
      lock.lost.addEventListener("abort", () => void lock.release());
      await world.outageFor(3 * TTL_MS);
      const startMs = world.world.scheduler.nowMs;
      const next = ok(await world.outcomeOf(again(store, "a", { ttlMs: TTL_MS, runtime })));
      assert.ok(next !== null && world.world.scheduler.nowMs - startMs < TTL_MS / 2);
    });
  }

  it("makes a waiter renew its almost expired lease before acquireLock returns", async () => {
    const world = new RecipeWorld(14);
    const holder = ok(await world.outcomeOf(waitFor(world.client("holder"))));
    const machine = world.client("waiting");
    const renew = machine.store.keepLeaseAlive;
    machine.store.keepLeaseAlive = () => Promise.reject(new NoQuorumError("Nobody leads"));
    const waiting = waitFor(machine).then(({ lease }) => lease.remainingMs);
    await world.pass(TTL_MS * 0.61);
    machine.store.keepLeaseAlive = renew;
    void holder.release();
    assert.ok(ok(await world.outcomeOf(waiting)) > TTL_MS * 0.9);
  });

  it("does not cause the loss of a lease that was requested during the outage", async () => {
    const world = new RecipeWorld(13);
    const { store, runtime } = world.client("user");
    const kept = keepLease(store, { ttlMs: TTL_MS, runtime, timeoutMs: 10 * TTL_MS });
    await world.outageFor(2 * TTL_MS);
    const lease = ok(await world.outcomeOf(kept));
    await world.pass(TTL_MS);
    assert.equal(lease.lost.aborted, false);
  });
});

describe("breakLock", () => {
  const timeout = { graceMs: 5_000 };

  it("notifies a live holder and waits for it to release the lock before the next waiter gets it", async () => {
    const world = new RecipeWorld(6);
    const holder = ok(await world.outcomeOf(waitFor(world.client("holder"))));
    const waiting = waitFor(world.client("waiting"));
    const { store, runtime: { clock } } = world.client("breaker");
    const broken = breakLock(store, holder, { clock, ...timeout });
    await world.until(() => holder.lost.aborted, { what: "the holder to hear of it" });
    await world.pass(1_000);
    assert.equal(ok(await world.outcomeOf(lockPlaces(store, "a")))[0]!.token, holder.token);
    ok(await world.outcomeOf(holder.release()));
    assert.equal(await world.outcomeOf(broken), true);
    ok(await world.outcomeOf(waiting));
  });

  it("removes the lock from an unreachable holder", async () => {
    const world = new RecipeWorld(7);
    const machine = world.client("holder");
    const holder = ok(await world.outcomeOf(waitFor(machine)));
    world.cutOff(machine);
    const { store, runtime: { clock } } = world.client("breaker");
    assert.equal(await world.outcomeOf(breakLock(store, holder, { clock, ...timeout })), false);
    assert.deepEqual(await world.outcomeOf(lockPlaces(store, "a")), []);
  });
});

describe("campaign", () => {
  it("notifies observers of the leader and its value", async () => {
    const world = new RecipeWorld(4);
    // The name starts with a byte order mark.
    const name = "\ufeffb";
    const values: (string | null)[] = [];
    const stop = new AbortController();
    const observer = (async () => {
      const { store } = world.client("observer");
      for await (const leader of observeElection(store, name, { signal: stop.signal })) {
        values.push(leader && new TextDecoder().decode(leader.value));
      }
    })();
    const expected: (string | null)[] = [null];
    const expect = async (...more: (string | null)[]): Promise<void> => {
      expected.push(...more);
      await world.until(() => values.length >= expected.length, { what: `${expected}` });
      assert.deepEqual(values, expected);
    };
    await expect();
    const { store, runtime } = world.client("one");
    const leadership = ok(await world.outcomeOf(campaign(store, name, "one", { runtime })));
    await expect("one");
    ok(await world.outcomeOf(leadership.proclaim("still one")));
    await expect("still one");
    ok(await world.outcomeOf(leadership.resign()));
    await expect(null);
    stop.abort();
    assert.ok(await world.outcomeOf(observer) instanceof AbortedError);
  });
});
