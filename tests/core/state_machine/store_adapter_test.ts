import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineStateMachine, KeyValueStore, type StateMachine } from "../../../mod.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";
import { SqlMachine } from "../../../src/stores/sql/sql_machine.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { streamChunkCopies } from "../../../src/core/state_machine/machine_reuse.ts";
import { encodeKvCommand } from "../../../src/core/wire/messages/kv_codec.ts";

const NOTHING = new Uint8Array(0);

const plainMachine = () => ({
  apply: () => NOTHING,
  query: () => NOTHING,
  takeSnapshot: () => [NOTHING].values(),
  restoreSnapshot: () => Promise.resolve(),
});

const oneCommandAhead = () => ({
  bytes: new Uint8Array(32),
  count: 1,
  starts: Int32Array.of(0),
  ends: Int32Array.of(32),
});

describe("toStore", () => {
  it("reports the kind of each store", () => {
    const machines = [
      new KeyValueStore(),
      new class extends KeyValueStore {}(),
      defineStateMachine({ count: 0 }).create(),
      new SqlMachine(() => assert.fail("no process is needed"), DEFAULT_SQL_LIMITS),
      plainMachine(),
    ];
    assert.deepEqual(
      machines.map((machine) => toStore(machine).kind),
      ["keyValue", "keyValue", "typed", "sql", "custom"],
    );
  });

  it("never calls an application's method named prepare", () => {
    const prepare = () => assert.fail("prepare was called");
    const subclass = new class extends KeyValueStore {
      override prepare = prepare;
    }();
    for (const machine of [{ ...plainMachine(), prepare }, subclass]) {
      new CommandGate(machine).prefetch(oneCommandAhead());
    }
    assert.notEqual(toStore(subclass).prefetch, null);
  });

  it("reads the getters of a state machine at each use", () => {
    let count = 0;
    const { digests, snapshots } = toStore({
      ...plainMachine(),
      get lastDigest() {
        return count += 1;
      },
      get snapshotBytes() {
        return count += 1;
      },
    });
    const read = () => [digests.lastDigest, snapshots.snapshotBytes];
    assert.deepEqual([...read(), ...read()], [1, 2, 3, 4]);
  });

  it("calls the released hooks by name, with the state machine as this", () => {
    const parts = {
      slices: ["applyPart", "beginQuery"],
      inPlace: ["applyAt"],
      digests: ["digestOf"],
      formats: ["useFormat", "formatOf", "formatOfQuery", "renumber"],
      snapshots: ["takeSnapshotInParts", "dropState"],
      capacity: ["shortage", "grantsLease", "hasLease"],
    };
    const names = Object.values(parts).flat();
    const called: string[] = [];
    const machine = plainMachine();
    for (const name of names) {
      Reflect.set(machine, name, function (this: unknown) {
        return this === machine && called.push(name);
      });
    }
    const store = toStore(machine);
    for (const [part, hooks] of Object.entries(parts)) {
      for (const name of hooks) Reflect.get(store, part)[name]();
    }
    assert.deepEqual(called, names);
  });

  it("ignores members of the wrong type or shape", async () => {
    const names = [
      ...["applyAt", "applyPart", "appliesInParts", "beginQuery", "digestOf", "lastDigest"],
      ...["useFormat", "formatOf", "formatOfQuery", "renumber", "takeSnapshotInParts", "dropState"],
      ...["dropsState", "shortage", "grantsLease", "hasLease", "access", "watches", "stamping"],
      ...["tick", "refusal", "nextDeadlineMs", "stateHash", "openState", "closeState"],
    ];
    for (const value of [0, 7, true, null, "text", [1], new Map(), { open: true }]) {
      const fields = Object.fromEntries(names.map((name) => [name, value]));
      const gate = new CommandGate({ ...plainMachine(), ...fields });
      const [id, context] = [new Uint8Array(16), { index: 1, term: 1, logTimeMs: 1 }];
      gate.useFormat(9);
      gate.renumber(1);
      gate.tick(context);
      const { access, watches } = gate.store;
      const results = [access, watches, gate.nextDeadlineMs(), gate.stateHash().machine];
      const checks = [
        gate.refusalReason(id, id),
        gate.capacityError(id, id),
        gate.grantKind(id, id),
      ];
      assert.deepEqual(new Set([...results, ...checks]), new Set([null]));
      assert.equal(gate.applyEntry(id, context).type, "applied");
      assert.deepEqual(gate.beginQuery(id, context), NOTHING);
      await gate.restoreSnapshot(
        streamChunkCopies({ [Symbol.iterator]: () => gate.takeSnapshot() }),
      );
    }
  });

  it("ignores an unrelated method's result or exception", () => {
    for (const method of [() => "text", () => assert.fail(), () => Promise.reject(new Error())]) {
      const { capacity, formats } = toStore(
        { ...plainMachine(), shortage: method, formatOf: method } as never,
      );
      assert.deepEqual([capacity.shortage(NOTHING), formats.formatOf(NOTHING)], [null, 1]);
    }
  });

  it("takes a built-in store's own parts, unless the application has set a hook on it", () => {
    const keys = new KeyValueStore();
    assert.equal(toStore(keys).capacity, keys);
    const typed = Object.assign(defineStateMachine({}).create(), { access: keys.access });
    assert.equal(toStore(typed).access, keys.access);
  });

  it("keeps the rules, watches and quota of a subclass whose fields hide them", async () => {
    const fields = { access: new Map(), watches: 0, shortage: 0 };
    const machine: KeyValueStore = Object.assign(new class extends KeyValueStore {}(), fields);
    const { access, watches, capacity } = toStore(machine);
    const rules = [{ name: "app", may: "read", prefix: NOTHING }] as const;
    const grant = encodeKvCommand({ type: "leaseGrant", ttlMs: 1_000 });
    machine.useFormat(11);
    [
      encodeKvCommand({ type: "setAccess", revision: 0, rules }),
      grant,
      encodeKvCommand({ type: "setQuota", quotaBytes: 1 }),
    ].forEach((command, at) => machine.apply(command, { index: at + 1, term: 1, logTimeMs: 1 }));
    await machine.restoreSnapshot(
      streamChunkCopies({ [Symbol.iterator]: () => machine.takeSnapshot() }),
    );
    assert.deepEqual(
      [access?.hasRules, watches?.isOn, capacity.shortage(grant)?.code],
      [true, true, "refused"],
    );
  });

  it("passes no symbol to the get trap of a proxy", () => {
    const traced = (machine: StateMachine) =>
      new Proxy(machine, {
        get: (target, key) => typeof key === "string" ? Reflect.get(target, key) : assert.fail(),
      });
    const typed = defineStateMachine({ count: 0 }).create();
    const machines = [new KeyValueStore(), typed, Object.setPrototypeOf(plainMachine(), null)];
    assert.deepEqual(
      machines.map((machine) => toStore(traced(machine)).kind),
      ["keyValue", "typed", "custom"],
    );
  });

  it("accepts a proxy of the key-value store", () => {
    const store = new KeyValueStore();
    const proxy = new Proxy(store, {
      get: (target, key, receiver) => {
        const value = Reflect.get(target, key, typeof key === "symbol" ? receiver : target);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
    const gate = new CommandGate(proxy);
    gate.prefetch(oneCommandAhead());
    assert.equal(gate.store.kind, "keyValue");
  });
});
