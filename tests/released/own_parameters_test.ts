/** A state machine written for 0.2.0 whose methods have extra optional parameters. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { StateMachine } from "../../mod.ts";
import { CommandGate } from "../../src/core/state_machine/exactly_once/command_gate.ts";

class Chunked implements StateMachine {
  readonly given: unknown[] = [];
  apply = (command: Uint8Array) => command;
  query = (query: Uint8Array) => query;

  *takeSnapshot(chunkBytes = 8) {
    this.given.push(chunkBytes);
    yield new Uint8Array(chunkBytes);
  }

  async restoreSnapshot(_chunks: AsyncIterable<Uint8Array>, signal?: AbortSignal) {
    this.given.push(signal);
  }
}

describe("a state machine with extra optional parameters", () => {
  it("still compiles, and the library passes no arguments for those parameters", async () => {
    const machine = new Chunked();
    const gate = new CommandGate(machine);
    await gate.restoreSnapshot((async function* () {
      yield* { [Symbol.iterator]: () => gate.takeSnapshot() };
    })());
    assert.deepEqual(machine.given, [8, undefined]);
  });
});
