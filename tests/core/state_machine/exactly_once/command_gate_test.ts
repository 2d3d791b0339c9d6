/** Tests exactly-once apply and the handling of malformed payloads. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../../src/base/errors.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES, makeRequestId } from "../../../../src/wire/messages/command_id.ts";
import { DEDUPLICATION_LIMITS } from "../../../../src/core/state_machine/exactly_once/deduplication.ts";
import type { StateMachine } from "../../../../src/core/state_machine/state_machine.ts";
import { CounterMachine, decodeSum } from "../counter_machine.ts";
import { allChunks, asyncChunks } from "../async_chunks.ts";

const QUERY = new Uint8Array(0);

function idOf(timeMs: number, number = 0): Uint8Array {
  return makeRequestId(timeMs, new Uint8Array(10).fill(number));
}

function at(index: number, logTimeMs = index): { index: number; term: number; logTimeMs: number } {
  return { index, term: 3, logTimeMs };
}

function payload(id: Uint8Array, ...command: number[]): Uint8Array {
  return encodeCommandPayload(id, Uint8Array.from(command));
}

describe("command_gate", () => {
  it("encodeCommandPayload puts the id in front of the command", () => {
    const bytes = payload(idOf(5, 9), 7, 8);
    assert.equal(bytes.length, COMMAND_ID_BYTES + 2);
    assert.deepEqual(bytes.subarray(0, 16), idOf(5, 9));
    assert.deepEqual([...bytes.subarray(16)], [7, 8]);
  });

  it("a retried command applies once", async () => {
    const machine = new CounterMachine();
    let gate = new CommandGate(machine);
    const put = payload(idOf(1), 10);
    const first = gate.applyEntry(put, at(1));
    assert.equal(first.type, "applied");
    gate.applyEntry(payload(idOf(2), 5), at(2));
    const duplicate = { type: "duplicate", index: 1, term: 3, result: Uint8Array.from([]) };
    const again = gate.applyEntry(put, { index: 3, term: 4, logTimeMs: 3 });
    assert.ok(first.type === "applied" && again.type === "duplicate");
    assert.deepEqual(again, { ...duplicate, result: first.result });
    // The retry is also detected by a new machine that was restored from a snapshot.
    const chunks = allChunks(gate.takeSnapshot());
    const restored = new CounterMachine();
    gate = new CommandGate(restored);
    await gate.restoreSnapshot(asyncChunks(chunks));
    assert.deepEqual(gate.applyEntry(put, at(4)), { ...duplicate, result: first.result });
    assert.equal(decodeSum(gate.query(QUERY)), 15);
    assert.equal(restored.contexts.length, 0);
  });

  it("an empty command is applied (bug: crash on an empty command)", () => {
    const machine = new CounterMachine();
    const gate = new CommandGate(machine);
    const outcome = gate.applyEntry(payload(idOf(1)), at(1));
    assert.equal(outcome.type, "applied");
    assert.equal(machine.contexts.length, 1);
    assert.equal(gate.applyEntry(payload(idOf(1)), at(2)).type, "duplicate");
  });

  it("rejects a payload with a truncated id without applying it", () => {
    const machine = new CounterMachine();
    const gate = new CommandGate(machine);
    for (let length = 0; length < COMMAND_ID_BYTES; length += 1) {
      assert.equal(gate.applyEntry(new Uint8Array(length), at(length + 1)).type, "invalid");
    }
    assert.equal(machine.contexts.length, 0);
  });

  it("does not apply a command whose id has a timestamp more than one deduplication window in the past or future", () => {
    const machine = new CounterMachine();
    const gate = new CommandGate(machine);
    const nowMs = 10 * DEDUPLICATION_LIMITS.windowMs;
    const { windowMs } = DEDUPLICATION_LIMITS;
    const outcome = (timeMs: number, index: number): string =>
      gate.applyEntry(payload(idOf(timeMs), 1), at(index, nowMs)).type;
    assert.equal(outcome(nowMs - windowMs - 1, 1), "expired");
    assert.equal(outcome(nowMs + windowMs + 1, 2), "invalid");
    assert.equal(machine.contexts.length, 0);
    assert.equal(outcome(nowMs - windowMs, 3), "applied");
    assert.equal(outcome(nowMs + windowMs, 4), "applied");
  });

  it("reports resultExpired for a duplicate command whose original response was too large to cache", () => {
    const limits = { ...DEDUPLICATION_LIMITS, resultBytesMax: 7 };
    const gate = new CommandGate(new CounterMachine(), { limits });
    assert.equal(gate.applyEntry(payload(idOf(1), 1), at(1)).type, "applied");
    assert.deepEqual(gate.applyEntry(payload(idOf(1), 1), at(2)), {
      type: "answerForgotten",
      index: 1,
    });
  });

  it("rethrows an exception of the state machine, because it is a bug", () => {
    const broken: StateMachine = Object.assign(new CounterMachine(), {
      apply(): Uint8Array {
        throw new Error("defect");
      },
    });
    const gate = new CommandGate(broken);
    assert.throws(() => gate.applyEntry(payload(idOf(1), 1), at(1)), /defect/);
  });

  it("takeSnapshot captures the deduplication cache and the state machine at the same log index", async () => {
    const gate = new CommandGate(new CounterMachine());
    gate.applyEntry(payload(idOf(1), 1), at(1));
    const view = gate.takeSnapshot();
    gate.applyEntry(payload(idOf(2), 2), at(2));
    const restored = new CommandGate(new CounterMachine());
    await restored.restoreSnapshot(asyncChunks(allChunks(view)));
    assert.equal(restored.resultCount, 1);
    assert.equal(decodeSum(restored.query(QUERY)), 1);
    assert.equal(restored.applyEntry(payload(idOf(2), 2), at(2)).type, "applied");
  });

  it("closing the takeSnapshot iterator with return() also closes the state machine's iterator, even before the first chunk", () => {
    let returned = 0;
    const machine: StateMachine = Object.assign(new CounterMachine(), {
      takeSnapshot: (): Iterator<Uint8Array, void> => ({
        next: () => ({ done: false, value: new Uint8Array(1) }),
        return: () => {
          returned += 1;
          return { done: true, value: undefined };
        },
      }),
    });
    const gate = new CommandGate(machine);
    gate.takeSnapshot().return?.();
    const started = gate.takeSnapshot();
    for (let i = 0; i < 3; i += 1) started.next();
    started.return?.();
    assert.equal(returned, 2);
  });

  it("restoreSnapshot rejects a snapshot that has only the state machine's data and no deduplication cache, and closes the iterator", async () => {
    const gate = new CommandGate(new CounterMachine());
    let closed = false;
    const chunks = async function* (): AsyncGenerator<Uint8Array, void> {
      try {
        yield* allChunks(new CounterMachine().takeSnapshot());
        yield new Uint8Array(100);
      } finally {
        closed = true;
      }
    };
    await assert.rejects(gate.restoreSnapshot(chunks()), BadDataError);
    assert.ok(closed);
  });
});
