/** Commands that change many keys are applied in parts, so other work can run in between. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../src/wire/messages/command_id.ts";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { ApplyContext } from "../../../src/core/state_machine/state_machine.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import { type KvCommand, NO_CONDITION } from "../../../src/wire/key_value/kv_messages.ts";
import { bytes } from "./watched_replica.ts";
import { asyncChunks } from "../../core/state_machine/async_chunks.ts";

/** Enough keys of one kind for three parts. */
const KEYS = 2_100;
/** Maximum changes per part. A thousand keys take milliseconds. */
const CHANGES_MAX = 1_024;
const LEASE = 1;
const EVERYTHING = prefixRange(new Uint8Array(0));

/** A store and its `CommandGate`, with leased, timed and plain keys. */
class Replica {
  readonly store = new KeyValueStore();
  readonly gate = new CommandGate(this.store);
  #index = 0;

  constructor() {
    this.gate.useFormat(FORMAT_MAX);
    this.apply({ type: "leaseGrant", ttlMs: 60_000 });
    for (let i = 0; i < KEYS; i += 1) {
      this.put(`leased/${i}`, { type: "lease", leaseId: LEASE });
      this.put(`timed/${i}`, { type: "ttl", ttlMs: 5_000 });
      this.put(`plain/${i}`);
    }
  }

  put(key: string, lifetime?: (KvCommand & { type: "put" })["lifetime"]): void {
    const fields = { key: bytes(key), value: bytes(key), returnPrevious: false };
    const command = { type: "put", ...fields, condition: NO_CONDITION } as const;
    this.apply(lifetime === undefined ? command : { ...command, lifetime });
  }

  next(logTimeMs: number): ApplyContext {
    this.#index += 1;
    return { index: this.#index, term: 1, logTimeMs };
  }

  payload(command: KvCommand): Uint8Array {
    const number = Uint8Array.of(0, 0, this.#index >> 8, this.#index, 0, 0, 0, 0, 0, 0);
    return encodeCommandPayload(makeRequestId(1, number), encodeKvCommand(command));
  }

  apply(command: KvCommand, logTimeMs = 1): unknown {
    return this.gate.applyEntry(this.payload(command), this.next(logTimeMs));
  }
}

const longCommands: Readonly<Record<string, { command: KvCommand; atMs?: number }>> = {
  "the deletion of a prefix": {
    command: { type: "deletePrefix", prefix: bytes("plain/"), dryRun: false },
  },
  "the end of a lease": { command: { type: "leaseRevoke", leaseId: LEASE } },
  "a command behind the expiry of thousands of keys": {
    command: { type: "increment", key: bytes("count"), amount: 1 },
    atMs: 5_001,
  },
  "a transaction": {
    command: {
      type: "transaction",
      compares: [{ keys: EVERYTHING, target: "version", relation: "=", operand: 1 }],
      then: [{ type: "delete", keys: EVERYTHING, returnPrevious: false }],
      else: [],
    },
  },
};

describe("KeyValueStore.applyPart", () => {
  for (const [name, { command, atMs = 1 }] of Object.entries(longCommands)) {
    it(`applies ${name} in parts with the same result`, () => {
      const [whole, parted] = [new Replica(), new Replica()];
      const { store, gate } = parted;
      const before = store.keyCount;
      const payload = parted.payload(command);
      const context = parted.next(atMs);
      let parts = 0;
      for (let outcome = null; outcome === null; parts += 1) {
        const { end } = store.history;
        outcome = gate.applyPart(payload, context, 0, payload.length);
        const changes = store.history.end - end;
        assert.ok(changes <= CHANGES_MAX, `part ${parts + 1} makes ${changes} changes`);
        if (outcome === null) assert.equal(store.keyCount, before, "partial state is hidden");
        else assert.deepEqual(outcome, whole.apply(command, atMs));
      }
      assert.ok(parts > KEYS / CHANGES_MAX, `${parts} parts`);
      assert.ok(store.keyCount < before);
      assert.equal(store.keyCount, whole.store.keyCount);
      assert.deepEqual(gate.stateHash(), whole.gate.stateHash());
    });
  }

  it("abandons a partly applied command if a snapshot is restored", async () => {
    const { gate, store } = new Replica();
    const parted = new Replica();
    const payload = parted.payload({ type: "leaseRevoke", leaseId: LEASE });
    assert.equal(parted.gate.applyPart(payload, parted.next(1), 0, payload.length), null);
    const snapshot = { [Symbol.iterator]: () => gate.takeSnapshot() };
    await parted.gate.restoreSnapshot(asyncChunks(snapshot), { format: FORMAT_MAX });
    assert.equal(parted.store.keyCount, store.keyCount);
    assert.deepEqual(parted.gate.stateHash(), gate.stateHash());
    parted.put("new");
    assert.equal(parted.store.keyCount, store.keyCount + 1);
  });

  it("applies a long command in one call to applyAt, not in parts, if a subclass overrides applyAt", () => {
    const seen: number[] = [];
    class Audited extends KeyValueStore {
      override applyAt(
        bytes: Uint8Array,
        start: number,
        end: number,
        context: ApplyContext,
      ): Uint8Array {
        const answer = super.applyAt(bytes, start, end, context);
        seen.push(answer.length);
        return answer;
      }
    }
    const store = new Audited();
    store.stepsAtOnce = 1;
    const gate = new CommandGate(store);
    const command: KvCommand = { type: "deletePrefix", prefix: bytes("a"), dryRun: false };
    const payload = encodeCommandPayload(
      makeRequestId(1, new Uint8Array(10)),
      encodeKvCommand(command),
    );
    const outcome = gate.applyPart(payload, { index: 1, term: 1, logTimeMs: 1 }, 0, payload.length);
    assert.equal(outcome?.type, "applied");
    assert.equal(seen.length, 1);
  });
});
