/** Tests the state machine that the benchmark compares with C-raft. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MinimalMachine } from "../../scripts/bench/against/minimal/minimal_machine.ts";
import MinimalStore from "../../scripts/bench/against/minimal/module.ts";
import { makeRequestId } from "../../src/wire/messages/command_id.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../src/core/state_machine/exactly_once/command_gate.ts";
import type { StateMachine } from "../../src/core/state_machine/state_machine.ts";
import { readPutResult } from "../../src/wire/key_value/kv_codec.ts";
import { keyedPuts } from "../../src/cli/commands/bench/bench_target.ts";

const contextAt = (index: number) => ({ index, term: 1, logTimeMs: 1 });

function putOf(keyNumber: number, value: string): Uint8Array {
  return keyedPuts(new TextEncoder().encode(value)).forSlot(0, keyNumber);
}

/** Returns whether the put created the key. */
function put(machine: StateMachine, keyNumber: number, value: string): boolean {
  const result = readPutResult(machine.apply(putOf(keyNumber, value), contextAt(7)))!;
  assert.equal(result.revision, 7);
  return result.created;
}

async function* streamOf(snapshot: Uint8Array): AsyncGenerator<Uint8Array> {
  yield snapshot;
}

for (const Machine of [MinimalMachine, MinimalStore]) {
  describe(Machine.name, () => {
    it("stores only the last value of each key, also after a restore", async () => {
      const machine = new Machine();
      const created = [put(machine, 1, "a"), put(machine, 2, "b"), put(machine, 1, "c")];
      assert.deepEqual(created, [true, true, false]);
      put(machine, 2, "a value of another length");
      const snapshot = machine.takeSnapshot().next().value!;
      assert.equal(snapshot.length, machine.snapshotBytes);

      const expected = new Machine();
      put(expected, 1, "c");
      put(expected, 2, "a value of another length");
      assert.deepEqual(snapshot, expected.takeSnapshot().next().value);

      const restored = new Machine();
      put(restored, 3, "replaced by the restore");
      await restored.restoreSnapshot(streamOf(snapshot));
      assert.deepEqual(restored.takeSnapshot().next().value, snapshot);
    });

    it("accepts the puts of raft bench and rejects other commands", () => {
      const machine = new Machine();
      assert.equal(machine.refusal(putOf(1, "a")), null);
      assert.match(machine.refusal(new Uint8Array(8))!, /only unconditional puts/);
    });
  });
}

describe("MinimalStore in a node", () => {
  it("handles puts itself, bypassing the key-value store that it extends", () => {
    const store = new MinimalStore();
    const gate = new CommandGate(store);
    const payload = encodeCommandPayload(makeRequestId(1, new Uint8Array(10)), putOf(1, "a"));
    assert.equal(gate.applyPart(payload, contextAt(1), 0, payload.length)?.type, "applied");
    assert.equal(store.keyCount, 0);
    assert.ok(store.snapshotBytes > 0);
    assert.ok(gate.store.slices.appliesInParts);
  });
});
