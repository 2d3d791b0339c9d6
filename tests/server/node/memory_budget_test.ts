/** The rule of the memory gate on real stores, with the queue of pending commands in the test. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineStateMachine } from "../../../mod.ts";
import { SMALL_WRITES_BYTES_MAX } from "../../../src/base/limits.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import type { DriverLoop } from "../../../src/core/driver/driver_loop.ts";
import type { VersionAwareMachine } from "../../../src/core/state_machine/machine_snapshot.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand } from "../../../src/wire/key_value/kv_messages.ts";
import { GarbageCollector } from "../../../src/base/runtime/garbage_collector.ts";
import { MemoryGate } from "../../../src/server/node/memory_gate.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { ManualMemory, MIB } from "../../kit/manual_memory.ts";
import { SEED, sliceOf } from "../../kit/slice.ts";

const encode = (text: string) => new TextEncoder().encode(text);

/** With the default limit, the state stops at 72.8 MiB, and the last reserve starts at 80. */
function leaderOf(machine: VersionAwareMachine, limitMib = 144) {
  const clock = new ManualClock();
  const memory = new ManualMemory(limitMib * MIB);
  const store = toStore(machine).memory!;
  const proposals = { pendingCount: 0 };
  const driver = { isLeader: true, term: 1, appliedTerm: 1, appliedIndex: 0, proposals };
  const gate = new MemoryGate({
    clock,
    memory,
    store,
    collector: new GarbageCollector(clock, memory),
    driver: () => driver as unknown as DriverLoop,
    transferLeadership: () => false,
  });
  const pending: Uint8Array[] = [];
  return {
    gate,
    store,
    use: (mebibytes: number): void => {
      memory.liveBytes = () => mebibytes * MIB;
      gate.update({ isUrgent: true });
    },
    propose: (command: Uint8Array, idBytes = 0): boolean => {
      const isAdmitted = gate.refusal(command, idBytes) === null;
      if (isAdmitted) proposals.pendingCount = pending.push(command);
      return isAdmitted;
    },
    applyPending: (): void => {
      for (const command of pending.splice(0)) {
        machine.apply(command, { index: driver.appliedIndex += 1, term: 1, logTimeMs: 0 });
      }
      proposals.pendingCount = 0;
    },
  };
}

function put(key: string, valueBytes: number): Extract<KvCommand, { type: "put" }> {
  const value = new Uint8Array(valueBytes);
  return {
    type: "put",
    key: encode(key),
    value,
    condition: { type: "none" },
    returnPrevious: false,
  };
}

function fullKeyLeader() {
  const machine = new KeyValueStore();
  machine.useFormat(FORMAT_MAX);
  const leader = leaderOf(machine);
  for (let at = 0; at < 18; at += 1) leader.propose(encodeKvCommand(put(`large/${at}`, MIB)));
  for (let at = 0; at < 200; at += 1) leader.propose(encodeKvCommand(put(`${at}`, 40 * at)));
  leader.applyPending();
  leader.use(73.7);
  return leader;
}

type CommandSource = (prng: Prng) => KvCommand;

const newKey = (prng: Prng): string => `new/${prng.range(0, 1e9)}`;

/** Each kind of load could outgrow the budget by itself. The stored key N has 40 × N bytes. */
const LOADS: Record<string, CommandSource> = {
  "small new keys": (prng) => put(newKey(prng), prng.range(0, 1_000)),
  "new keys that fit free slots": (prng) => put(newKey(prng), prng.range(6_000, 8_000)),
  "overwrites in place": (prng) => {
    const number = prng.range(0, 199);
    return put(`${number}`, 40 * number);
  },
  "writes and deletions of a few keys": (prng) => {
    const write = put(`few/${prng.range(0, 2)}`, prng.range(6_000, 8_000));
    return prng.chance(0.7)
      ? write
      : { type: "delete", key: write.key, condition: write.condition };
  },
  "counters": (prng) => {
    const key = encode(newKey(prng).padEnd(prng.range(0, 6_000)));
    return { type: "increment", key, amount: 1 };
  },
  "keys that expire": (prng) => {
    return { ...put(newKey(prng), prng.range(0, 1_000)), lifetime: { type: "ttl", ttlMs: 60_000 } };
  },
};
const mixedLoad: CommandSource = (prng) => prng.pick(Object.values(LOADS))(prng);

describe("The keys of a leader at its memory limit", () => {
  const loads = Object.entries({ ...LOADS, "a mixed load": mixedLoad });
  for (const [name, next] of sliceOf(loads, { oneIn: 4 })) {
    it(`grow by at most the budget under ${name}, with seed ${SEED}`, () => {
      const prng = new Prng(SEED).fork(name);
      const { store, propose, applyPending } = fullKeyLeader();
      const bytesMax = store.bytes()! + SMALL_WRITES_BYTES_MAX;
      const outcomes = new Set<boolean>();
      // The commands of a batch are pending together.
      for (const batchSize of [1_500, 1, 1, 30, 30, 300, 300, 1_000]) {
        for (let count = 0; count < batchSize; count += 1) {
          const command = next(prng);
          const isAdmitted = propose(encodeKvCommand(command));
          assert.ok(isAdmitted || command.type !== "delete");
          outcomes.add(isAdmitted);
        }
        applyPending();
        assert.ok(store.bytes()! <= bytesMax, `${store.bytes()! - bytesMax} bytes too many`);
      }
      assert.equal(outcomes.size, 2);
    });
  }

  it("may grow until 5% of the limit remain before the last reserve", () => {
    const { use, propose } = fullKeyLeader();
    const command = encodeKvCommand(put("new", MIB));
    assert.equal(propose(command), false);
    use(68);
    assert.equal(propose(command), true);
  });

  it("leave a margin for compiled code only until the node has compiled it", () => {
    const isAdmitted = [100, 160].map((stateMib) => {
      const machine = new KeyValueStore();
      const { use, propose, applyPending } = leaderOf(machine, 256);
      for (let at = 0; at < stateMib; at += 1) propose(encodeKvCommand(put(`${at}`, MIB)));
      applyPending();
      use(170);
      return propose(encodeKvCommand(put("new", MIB)));
    });
    assert.deepEqual(isAdmitted, [true, false]);
  });

  it("are reported as full only at their own cap, and a shortage below it is an overload", () => {
    const names = [80, 140].map((stateMib) => {
      const { gate, use, propose, applyPending } = leaderOf(new KeyValueStore(), 256);
      for (let at = 0; at < stateMib; at += 1) propose(encodeKvCommand(put(`${at}`, MIB)));
      applyPending();
      use(190);
      return gate.refusal(encodeKvCommand(put("new", MIB)), 0)?.name;
    });
    assert.deepEqual(names, ["OverloadedError", "RefusedError"]);
  });

  it("leave the memory free that a deletion of all keys would need", () => {
    const isAdmitted = [0, 20].map((deletionMib) => {
      const { store, use, propose } = fullKeyLeader();
      store.unallocatedBytes = () => deletionMib * MIB;
      use(60);
      return propose(encodeKvCommand(put("new", MIB)));
    });
    assert.deepEqual(isAdmitted, [true, false]);
  });

  it("share the budget with the table of chosen request ids", () => {
    const { propose, applyPending } = fullKeyLeader();
    const command = encodeKvCommand(put("1", 40));
    const outcomes = [3, 3, 0].map((idMebibytes) => {
      applyPending();
      return propose(command, idMebibytes * MIB);
    });
    assert.deepEqual(outcomes, [true, false, true]);
  });
});

describe("The typed state of a leader at its memory limit", () => {
  const notes = defineStateMachine({ count: 0 })
    .command("add", (state) => state.count += 1)
    .command("clear", (state) => state.count = 0)
    .query("count", (state) => state.count);
  const add = (textBytes: number) => encode(JSON.stringify({ add: "x".repeat(textBytes) }));

  it("refuses long commands until the gauge has room again", () => {
    const { use, propose } = leaderOf(notes.create());
    use(75);
    assert.deepEqual([propose(add(4_000)), propose(add(100))], [false, true]);
    use(40);
    assert.equal(propose(add(4_000)), true);
  });

  it("stops a short command inside the last reserve, but lets another one free memory", () => {
    const { use, propose } = leaderOf(notes.create());
    use(90);
    assert.equal(propose(add(1)), true);
    use(97);
    assert.equal(propose(add(1)), false);
    assert.equal(propose(encode('{"clear":null}')), true);
  });

  it("stops only the commands that add data, if several kinds use the last reserve", () => {
    const machine = defineStateMachine({ byId: new Map<number, string>(), queue: [0], beats: 0 })
      .command("add", ({ byId }) => void byId.set(byId.size, "text"))
      .command("prepend", ({ queue }) => queue.unshift(1))
      .command("copy", (state) => void (state.queue = [...state.queue, 1]))
      .command("remove", ({ byId }) => byId.delete(0))
      .command("shift", ({ queue }) => queue.shift())
      .command("reset", (state) => void (state.byId = new Map()))
      .command("beat", (state) => state.beats += 1)
      .create();
    const { use, propose, applyPending } = leaderOf(machine);
    const names = ["add", "prepend", "copy", "remove", "shift", "reset", "beat"];
    const admittedAt = (mebibytes: number): string[] => {
      use(mebibytes);
      const admitted = names.filter((name) => propose(encode(JSON.stringify({ [name]: null }))));
      applyPending();
      return admitted;
    };
    assert.deepEqual(admittedAt(90), names);
    assert.deepEqual(admittedAt(97), ["remove", "shift", "reset", "beat"]);
  });

  it("is discarded before a restore only if two states do not fit", async () => {
    for (const [mebibytes, isKept] of [[10, true], [50, false]] as const) {
      const machine = notes.create();
      const { use, gate } = leaderOf(machine);
      use(mebibytes);
      await gate.collectDuringRestore((async function* () {})()).next();
      assert.equal("count" in machine.state, isKept);
    }
  });
});
