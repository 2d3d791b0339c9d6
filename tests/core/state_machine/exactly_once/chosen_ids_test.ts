/** Tests that a user-chosen request id is remembered after its result has left the cache. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes, putUint32 } from "../../../../src/base/bytes.ts";
import { defineStateMachine } from "../../../../mod.ts";
import { encodeTransaction } from "../../../../src/client/key_value/transaction.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import type { StateMachine } from "../../../../src/core/state_machine/state_machine.ts";
import { BadDataError } from "../../../../src/base/errors.ts";
import { CHOSEN_IDS_FORMAT, type Format } from "../../../../src/base/types.ts";
import { ByteSource } from "../../../../src/core/state_machine/byte_source.ts";
import { ChosenIds } from "../../../../src/core/state_machine/exactly_once/chosen_ids.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../../src/wire/messages/command_id.ts";
import { DEDUPLICATION_LIMITS } from "../../../../src/core/state_machine/exactly_once/deduplication.ts";
import { DEDUP_FORMAT } from "../../../../src/core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../../src/core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../../src/core/state_machine/exactly_once/session_table.ts";
import { readSnapshotFrames } from "../../../../src/core/state_machine/snapshot_frames.ts";
import { restoreSettings } from "../../../../src/stores/key_value/key_value_settings.ts";
import { allChunks, asyncChunks } from "../async_chunks.ts";
import { CounterMachine } from "../counter_machine.ts";

const LIMITS = { idsMax: 3, keptMsMin: 100, windowMs: 1_000 };

function chosenId(number: number): Uint8Array {
  const id = new Uint8Array(16);
  putUint32(id, 12, number);
  return id;
}

/** A gate whose cache holds a single result. */
function newGate(format: Format = CHOSEN_IDS_FORMAT, chosenIdLimits = LIMITS): CommandGate {
  const limits = { ...DEDUPLICATION_LIMITS, idsMax: 1, windowMs: LIMITS.windowMs };
  const gate = new CommandGate(new CounterMachine(), { limits, chosenIdLimits });
  gate.useFormat(format);
  return gate;
}

/** Applies a command at a log time, which is also its index. Returns the type of its outcome. */
function apply(gate: CommandGate, id: Uint8Array, logTimeMs: number, command = 1): string {
  const payload = encodeCommandPayload(id, Uint8Array.of(command));
  return gate.applyEntry(payload, { index: logTimeMs, term: 1, logTimeMs }).type;
}

/** Returns a gate that has applied the ids 1 to 3 at the times 1 to 3. */
function fullGate(format?: Format): CommandGate {
  const gate = newGate(format);
  for (const number of [1, 2, 3]) assert.equal(apply(gate, chosenId(number), number), "applied");
  return gate;
}

/** The cache has the result of at most one of the ids. */
function retryAll(gate: CommandGate): string[] {
  return [1, 2, 3].map((number) => apply(gate, chosenId(number), 10 + number))
    .sort((one, other) => one.localeCompare(other));
}

const REMEMBERED = ["answerForgotten", "answerForgotten", "duplicate"];

/** Applies each command, evicts its result, and returns the outcomes of retries after a snapshot. */
async function retryEvicted(
  create: () => StateMachine,
  commands: readonly Uint8Array[],
): Promise<string[]> {
  const limits = { ...DEDUPLICATION_LIMITS, idsMax: 1 };
  const [gate, restored] = [create(), create()].map((one) => new CommandGate(one, { limits }));
  gate!.useFormat(CHOSEN_IDS_FORMAT);
  let index = 0;
  const send = (target: CommandGate, command: Uint8Array, id: number): string => {
    index += 1;
    const context = { index, term: 1, logTimeMs: index };
    return target.applyEntry(encodeCommandPayload(chosenId(id), command), context).type;
  };
  commands.forEach((command, id) => assert.equal(send(gate!, command, id), "applied"));
  for (let id = 100; id < 120; id += 1) send(gate!, commands[0]!, id);
  const chunks = asyncChunks(allChunks(gate!.takeSnapshot()));
  await restored!.restoreSnapshot(chunks, { format: CHOSEN_IDS_FORMAT });
  return commands.map((command, id) => send(restored!, command, id));
}

describe("chosen_ids", () => {
  it("a retry of a rejected write to keys is not reported as applied", async () => {
    const put = { put: "a", value: "1" };
    const compare = [{ key: "missing", exists: true }];
    const commands = [
      { then: [put] },
      { compare, else: [put] },
      { compare, then: [put] },
      { then: [{ put: "missing", keepValue: true }] },
    ].map((transaction) => encodeKvCommand(encodeTransaction(transaction)));
    assert.deepEqual(
      await retryEvicted(() => new KeyValueStore(), commands),
      ["answerForgotten", "answerForgotten", "invalid", "invalid"],
    );
  });

  it("a retry of a command whose handler threw is not reported as applied", async () => {
    const seats = defineStateMachine({})
      .command("look", () => ({ error: "only a result" }))
      .command("hold", () => assert.fail("The seat is taken"));
    const commands = ['{"look":null}', '{"hold":null}'].map((text) =>
      new TextEncoder().encode(text)
    );
    assert.deepEqual(
      await retryEvicted(() => seats.create(), commands),
      ["answerForgotten", "invalid"],
    );
  });

  it("a retry is not applied after the cache has evicted its result", () => {
    const gate = fullGate();
    assert.deepEqual(retryAll(gate), REMEMBERED);
    for (const number of [1, 2, 3]) {
      assert.equal(apply(gate, chosenId(number), 20, 2), "otherCommand");
      assert.ok(gate.hasResult(chosenId(number)));
    }
  });

  it("entries of an earlier format keep their outcomes", () => {
    const gate = fullGate(CHOSEN_IDS_FORMAT - 1);
    assert.ok(retryAll(gate).includes("applied"));
    assert.equal(apply(gate, chosenId(4), 20), "applied");
    assert.equal(gate.chosenIdCount, 0);
  });

  it("a full table refuses only new chosen ids, until its oldest id may be dropped", () => {
    const gate = fullGate();
    assert.equal(apply(gate, chosenId(4), 100), "overloaded");
    assert.equal(apply(gate, makeRequestId(100, new Uint8Array(10)), 100), "applied");
    assert.equal(apply(gate, chosenId(4), 101), "applied");
    assert.equal(apply(gate, chosenId(5), 101), "overloaded");
    assert.equal(gate.chosenIdCount, LIMITS.idsMax);
  });

  it("an id counts as new after the window, and any command drops expired ids", () => {
    const gate = fullGate();
    assert.equal(apply(gate, chosenId(1), 1_002), "applied");
    assert.notEqual(apply(gate, chosenId(2), 1_002), "applied");
    apply(gate, makeRequestId(3_000, new Uint8Array(10)), 3_000);
    assert.equal(gate.chosenIdCount, 0);
  });

  it("only a new chosen id needs memory", () => {
    const gate = newGate();
    apply(gate, chosenId(1), 1);
    const ids = [chosenId(1), makeRequestId(1, new Uint8Array(10)), chosenId(2)];
    assert.deepEqual(ids.map((id) => gate.chosenIdBytes(id) > 0), [false, false, true]);
  });

  it("snapshots and saved tables contain the table", async () => {
    const gate = fullGate();
    const taken = { format: CHOSEN_IDS_FORMAT };
    const fromSnapshot = newGate();
    await fromSnapshot.restoreSnapshot(asyncChunks(allChunks(gate.takeSnapshot())), taken);
    const fromTables = newGate();
    await fromTables.restoreTables(gate.encodeTables(), { ...taken, firstVersion: 1 } as never);
    for (const restored of [fromSnapshot, fromTables]) {
      assert.equal(restored.stateHash().tables, gate.stateHash().tables);
      assert.deepEqual(retryAll(restored), REMEMBERED);
    }
    const smaller = newGate(CHOSEN_IDS_FORMAT, { ...LIMITS, idsMax: 2 });
    const chunks = asyncChunks(allChunks(gate.takeSnapshot()));
    await assert.rejects(smaller.restoreSnapshot(chunks, taken), BadDataError);
  });

  it("the export commands of format 13 can read past the table", async () => {
    const source = new ByteSource(asyncChunks(fullGate().encodeTables()));
    await restoreSessions(source, SESSION_LIMITS);
    const bodies: Uint8Array[] = [];
    for await (const body of readSnapshotFrames(source, DEDUP_FORMAT)) bodies.push(body);
    assert.ok(await source.isAtEnd());
    // They take everything after the cached results for the settings of the key-value store.
    const afterResults = new ByteSource(asyncChunks(bodies.slice(1)));
    const settings = await restoreSettings(afterResults, { restoreEtcdId: assert.fail as never });
    assert.equal(settings.quotaBytes, 0);
  });

  it("finds exactly the newest ids while pages and the index grow and are dropped", () => {
    const idsMax = 5_000;
    const added = 12_345;
    const table = new ChosenIds({ idsMax, keptMsMin: 0, windowMs: added });
    const useOf = (number: number) => ({
      index: 2 ** 52 + number,
      digest: -number,
      logTimeMs: number,
      isRejected: number % 2 === 0,
    });
    let early: Uint8Array[] = [];
    let earlyBytes: Uint8Array = new Uint8Array(0);
    for (let number = 1; number <= added; number += 1) {
      table.add(chosenId(number), 0, useOf(number));
      if (number === 5_500) earlyBytes = joinBytes(early = table.view());
    }
    assert.deepEqual(joinBytes(early), earlyBytes);
    for (let number = 1; number <= added; number += 1) {
      assert.deepEqual(
        table.find(chosenId(number), 0, added),
        number > added - idsMax ? useOf(number) : null,
      );
    }
    while (table.count > 0) table.dropExpired(3 * added);
    assert.deepEqual([table.hash, table.view()], [0, []]);
  });
});
