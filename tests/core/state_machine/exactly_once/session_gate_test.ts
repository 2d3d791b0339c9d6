/** Tests client sessions through `CommandGate`. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../../src/base/errors.ts";
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from "../../../../src/base/limits.ts";
import {
  type ApplyOutcome,
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import {
  encodeOpenSession,
  makeOpenSessionId,
  makeSessionCommandId,
  SessionControl,
} from "../../../../src/wire/messages/command_id.ts";
import { SESSION_LIMITS } from "../../../../src/core/state_machine/exactly_once/session_table.ts";
import { CounterMachine, decodeSum } from "../counter_machine.ts";
import { allChunks, asyncChunks } from "../async_chunks.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
const KEEP_ALIVE = Uint8Array.of(SessionControl.keepAlive);

function nonce(number: number): Uint8Array {
  return new Uint8Array(8).fill(number);
}

/** A gate in front of a counter machine, with the current log index and log time. */
class GateWorld {
  machine = new CounterMachine();
  gate: CommandGate;
  index = 0;
  nowMs = 0;

  constructor(sessionLimits = SESSION_LIMITS) {
    this.gate = new CommandGate(this.machine, { sessionLimits });
  }

  apply(id: Uint8Array, command: Uint8Array): ApplyOutcome {
    this.index += 1;
    const context = { index: this.index, term: 2, logTimeMs: this.nowMs };
    return this.gate.applyEntry(encodeCommandPayload(id, command), context);
  }

  open(number: number, timeoutMs = 60_000): ApplyOutcome {
    return this.apply(makeOpenSessionId(nonce(number)), encodeOpenSession(timeoutMs));
  }

  add(session: number, sequence: number, lowestUnanswered = sequence): ApplyOutcome {
    const id = makeSessionCommandId({ session, sequence, lowestUnanswered });
    return this.apply(id, Uint8Array.of(1));
  }

  control(session: number, command: Uint8Array): ApplyOutcome {
    return this.apply(
      makeSessionCommandId({ session, sequence: 0, lowestUnanswered: 0 }),
      command,
    );
  }

  /** Replaces the gate and the machine with new ones restored from a snapshot. */
  async restart(): Promise<void> {
    const chunks = allChunks(this.gate.takeSnapshot());
    this.machine = new CounterMachine();
    this.gate = new CommandGate(this.machine);
    await this.gate.restoreSnapshot(asyncChunks(chunks));
  }

  get sum(): number {
    return decodeSum(this.gate.query(new Uint8Array(0)));
  }
}

describe("command_gate with sessions", () => {
  it("opens one session per nonce, also after a snapshot (bug: lost deduplication state)", async () => {
    const world = new GateWorld();
    world.index = 41;
    const opened = world.open(1);
    assert.deepEqual(opened, { type: "applied", result: new Uint8Array(0) });
    const again = { type: "duplicate", result: new Uint8Array(0), index: 42, term: 2 };
    assert.deepEqual(world.open(1), again);
    await world.restart();
    assert.deepEqual(world.open(1), again);
    assert.equal(world.gate.sessionCount, 1);
    assert.equal(world.open(2).type, "applied");
    assert.equal(world.gate.sessionCount, 2);
    assert.equal(world.machine.contexts.length, 0, "session commands bypass the machine");
  });

  it("deduplicates a retried session command, even after a snapshot restore almost a day later (bug: lost deduplication state)", async () => {
    const world = new GateWorld();
    world.open(1, DAY_MS);
    const first = world.add(1, 1);
    assert.ok(first.type === "applied");
    const duplicate = { type: "duplicate", result: first.result, index: 2, term: 2 };
    assert.deepEqual(world.add(1, 1), duplicate);
    world.nowMs += DAY_MS - 1;
    await world.restart();
    assert.deepEqual(world.add(1, 1), duplicate);
    assert.equal(world.sum, 1);
    assert.equal(world.add(1, 3, 2).type, "applied");
    assert.equal(world.add(1, 1).type, "expired", "the client acknowledged it already");
    assert.equal(world.sum, 2);
  });

  it("rejects commands of an expired or unknown session without opening one", () => {
    const world = new GateWorld();
    world.open(1, 1_000);
    world.nowMs = 999;
    assert.equal(world.control(1, KEEP_ALIVE).type, "applied");
    world.nowMs += 1_000;
    assert.equal(world.add(1, 1).type, "sessionExpired");
    assert.equal(world.control(1, KEEP_ALIVE).type, "sessionExpired");
    assert.equal(world.add(77, 1).type, "sessionExpired");
    world.open(2);
    const close = Uint8Array.of(SessionControl.close);
    assert.equal(world.control(world.index, close).type, "applied");
    assert.equal(world.gate.sessionCount, 0);
    assert.equal(world.sum, 0);
  });

  it("requests a tick at the next session deadline, and expires sessions on it", () => {
    const world = new GateWorld();
    assert.equal(world.gate.nextDeadlineMs(), null);
    world.open(1, 5_000);
    world.open(2, 9_000);
    assert.equal(world.gate.nextDeadlineMs(), 5_000);
    world.gate.tick({ index: 3, term: 2, logTimeMs: 5_000 });
    assert.equal(world.gate.sessionCount, 1);
    assert.equal(world.gate.nextDeadlineMs(), 9_000);
    world.gate.tick({ index: 4, term: 2, logTimeMs: 5_000 + DAY_MS });
    assert.equal(world.gate.nextDeadlineMs(), null);
  });

  it("rejects invalid or over-limit requests without applying them", () => {
    const world = new GateWorld({ ...SESSION_LIMITS, sessionsMax: 1 });
    assert.equal(world.open(1, SESSION_TIMEOUT_MS_MIN - 1).type, "invalid");
    assert.equal(world.open(1, SESSION_TIMEOUT_MS_MAX + 1).type, "invalid");
    assert.equal(world.open(1).type, "applied");
    assert.equal(world.open(2).type, "overloaded");
    assert.equal(world.apply(new Uint8Array(16).fill(255), KEEP_ALIVE).type, "invalid");
    assert.equal(world.add(world.index, 5000, 1).type, "sessionExpired");
    assert.equal(world.add(3, 5000, 1).type, "invalid", "too many are unanswered");
    assert.equal(world.sum, 0);
  });

  it("rejects a proposed session request in an unknown, newer format, and throws if such a request is applied from the log", () => {
    const world = new GateWorld();
    const openId = makeOpenSessionId(nonce(1));
    const controlId = makeSessionCommandId({ session: 1, sequence: 0, lowestUnanswered: 0 });
    const newerOpen = encodeOpenSession(1_000);
    newerOpen[0] = 2;
    const newerControl = Uint8Array.of(3);
    assert.match(world.gate.refusalReason(openId, newerOpen) ?? "", /unknown format/);
    assert.match(
      world.gate.refusalReason(controlId, newerControl) ?? "",
      /unknown session control request/,
    );
    assert.equal(world.gate.refusalReason(openId, encodeOpenSession(1_000)), null);
    assert.equal(world.gate.refusalReason(controlId, KEEP_ALIVE), null);
    assert.match(world.gate.refusalReason(new Uint8Array(3), KEEP_ALIVE) ?? "", /3 bytes/);
    const newer = (error: unknown) =>
      error instanceof BadDataError && /upgrade this node/.test(error.fix.join());
    assert.throws(() => world.apply(openId, newerOpen), newer);
    assert.throws(() => world.apply(controlId, newerControl), newer);
  });
});
