/** Digests distinguish a retry from a different command that reuses the request id. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import {
  makeRequestId,
  userRequestId,
} from "../../../../src/core/state_machine/exactly_once/command_id.ts";
import { KeyValueStore } from "../../../../src/core/state_machine/key_value/key_value_store.ts";
import type { StateMachine } from "../../../../src/core/state_machine/state_machine.ts";
import { encodeKvCommand } from "../../../../src/core/wire/messages/kv_codec.ts";
import {
  type KvCommand,
  type KvPut,
  NO_CONDITION,
} from "../../../../src/core/wire/messages/kv_messages.ts";
import { allChunks, asyncChunks } from "../async_chunks.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function put(key: string, value: string, more: Partial<KvPut> = {}): KvPut {
  const plain = { condition: NO_CONDITION, returnPrevious: false };
  return { type: "put", key: bytes(key), value: bytes(value), ...plain, ...more };
}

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
        : await userRequestId("nightly");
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
    const machine: StateMachine = {
      apply: () => bytes("done"),
      query: () => bytes(""),
      takeSnapshot: () => [][Symbol.iterator]() as Iterator<Uint8Array, void>,
      restoreSnapshot: () => Promise.resolve(),
    };
    const world = new World(machine);
    const id = makeRequestId(1_000, new Uint8Array(10));
    assert.equal(world.apply(id, bytes("one")), "applied");
    assert.equal(world.apply(id, bytes("two")), "otherCommand");
    assert.equal(world.apply(id, bytes("one")), "duplicate");
  });

  it("are not compared for request ids first used before data format 2, so a different command with such an id counts as a duplicate", async () => {
    const world = new World(new KeyValueStore(), 1);
    const id = await userRequestId("nightly");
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
