/** Tests that a user-chosen request id is remembered after its result has left the cache. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes, putUint32 } from "../../../../src/base/bytes.ts";
import { BadDataError } from "../../../../src/base/errors.ts";
import { CHOSEN_IDS_FORMAT, type Format } from "../../../../src/base/types.ts";
import { ByteSource } from "../../../../src/core/state_machine/byte_source.ts";
import { ChosenIds } from "../../../../src/core/state_machine/exactly_once/chosen_ids.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../../src/core/state_machine/exactly_once/command_id.ts";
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

describe("chosen_ids", () => {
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
    let early: Uint8Array[] = [];
    let earlyBytes: Uint8Array = new Uint8Array(0);
    for (let number = 1; number <= added; number += 1) {
      table.add(chosenId(number), 0, {
        index: 2 ** 40 + number,
        digest: -number,
        logTimeMs: number,
      });
      if (number === 5_500) earlyBytes = joinBytes(early = table.view());
    }
    assert.deepEqual(joinBytes(early), earlyBytes);
    for (let number = 1; number <= added; number += 1) {
      const use = { index: 2 ** 40 + number, digest: -number, logTimeMs: number };
      assert.deepEqual(
        table.find(chosenId(number), 0, added),
        number > added - idsMax ? use : null,
      );
    }
    while (table.count > 0) table.dropExpired(3 * added);
    assert.deepEqual([table.hash, table.view()], [0, []]);
  });
});
