import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../src/base/errors.ts";
import { EXPIRIES_PER_ENTRY_MAX, LIST_ITEMS_MAX, TTL_MS_MAX } from "../../../src/base/limits.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { decodeKvResult, encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvLifetime,
  type KvQuery,
  type KvResult,
  NO_CONDITION,
} from "../../../src/wire/key_value/kv_messages.ts";
import { valuesOf } from "../../kit/slice.ts";
import { NaiveKeyValueStore, plain } from "./naive_key_value_store.ts";
import { fc } from "../../kit/fast_check.ts";
import { LIST_ALL, StoreReplica } from "./store_replica.ts";
import { bytes } from "./watched_replica.ts";
import { tagged } from "../../kit/tagged_record.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
const NO_BYTES = new Uint8Array(0);

function put(key: string, lifetime?: KvLifetime): KvCommand {
  const command = { key: bytes(key), value: bytes("v"), condition: NO_CONDITION };
  const plain = { type: "put" as const, ...command, returnPrevious: false };
  return lifetime === undefined ? plain : { ...plain, lifetime };
}

class Replica extends StoreReplica {
  tick(): void {
    this.index += 1;
    this.store.tick(this.context);
  }

  grant(ttlMs: number): number {
    const granted = this.apply({ type: "leaseGrant", ttlMs });
    assert.ok(granted.type === "lease");
    return granted.lease.id;
  }

  get keys(): string[] {
    const all = this.query(LIST_ALL);
    assert.ok(all.type === "list");
    return all.items.map(({ key }) => new TextDecoder().decode(key));
  }
}

const keyArbitrary = fc.constantFrom("a", "ab", "b", "c", "ca").map(bytes);
const ttlArbitrary = fc.constantFrom(0, 1, 5, 20, 100, DAY_MS, TTL_MS_MAX + 1);
const leaseIdArbitrary = fc.integer({ min: 1, max: 25 });
const lifetimeArbitrary: fc.Arbitrary<KvLifetime> = fc.oneof(
  tagged("ttl", { ttlMs: ttlArbitrary }),
  tagged("lease", { leaseId: leaseIdArbitrary }),
);
const putArbitrary = tagged("put", {
  key: keyArbitrary,
  value: fc.constantFrom("1", "22").map(bytes),
  condition: fc.constantFrom({ type: "none" as const }, { type: "absent" as const }),
  returnPrevious: fc.boolean(),
});
const commandArbitrary: fc.Arbitrary<KvCommand> = fc.oneof(
  putArbitrary,
  fc.tuple(putArbitrary, lifetimeArbitrary).map(([one, lifetime]) => ({ ...one, lifetime })),
  fc.tuple(putArbitrary, lifetimeArbitrary).map(([one, lifetime]) => ({ ...one, lifetime })),
  tagged("leaseGrant", { ttlMs: ttlArbitrary }),
  tagged("leaseGrant", { ttlMs: ttlArbitrary }),
  tagged("leaseGrantAs", {
    ttlMs: ttlArbitrary,
    // Small ids can collide with entry indexes.
    etcdId: fc.oneof(fc.bigInt(1n, 40n), fc.constantFrom(-1n, 2n ** 63n - 1n, -(2n ** 63n))),
    remainingSeconds: fc.constantFrom(1, 60, 2 ** 32 - 1),
  }),
  fc.record({
    type: fc.constantFrom("leaseKeepAlive" as const, "leaseRevoke" as const),
    leaseId: leaseIdArbitrary,
  }),
  tagged("delete", { key: keyArbitrary, condition: fc.constant(NO_CONDITION) }),
  tagged("deletePrefix", {
    prefix: fc.constantFrom("", "a", "c").map(bytes),
    dryRun: fc.boolean(),
  }),
  tagged("increment", { key: keyArbitrary, amount: fc.constant(1) }),
);
const stepArbitrary = fc.record({
  passMs: fc.constantFrom(0, 0, 0, 1, 1, 5, 19, 20, 100, DAY_MS),
  command: fc.option(commandArbitrary, { freq: 8 }),
  leaseId: leaseIdArbitrary,
});

describe("key_value_leases", () => {
  it("matches a naive model, with and without a snapshot restore", async () => {
    await fc.assert(
      fc.property(
        fc.array(stepArbitrary, { maxLength: 50, size: "max" }),
        fc.nat(49),
        async (steps, cut) => {
          const replica = new Replica();
          const restored = new Replica();
          const naive = new NaiveKeyValueStore();
          for (const { store } of [replica, restored]) store.useFormat(FORMAT_MAX);
          for (const [number, { passMs, command, leaseId }] of steps.entries()) {
            replica.nowMs = restored.nowMs = replica.nowMs + passMs;
            if (command === null) {
              replica.tick();
              restored.tick();
              naive.tick(replica.index, replica.nowMs);
            } else {
              const result = plain(replica.apply(command));
              assert.deepEqual(result, plain(restored.apply(command)));
              assert.deepEqual(result, plain(naive.apply(command, replica.index, replica.nowMs)));
            }
            const queries: KvQuery[] = [
              LIST_ALL,
              { type: "leases", afterId: leaseId % 3, limit: 2 },
              { type: "lease", leaseId, after: bytes("a"), limit: 2 },
            ];
            for (const query of queries) {
              assert.deepEqual(plain(replica.query(query)), plain(naive.query(query)));
            }
            assert.equal(replica.store.nextDeadlineMs(), naive.nextDeadlineMs);
            if (number !== cut) continue;
            await restored.restart();
            restored.store.useFormat(FORMAT_MAX);
          }
          assert.deepEqual(restored.snapshot(), replica.snapshot());
          assert.deepEqual(restored.store.stateHash(), replica.store.stateHash());
        },
      ),
      valuesOf({ whole: 1_000, slice: 50 }),
    );
  });

  it("a put without a lifetime clears the expiry, but an increment keeps it", () => {
    const replica = new Replica();
    replica.apply({ ...put("n", { type: "ttl", ttlMs: 10 }), value: bytes("1") } as KvCommand);
    replica.apply({ type: "increment", key: bytes("n"), amount: 1 });
    const lease = replica.grant(10);
    replica.apply(put("kept", { type: "lease", leaseId: lease }));
    replica.apply(put("gone", { type: "lease", leaseId: lease }));
    replica.apply(put("kept"));
    replica.nowMs = 10;
    replica.tick();
    assert.deepEqual(replica.keys, ["kept"]);
    assert.equal(replica.store.nextDeadlineMs(), null);
  });

  it("each lock holder gets a higher revision than all earlier holders (bug: no fencing token)", () => {
    const replica = new Replica();
    const revisions: number[] = [];
    for (let holder = 0; holder < 4; holder += 1) {
      const leaseId = replica.grant(10);
      const take = { ...put("lock", { type: "lease", leaseId }), condition: { type: "absent" } };
      const taken = replica.apply(take as KvCommand);
      assert.ok(taken.type === "put");
      revisions.push(taken.revision);
      assert.equal(replica.apply(take as KvCommand).type, "conditionFailed");
      // Every second holder does not revoke its lease, so the lease expires.
      if (holder % 2 === 0) replica.apply({ type: "leaseRevoke", leaseId });
      else replica.nowMs += 10;
      replica.tick();
      assert.deepEqual(replica.keys, []);
    }
    assert.deepEqual(revisions, revisions.toSorted((a, b) => a - b));
    assert.equal(new Set(revisions).size, 4);
  });

  it("expires keys before applying a command if log time jumps by a day", () => {
    const replica = new Replica();
    const lease = replica.grant(1000);
    replica.apply(put("leased", { type: "lease", leaseId: lease }));
    replica.apply(put("timed", { type: "ttl", ttlMs: DAY_MS }));
    replica.nowMs = DAY_MS;
    const answer = replica.apply({ type: "leaseKeepAlive", leaseId: lease });
    assert.deepEqual(plain(answer), { type: "leaseNotFound", revision: 4, leaseId: lease });
    const created = replica.apply(put("timed"));
    assert.ok(created.type === "put" && created.created, "it had expired");
    assert.deepEqual(replica.keys, ["timed"]);
  });

  it("finds a lease by a client-chosen id and rejects duplicate ids", async () => {
    const replica = new Replica();
    replica.store.useFormat(FORMAT_MAX);
    const grantAs = (etcdId: bigint): KvResult =>
      replica.apply({ type: "leaseGrantAs", ttlMs: 1000, etcdId });
    const { leaseIds } = replica.store;
    const early = encodeKvCommand({ type: "leaseGrantAs", ttlMs: 1, etcdId: 1n });
    assert.equal(replica.store.formatOf(early), 4, "requires format 4");
    for (const [at, etcdId] of [-5n, 2n ** 62n, 5n].entries()) {
      assert.equal(grantAs(etcdId).type, "lease");
      assert.deepEqual([leaseIds.ours(etcdId), leaseIds.theirs(at + 1)], [at + 1, etcdId]);
    }
    const taken = (revision: number, etcdId: bigint) => ({
      type: "leaseIdTaken",
      revision,
      etcdId,
    });
    assert.deepEqual(grantAs(-5n), taken(4, -5n));
    assert.deepEqual(replica.apply({ type: "leaseGrant", ttlMs: 1 }), taken(5, 5n), "index in use");
    assert.deepEqual(grantAs(2n), taken(6, 2n), "another lease has this index");
    await replica.restart();
    assert.equal(replica.store.leaseIds.ours(5n), 3);
    // After the revoke, the id can be reused, but old key versions still map to it.
    replica.apply({ type: "leaseRevoke", leaseId: 1 });
    await replica.restart();
    assert.deepEqual([replica.store.leaseIds.ours(-5n), replica.store.leaseIds.theirs(1)], [
      null,
      -5n,
    ]);
    assert.equal(grantAs(-5n).type, "lease");
  });

  it("computes the remaining time from the log time of the queried node", () => {
    const replica = new Replica();
    const lease = replica.grant(1000);
    const remaining = (logTimeMs: number): number => {
      const shown = replica.query(
        { type: "lease", leaseId: lease, after: NO_BYTES, limit: 0 },
        logTimeMs,
      );
      assert.ok(shown.type === "lease");
      return shown.lease.remainingMs;
    };
    assert.deepEqual([0, 400, 1000, 5000].map(remaining), [1000, 600, 0, 0]);
  });

  it("limits how many keys one log entry expires, and expires them in the same order after a snapshot restore", async () => {
    const replica = new Replica();
    const lease = replica.grant(100);
    const count = EXPIRIES_PER_ENTRY_MAX + 500;
    for (let i = count; i > 0; i -= 1) {
      const lifetime: KvLifetime = i % 2 === 0
        ? { type: "lease", leaseId: lease }
        : { type: "ttl", ttlMs: 50 + (i % 7) };
      replica.apply(put(`key-${i}`, lifetime));
    }
    const restored = new Replica();
    Object.assign(restored, { store: replica.store, index: replica.index });
    await restored.restart();
    for (const one of [replica, restored]) {
      one.nowMs = 100;
      one.tick();
      assert.equal(one.store.keyCount, count + 1 - EXPIRIES_PER_ENTRY_MAX);
      assert.equal(one.store.leaseCount, 0);
      assert.ok(one.store.nextDeadlineMs()! <= 100, "another tick is due at once");
    }
    assert.deepEqual(restored.snapshot(), replica.snapshot());
    replica.tick();
    restored.tick();
    assert.deepEqual(restored.snapshot(), replica.snapshot());
    assert.deepEqual(restored.store.stateHash(), replica.store.stateHash());
    assert.equal(replica.store.keyCount, 0);
    assert.equal(replica.store.nextDeadlineMs(), null);
  });

  it("continues to expire a lease with many keys after a restore", async () => {
    const replica = new Replica();
    const lease = replica.grant(100);
    for (let i = 0; i < EXPIRIES_PER_ENTRY_MAX + 10; i += 1) {
      replica.apply(put(`key-${i}`, { type: "lease", leaseId: lease }));
    }
    replica.nowMs = 100;
    replica.tick();
    assert.equal(replica.store.keyCount, 11);
    assert.deepEqual(replica.query({ type: "leases", afterId: 0, limit: 0 }), {
      type: "leases",
      revision: replica.index,
      leases: [],
      more: false,
    });
    await replica.restart();
    assert.equal(replica.store.nextDeadlineMs(), 0);
    assert.equal(
      replica.apply(put("new", { type: "lease", leaseId: lease })).type,
      "leaseNotFound",
    );
    assert.equal(replica.store.keyCount, 0);
  });

  it("paginates the keys of a lease", () => {
    const replica = new Replica();
    const lease = replica.grant(100);
    const count = LIST_ITEMS_MAX + 3;
    for (let i = 0; i < count; i += 1) {
      replica.apply(put(String(i).padStart(5, "0"), { type: "lease", leaseId: lease }));
    }
    const query = { type: "lease", leaseId: lease, after: NO_BYTES, limit: 0 } as const;
    const first = replica.query(query);
    assert.ok(first.type === "lease" && first.more && first.items.length === LIST_ITEMS_MAX);
    assert.equal(first.lease.keyCount, count);
    const rest = replica.query({ ...query, after: first.items.at(-1)!.key });
    assert.ok(rest.type === "lease" && !rest.more && rest.items.length === 3);
  });

  it("rejects a command from a newer version, and throws if it is applied", () => {
    const replica = new Replica();
    const newer = encodeKvCommand({ type: "leaseGrant", ttlMs: 5 });
    const tag = newer.findIndex((byte, at) => at >= 8 && byte === 5);
    newer[tag] = 200;
    assert.match(replica.store.refusal(newer) ?? "", /does not know/);
    assert.throws(
      () => replica.store.apply(newer, { index: 1, term: 1, logTimeMs: 0 }),
      (error) => error instanceof BadDataError && /entry 1/.test(error.message),
    );
    // Malformed bytes are a client error, so the store returns a result instead of throwing.
    const garbage = Uint8Array.of(1, 2, 3);
    assert.equal(replica.store.refusal(garbage), null);
    const answer = decodeKvResult(replica.store.apply(garbage, replica.context));
    assert.equal(answer.type, "invalid");
    assert.equal(replica.store.refusal(encodeKvCommand(put("a"))), null);
  });
});
