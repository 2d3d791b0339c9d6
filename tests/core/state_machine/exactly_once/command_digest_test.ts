/** Digests distinguish a retry from a different command that reuses the request id. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { putUint32 } from "../../../../src/base/bytes.ts";
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import { FULL_HASH_FORMAT } from "../../../../src/base/types.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import {
  encodeOpenSession,
  makeOpenSessionId,
  makeRequestId,
  makeSessionCommandId,
} from "../../../../src/wire/messages/command_id.ts";
import { requestIdFromText } from "../../../../src/client/idempotency_key.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import type {
  ApplyContext,
  StateMachine,
} from "../../../../src/core/state_machine/state_machine.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvPut,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../../../src/wire/key_value/kv_messages.ts";
import { fc } from "../../../kit/fast_check.ts";
import { allChunks, asyncChunks } from "../async_chunks.ts";
import {
  COMMANDS as GENERATORS,
  variantsOf,
} from "../../../stores/key_value/command_arbitraries.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function put(key: string, value: string, more: Partial<KvPut> = {}): KvPut {
  const plain = { condition: NO_CONDITION, returnPrevious: false };
  return { type: "put", key: bytes(key), value: bytes(value), ...plain, ...more };
}

/** A custom state machine whose results are empty. */
const CUSTOM: StateMachine = {
  apply: () => bytes(""),
  query: () => bytes(""),
  takeSnapshot: () => [][Symbol.iterator]() as Iterator<Uint8Array, void>,
  restoreSnapshot: () => Promise.resolve(),
};

class World {
  readonly gate: CommandGate;
  index = 0;

  constructor(machine: StateMachine, format = 2) {
    this.gate = new CommandGate(machine);
    this.gate.useFormat(format);
  }

  apply(id: Uint8Array, command: Uint8Array): string {
    this.index += 1;
    const context = { index: this.index, term: 1, logTimeMs: 1_000 };
    return this.gate.applyEntry(encodeCommandPayload(id, command), context).type;
  }

  /** Returns an unused id of each kind: generated, chosen by a user, and of a new session. */
  newIds(): [Uint8Array, Uint8Array, Uint8Array] {
    const unique = new Uint8Array(16);
    putUint32(unique, 12, this.index + 1);
    this.apply(makeOpenSessionId(unique.slice(8)), encodeOpenSession(60_000));
    const inSession = makeSessionCommandId({
      session: this.index,
      sequence: 1,
      lowestUnanswered: 1,
    });
    return [makeRequestId(1_000, unique.slice(6)), unique, inSession];
  }

  async restored(machine: StateMachine): Promise<World> {
    const chunks = allChunks(this.gate.takeSnapshot());
    const world = new World(machine);
    await world.gate.restoreSnapshot(asyncChunks(chunks), { format: this.gate.format });
    world.index = this.index;
    return world;
  }
}

/** Each of these commands has a different meaning. */
const COMMANDS: readonly KvCommand[] = [
  put("k", "v"),
  put("k", "w"),
  put("kv", ""),
  put("", "kv"),
  put("k", "v".repeat(5_000)),
  put("k", "v", { lifetime: { type: "ttl", ttlMs: 5 } }),
  put("k", "v", { lifetime: { type: "ttl", ttlMs: 6 } }),
  put("k", "v", { lifetime: { type: "lease", leaseId: 5 } }),
  put("k", "v", { condition: { type: "absent" } }),
  put("k", "v", { condition: { type: "present" } }),
  put("k", "v", { condition: { type: "revision", revision: 5 } }),
  put("k", "v", { condition: { type: "revision", revision: 1_000_000_000_005 } }),
  put("k", "v", { condition: { type: "value", value: bytes("old") } }),
  { type: "delete", key: bytes("k"), condition: NO_CONDITION },
  { type: "delete", key: bytes("k"), condition: { type: "present" } },
  { type: "deletePrefix", prefix: bytes("k"), dryRun: false },
  { type: "deletePrefix", prefix: bytes("k"), dryRun: true },
  { type: "increment", key: bytes("k"), amount: 1 },
  { type: "increment", key: bytes("k"), amount: -1 },
  { type: "leaseGrant", ttlMs: 5 },
  { type: "raiseRevision", above: 5, despiteKeys: false },
  { type: "raiseRevision", above: 5, despiteKeys: true },
  { type: "leaseGrantAs", ttlMs: 5, etcdId: 5n },
  { type: "leaseGrantAs", ttlMs: 5, etcdId: -5n },
  { type: "leaseGrantAs", ttlMs: 5, etcdId: -5n, remainingSeconds: 1 },
  { type: "leaseKeepAlive", leaseId: 5 },
  { type: "leaseRevoke", leaseId: 5 },
];

describe("command digests", () => {
  it("are the same when a command is applied and when its retry is checked, and differ between commands", () => {
    const store = new KeyValueStore();
    const seen = new Set<number>();
    for (const [at, command] of COMMANDS.entries()) {
      const encoded = encodeKvCommand(command);
      store.apply(encoded, { index: at + 1, term: 1, logTimeMs: 1 });
      assert.equal(store.lastDigest, store.digestOf(encoded), `${at}: ${command.type}`);
      seen.add(store.lastDigest);
    }
    assert.equal(seen.size, COMMANDS.length);
    assert.ok(!seen.has(0));
  });

  for (const kind of ["made", "chosen"]) {
    it(`reject a different command that reuses a ${kind} id`, async () => {
      const id = kind === "made"
        ? makeRequestId(1_000, new Uint8Array(10).fill(7))
        : requestIdFromText("nightly");
      const first = encodeKvCommand(put("job1", "first"));
      const other = encodeKvCommand(put("job2", "second"));
      // The same command with a different encoding, as a client in another language might send.
      const again = encodeKvCommand(put("job1", "first", { returnPrevious: true }));
      assert.notDeepEqual(first, again);
      const store = new KeyValueStore();
      const world = new World(store);
      assert.equal(world.apply(id, first), "applied");
      const before = world.gate.stateHash();
      assert.equal(world.apply(id, other), "otherCommand");
      assert.equal(world.apply(id, again), "duplicate");
      assert.deepEqual(world.gate.stateHash(), before);
      assert.equal(store.keyCount, 1);
      const restored = await world.restored(new KeyValueStore());
      assert.deepEqual(restored.gate.stateHash(), before);
      assert.equal(restored.apply(id, other), "otherCommand");
      assert.equal(restored.apply(id, first), "duplicate");
    });
  }

  it("default to a hash of the bytes if the state machine provides none", () => {
    const world = new World(CUSTOM);
    const id = makeRequestId(1_000, new Uint8Array(10));
    assert.equal(world.apply(id, bytes("one")), "applied");
    assert.equal(world.apply(id, bytes("two")), "otherCommand");
    assert.equal(world.apply(id, bytes("one")), "duplicate");
  });

  it("are not compared for request ids first used before data format 2, so a different command with such an id counts as a duplicate", async () => {
    const world = new World(new KeyValueStore(), 1);
    const id = requestIdFromText("nightly");
    const [first, other] = [put("job1", "first"), put("job2", "second")].map(encodeKvCommand);
    world.apply(id, first!);
    assert.equal(world.apply(id, other!), "duplicate");
    const restored = await world.restored(new KeyValueStore());
    for (const one of [world, restored]) {
      one.gate.useFormat(2);
      assert.equal(one.apply(id, other!), "duplicate");
      const newer = makeRequestId(1_000, new Uint8Array(10));
      assert.equal(one.apply(newer, first!), "applied");
      assert.equal(one.apply(newer, other!), "otherCommand");
    }
    assert.deepEqual(restored.gate.stateHash(), world.gate.stateHash());
  });
});

describe("command digests in format 9", () => {
  /** Applies `first` with each kind of id, and then sends it and the other commands again. */
  function checkReuse(world: World, first: KvCommand, others: Iterable<KvCommand>): void {
    const encoded = encodeKvCommand(first);
    const ids = world.newIds();
    for (const id of ids) assert.equal(world.apply(id, encoded), "applied");
    for (const id of ids) assert.equal(world.apply(id, encoded), "duplicate");
    for (const other of others) {
      const outcomes = ids.map((id) => world.apply(id, encodeKvCommand(other)));
      if (outcomes.every((outcome) => outcome === "otherCommand")) continue;
      assert.fail(`${outcomes} for ${fc.stringify(other)}`);
    }
  }

  for (const [type, generator] of Object.entries(GENERATORS)) {
    it(`differ if any one field of a ${type} command differs`, async () => {
      const world = new World(new KeyValueStore(), FULL_HASH_FORMAT);
      await fc.assert(
        fc.property<[KvCommand]>(generator, (one) => checkReuse(world, one, variantsOf(one))),
        { numRuns: type === "transaction" || type === "put" ? 40 : 10 },
      );
    });
  }

  it("differ between any two different commands", async () => {
    const store = new KeyValueStore();
    const anyCommand = fc.oneof(...Object.values<fc.Arbitrary<KvCommand>>(GENERATORS));
    // With 100 commands in a run, a collision by chance happens once in 20,000 test runs.
    const commands = fc.array(anyCommand, { minLength: 100, maxLength: 100 });
    await fc.assert(
      fc.property(commands, (commands) => {
        const distinct = new Map(commands.map(encodeKvCommand).map((one) => [one.join(), one]));
        for (const kind of ["quick", "thorough"] as const) {
          const digests = [...distinct.values()].map((one) => store.digestOf(one, kind));
          assert.equal(new Set(digests).size, distinct.size);
        }
      }),
      { numRuns: 20 },
    );
  });

  it("differ between commands that have the same bytes split into different fields", () => {
    const world = new World(new KeyValueStore(), FULL_HASH_FORMAT);
    checkReuse(world, { type: "keepHistory", changesMax: 1, bytesMax: 1 }, [
      { type: "delete", key: Uint8Array.of(15), condition: NO_CONDITION },
    ]);
    checkReuse(world, put("ab", ""), [put("a", "b")]);
  });

  it("differ between large values that end with their own CRC-32", () => {
    const [one, other] = [1, 2].map((fill) => {
      const value = new Uint8Array(4096).fill(fill);
      putUint32(value, 4092, crc32(value.subarray(0, 4092)));
      return value;
    });
    assert.equal(crc32(one!), crc32(other!));
    const cases = [
      [new KeyValueStore(), (value: Uint8Array) => encodeKvCommand(put("k", "", { value }))],
      [CUSTOM, (value: Uint8Array) => value],
    ] as const;
    for (const [machine, encode] of cases) {
      const world = new World(machine, FULL_HASH_FORMAT);
      for (const id of world.newIds()) {
        const outcomes = [one!, one!, other!].map((value) => world.apply(id, encode(value)));
        assert.deepEqual(outcomes, ["applied", "duplicate", "otherCommand"]);
      }
    }
  });

  it("cover the commands that a subclass of the store applies itself", () => {
    class Extended extends KeyValueStore {
      override applyAt(from: Uint8Array, start: number, end: number, context: ApplyContext) {
        return end - start === 1 ? bytes("own") : super.applyAt(from, start, end, context);
      }
    }
    const world = new World(new Extended(), FULL_HASH_FORMAT);
    for (const id of world.newIds()) {
      const outcomes = ["a", "a", "b"].map((command) => world.apply(id, bytes(command)));
      assert.deepEqual(outcomes, ["applied", "duplicate", "otherCommand"]);
    }
  });

  it("recognize a retry from before the upgrade, also after a snapshot", async () => {
    const world = new World(new KeyValueStore(), FULL_HASH_FORMAT - 1);
    const send = (command: KvCommand) =>
      world.newIds().map((id) => {
        assert.equal(world.apply(id, encodeKvCommand(command)), "applied");
        return [id, encodeKvCommand(command)] as const;
      });
    const samples = Object.values<fc.Arbitrary<KvCommand>>(GENERATORS)
      .map((generator) => fc.sample(generator, { numRuns: 3 }));
    const generated = (await Promise.all(samples)).flat();
    const before = [...COMMANDS, ...generated].flatMap(send);
    world.gate.useFormat(FULL_HASH_FORMAT);
    const after = [...COMMANDS, ...generated].flatMap(send);
    const restored = await world.restored(new KeyValueStore());
    assert.deepEqual(restored.gate.stateHash(), world.gate.stateHash());
    const other = encodeKvCommand(put("other", ""));
    for (const one of [world, restored]) {
      for (const [id, sent] of [...before, ...after]) {
        assert.equal(one.apply(id, sent), "duplicate");
      }
      for (const [id] of after) assert.equal(one.apply(id, other), "otherCommand");
    }
  });
});

describe("state hashes", () => {
  function hashAfter(commands: readonly KvCommand[], format: number) {
    const world = new World(new KeyValueStore(), format);
    for (const command of commands) {
      for (const id of world.newIds()) world.apply(id, encodeKvCommand(command));
    }
    return world.gate.stateHash();
  }

  const remove = (key: string): KvCommand => ({
    type: "delete",
    key: bytes(key),
    condition: NO_CONDITION,
  });
  const allow = (name: string): KvCommand => ({
    type: "setAccess",
    rules: [{ name, may: "read", prefix: bytes("") }],
    revision: 0,
  });
  const EMPTY_FIELDS = {
    "the key of an empty value": (name: string): KvCommand[] => [
      { type: "keepHistory", changesMax: 0, bytesMax: 0 },
      put(name, ""),
      { type: "leaseGrant", ttlMs: 5 },
      put("last", "v"),
    ],
    "the key of an empty value in the history": (name: string) => [put(name, ""), remove(name)],
    "the name in a rule for all keys": (name: string) => [allow(name)],
  };

  for (const [title, commandsOf] of Object.entries(EMPTY_FIELDS)) {
    it(`cover ${title} in format 9`, () => {
      const [one, other] = ["a", "b"].map((name) => hashAfter(commandsOf(name), FULL_HASH_FORMAT));
      assert.notDeepEqual(one!.machine, other!.machine);
    });
  }

  it("differ in format 9 for two commands that both return an empty result", () => {
    for (const kind of [0, 1, 2]) {
      const [one, other] = ["a", "b"].map((command) => {
        const world = new World(CUSTOM, FULL_HASH_FORMAT);
        world.apply(world.newIds()[kind]!, bytes(command));
        return world.gate.stateHash().tables;
      });
      assert.notEqual(one, other);
    }
  });

  // The hash of the tables includes every digest. Release 0.3.0 computed the values of format 8.
  it("never change within a format, so that replicas of different releases agree", () => {
    const sampled = Object.values(EMPTY_FIELDS).flatMap((commandsOf) => commandsOf("a"));
    const keys = { key: bytes("k"), end: bytes("") };
    const transaction: KvCommand = {
      type: "transaction",
      compares: [{ keys, relation: "!=", target: "version", operand: 9 }],
      then: [{ ...PLAIN_RANGE, keys }, { type: "delete", keys, returnPrevious: true }],
      else: [{ ...put("k", ""), keepValue: true, keepLease: false }],
    };
    const hashes = [8, 9].map((format) =>
      hashAfter([...sampled, ...COMMANDS, transaction], format)
    );
    assert.deepEqual(hashes, [{ tables: 2043509020, machine: { version: 3, value: 3699283222 } }, {
      tables: 478614635,
      machine: { version: 4, value: 2216587433 },
    }]);
  });
});
