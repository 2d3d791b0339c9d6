/**
 * Reuse of one state machine by successive nodes. For full nodes, see
 * tests/server/library/raft_test.ts.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { FIRST_STATE_BYTES_MAX } from "../../../src/base/limits.ts";
import { acquireMachine } from "../../../src/core/state_machine/machine_reuse.ts";
import { CounterMachine, decodeSum } from "./counter_machine.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";

const CONTEXT = { index: 1, term: 1, logTimeMs: 1 };

it("rejects every attempt to reuse a state machine instance that cannot be reset to its initial state", async () => {
  class Forgetful extends CounterMachine {
    override takeSnapshot = () => [].values() as Iterator<Uint8Array, void>;
  }
  const machine = new Forgetful();
  (await acquireMachine(toStore(machine)))();
  await assert.rejects(
    acquireMachine(toStore(machine)),
    /failed to restore .*: The sum has 0 bytes/,
  );
  await assert.rejects(acquireMachine(toStore(machine)), /failed to restore/);
});

it("does not reset a reused state machine instance if its initial state was too large to save", async () => {
  let drawn = 0;
  class Large extends CounterMachine {
    override *takeSnapshot(): Generator<Uint8Array, void> {
      for (; drawn < 1000; drawn += 1) yield new Uint8Array(FIRST_STATE_BYTES_MAX / 4);
    }
  }
  const machine = new Large();
  (await acquireMachine(toStore(machine)))();
  assert.ok(drawn < 10, `${drawn} chunks were read`);
  machine.apply(Uint8Array.of(7), CONTEXT);
  await acquireMachine(toStore(machine));
  assert.equal(decodeSum(machine.query(new Uint8Array(0))), 7);
});
