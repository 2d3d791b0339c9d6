import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { describe, it } from "node:test";
import { types } from "node:util";
import { z } from "zod";
import { TYPED_FORMAT } from "../../../src/base/types.ts";
import { withoutAnnotation } from "../../../src/stores/typed/annotations.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { decodeResponse, HandlerError } from "../../../src/stores/typed/messages.ts";
import type { TypedMachine } from "../../../src/stores/typed/typed_machine.ts";
import { fc } from "../../kit/fast_check.ts";
import { valuesOf } from "../../kit/slice.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

// The tests store values of every type, so their state is untyped.
// deno-lint-ignore no-explicit-any
type Loose = any;

const CONTEXT = { index: 1, term: 1, logTimeMs: 0 };
const STAMP = { wallMs: 1e12, isAgreed: true, seed: "s", logTimeMs: 0, version: 1 };
const bytesOf = (text: string) => new TextEncoder().encode(text);

function machineOf(definition: () => unknown, format = TYPED_FORMAT) {
  const machine = definition() as TypedMachine;
  machine.useFormat(format);
  return machine;
}

function entryOf(machine: TypedMachine, command: Uint8Array, stamp = {}) {
  const entry = machine.stamping.stamp(command, { ...STAMP, ...stamp });
  assert.ok(entry instanceof Uint8Array);
  return entry;
}

const apply = (machine: TypedMachine, entry: Uint8Array): Loose =>
  decodeResponse(machine.apply(entry, CONTEXT));

/** Runs one command on a new state machine. */
function run(state: object, handler: (state: Loose, context: Loose) => unknown, format?: number) {
  const definition = defineStateMachine(state).command("run", handler);
  const machine = machineOf(definition, format);
  return { machine, result: apply(machine, entryOf(machine, definition.encode.run())) };
}

describe("the time and the random values in a command handler", () => {
  // Stored logs replay with these values, so they must never change.
  const PINNED = [1e12, 0.4729857369861219, "a7ced7e8-6794-4510-81e7-114209402ad9", 19, 84, 23];

  it("come from the log entry, whether the handler uses globals or its context", () => {
    const draw = (
      { now, random, randomUUID, getRandomValues }: Loose,
    ) => [now(), random(), randomUUID(), ...getRandomValues(new Uint8Array(3))];
    const globals = () => ({
      now: Date.now,
      random: Math.random,
      randomUUID: () => crypto.randomUUID(),
      getRandomValues: (array: Loose) => crypto.getRandomValues(array),
    });
    assert.deepEqual(run({}, () => draw(globals())).result, PINNED);
    assert.deepEqual(run({}, (_, context) => draw(context)).result, PINNED);
    const dates = () => [new Date(), new (new Date(5).constructor as Loose)(), new Date(5)];
    assert.deepEqual(run({}, dates).result.map(Number), [1e12, 1e12, 5]);
  });

  it("do not affect code outside the handler, even after it has thrown", () => {
    const globals = () => [
      Date,
      Date.now,
      Date.prototype.constructor,
      Math.random,
      crypto.randomUUID,
      structuredClone,
    ];
    const before = globals();
    let kept = Date.now;
    thrownBy(() => run({}, () => assert.fail(`${(kept = Date.now)()}`)), HandlerError);
    assert.deepEqual(globals(), before);
    assert.ok(kept() > STAMP.wallMs);
  });

  it("are overwritten in a library's buffer of random bytes after the handler returns", () => {
    const pools = [new Uint8Array(256), new Uint8Array(256)];
    const used = pools.map((pool) => run({}, () => [...crypto.getRandomValues(pool)]).result);
    assert.deepEqual(used[0], used[1]);
    assert.notDeepEqual(pools[0], pools[1]);
  });

  it("are left out if a handler returns its context as a result", () => {
    assert.deepEqual(run({}, (_, context) => context).result, { ...CONTEXT, version: 1 });
  });

  it("are unavailable through the context if the data format does not store them in entries", () => {
    const error = thrownBy(() => run({}, (_, { now }) => now(), 8), HandlerError);
    assert.equal(error.handlerCode, "format_too_old");
  });

  it("use a clock that never goes back, and that ignores a time which no majority confirms", async () => {
    const definition = defineStateMachine({}).command("now", () => Date.now());
    const now = (machine: TypedMachine, stamp: object) =>
      apply(machine, entryOf(machine, definition.encode.now(), stamp));
    const [first, restored] = [machineOf(definition), machineOf(definition)];
    assert.equal(now(first, { wallMs: 5_000 }), 5_000);
    await restored.restoreSnapshot((async function* () {
      yield* first.takeSnapshot();
    })());
    assert.equal(now(restored, { wallMs: 4_000 }), 5_000);
    assert.equal(now(restored, { wallMs: 9e12, isAgreed: false, logTimeMs: 30 }), 5_030);
  });
});

describe("the input schema of a command that the leader stamps with a time and a random seed", () => {
  it("runs only on the leader", () => {
    const ids: string[] = [];
    const schema = z.object({}).transform(() => ids[ids.length] = randomUUID());
    const definition = defineStateMachine({}).command("add", schema, (_, id) => id);
    const entry = entryOf(machineOf(definition), definition.encode.add({}));
    assert.deepEqual([apply(machineOf(definition), entry)], ids);
  });

  it("runs on every node with the leader's time and seed if its output cannot be serialized", () => {
    const seen = new Set<string>();
    for (
      const wrap of [(id: string) => [new URL(`id:${id}`)], (id: string) => Array(2).fill([id])]
    ) {
      const schema = z.null().transform(() => {
        const id = crypto.randomUUID();
        seen.add(`${id} ${Date.now()}`);
        return { id, items: wrap(id) };
      });
      const definition = defineStateMachine({}).command(
        "add",
        schema,
        (_, { id, items }) =>
          items[0] === items.at(-1) && String(items[0]).endsWith(id) && id !== crypto.randomUUID(),
      );
      const entry = entryOf(machineOf(definition), definition.encode.add(null));
      assert.equal(apply(machineOf(definition), entry), true);
    }
    assert.equal(seen.size, 1);
  });

  it("produces an entry that contains the original request bytes and parses as the same JSON", async () => {
    const space = fc.constantFrom("", " ", "\n", " \t\r", "\t");
    const property = fc.property(fc.string(), fc.json(), space, space, (text, json, one, other) => {
      fc.pre(!json.includes("$"));
      const name = `${text}:\t,\n{`;
      const machine = machineOf(defineStateMachine({}).command(name, z.any(), (_, x) => [x]));
      const request = `${one}{${other}${JSON.stringify(name)}:${one}${json}}`;
      const entry = entryOf(machine, bytesOf(request));
      assert.deepEqual(withoutAnnotation(entry), bytesOf(request));
      assert.deepEqual(JSON.parse(new TextDecoder().decode(entry)), JSON.parse(request));
      assert.deepEqual(apply(machine, entry), [JSON.parse(json)]);
    });
    await fc.assert(property, valuesOf({ whole: 2_000, slice: 100 }));
  });

  it("cannot be bypassed by a client that sends a stamp", () => {
    const definition = defineStateMachine({}).command("add", z.int(), (_, n) => [n, Date.now()]);
    const forged = bytesOf('{ \t\r"add":\t[1,5,"x","output","text"],\n"add":7}');
    for (const format of [1, 8, TYPED_FORMAT]) {
      const machine = machineOf(definition, format);
      const [input, timeMs] = apply(machine, entryOf(machine, forged));
      assert.deepEqual([input, timeMs === 5], [7, false]);
    }
  });
});

describe("a request from a client with a newer state machine definition", () => {
  const cents = z.object({ cents: z.int() });
  const generated = cents.extend({ id: z.string().default(() => randomUUID()) });
  const renamed = cents.transform(({ cents }) => ({ amount: cents }));
  const cases: [string, z.ZodType, unknown, boolean][] = [
    ["known fields", cents, { cents: 1, note: undefined }, false],
    ["a new field", cents, { cents: 1, discount: 0 }, true],
    ["a new field in a list", z.array(cents), [{ cents: 1 }, { cents: 1, tax: {} }], true],
    ["a new field in a Map", z.map(z.int(), cents), new Map([[1, { cents: 1, tax: 1 }]]), true],
    ["a rejected value", cents, { cents: 1.5 }, true],
    ["a replaced value", z.object({ unit: z.enum(["a"]).catch("a") }), { unit: "b" }, true],
    ["a trimmed value", z.object({ name: z.string().trim().optional() }), { name: " a" }, false],
    ["a renamed field", renamed, { cents: 1 }, false],
    ["a renamed field and a new one", renamed, { cents: 1, tax: 1 }, true],
    ["a generated default", generated, { cents: 1 }, false],
    ["a generated default and a new field", generated, { cents: 1, tax: 1 }, true],
    ["a field that passes through", cents.loose(), { cents: 1, tax: 1 }, false],
  ];
  for (const [title, schema, input, isRefused] of cases) {
    it(`is ${isRefused ? "refused" : "accepted"} with ${title}`, () => {
      const old = defineStateMachine({}).command("pay", schema, () => 0).query(
        "get",
        schema,
        () => 0,
      );
      const { encode } = defineStateMachine({}, { versions: { oldest: 1, newest: 2 } })
        .command("pay", schema, () => 0)
        .command("pay", z.any(), () => 0, { since: 2 })
        .query("get", z.any(), () => 0, { since: 2 });
      const machine = machineOf(old);
      assert.equal("reason" in machine.stamping.stamp(encode.pay(input), STAMP), isRefused);
      assert.equal(machine.stamping.neededVersion(encode.pay(input), 1), isRefused ? 2 : 1);
      const response = new TextDecoder().decode(machine.query(encode.get(input), CONTEXT));
      assert.equal("invalid" in JSON.parse(response), isRefused);
      assert.equal(
        machine.refusal(old.encode.pay(input)) === null,
        schema.safeParse(input).success,
      );
    });
  }

  it("gets unique default ids from a library that buffers random bytes", () => {
    const pool: bigint[] = [];
    const nextId = () => {
      if (pool.length === 0) pool.push(...crypto.getRandomValues(new BigUint64Array(7)));
      return pool.pop()!;
    };
    const schema = z.array(z.object({ id: z.bigint().default(nextId), name: z.string().trim() }));
    const definition = defineStateMachine({}, { versions: { oldest: 1, newest: 2 } })
      .command("add", schema, (_, lines) => lines.map(({ id }) => id))
      .command("add", schema, () => [], { since: 2 });
    for (const isCheckedFirst of [false, true]) {
      const machine = machineOf(definition);
      const ids = Array.from({ length: 30 }, (_, at) => {
        const command = definition.encode.add(Array(1 + at % 5).fill({ name: " a" }));
        if (isCheckedFirst) machine.stamping.neededVersion(command, 1);
        return apply(machine, entryOf(machine, command, { seed: `${isCheckedFirst} ${at}` }));
      }).flat();
      assert.equal(new Set(ids).size, ids.length);
    }
  });
});

describe("the hash of a handler's writes to the state", () => {
  const state = { a: { n: 0 }, b: { n: 0 }, list: [1, 2, 3], one: [1], set: new Set([1, 2]) };
  const hashOf = (handler: (state: Loose) => unknown) =>
    run(state, handler).machine.stateHash().value;
  const values = [1, 1 + 2 ** -52, -0, "1", 1n, null, undefined, NaN, new Date(1), {}, [], [[], 1]];
  const edits: ((state: Loose) => unknown)[] = [
    () => {},
    ...values.map((value) => (s: Loose) => s.a.n = value),
    (s) => s.b.n = 1,
    (s) => s.c = s.a,
    (s) => s.c = s.b,
    (s) => s.c = { n: 0 },
    (s) => delete s.a,
    (s) => s.set.add(3).add(4),
    (s) => s.set.add(4).add(3),
    (s) => s.set.delete(1),
    (s) => s.set.delete(1) && s.set.add(1),
    (s) => s.list.pop(),
    (s) => s.list.shift(),
    (s) => s.list.splice(1, 1),
    (s) => s.list.reverse(),
  ];

  it("differs for different states, and has the same values in every release", () => {
    const hashes = edits.map(hashOf);
    assert.equal(new Set(hashes).size, edits.length);
    assert.equal(hashes.reduce((sum, hash) => sum + hash), 49_255_900_819);
  });

  it("does not depend on the path by which a handler reached a shared object", () => {
    const item = { n: 0 };
    const hashVia = (key: string) =>
      run({ a: item, b: item }, (s) => (s.c = s[key]).n = 1).machine.stateHash().value;
    assert.equal(hashVia("a"), hashVia("b"));
  });

  it("ignores reads, writes without an effect, and the order of independent writes", () => {
    assert.equal(
      hashOf((s) => [s.a.n = 1, s.b.n = 2]),
      hashOf((s) => [s.list[0] = 1, s.one.sort(() => 0), s.set.add(1), s.b.n = 2, s.a.n = 1]),
    );
  });
});

describe("the state proxies that a handler receives in data format 10", () => {
  const state = { due: new Date(5), map: new Map([[1, { n: 1 }]]), set: new Set([1]), list: [1] };
  const copyDate = ({ due }: Loose) => new due.constructor(+due).setTime(6);

  it("pass the type checks and copy operations that date-fns and lodash use", () => {
    assert.equal(run(state, copyDate).result, 6);
    const copies = run(state, ({ map, set }) =>
      types.isMap(map) && set instanceof Set &&
      [
        ...[map, set].map((view: Loose) => new view.constructor(view)),
        [...set],
        typeof (set as Loose).union,
      ]);
    assert.deepEqual(copies.result, [state.map, state.set, [1], "undefined"]);
    assert.deepEqual(run(state, (view) => structuredClone(view)).result, state);
  });

  it("keep their old behavior for an entry of an older format", () => {
    thrownBy(() => run(state, copyDate, 8), HandlerError);
    assert.equal(run(state, ({ map }) => map instanceof Map, 8).result, false);
  });

  it("discard and log changes made after the handler has returned, without throwing", async () => {
    const { error: log } = console;
    let [reportCount, late] = [0, Promise.resolve<unknown>(null)];
    console.error = () => reportCount += 1;
    try {
      const { machine } = run(state, (view) => {
        view.set.add(2);
        late = late.then(() => {
          view.map.get(1).n = view.due.setTime(0);
          while (view.list.length > 0) view.list.pop();
          return [...view.set];
        });
      });
      assert.deepEqual(await late, [1, 2]);
      assert.deepEqual([machine.state, reportCount], [{ ...state, set: new Set([1, 2]) }, 1]);
    } finally {
      console.error = log;
    }
  });
});

describe("the leader of a typed state machine", () => {
  it("does not stamp a command with an integer that JSON would round", () => {
    const definition = defineStateMachine({}).command("set", z.any(), () => null);
    const stamped = machineOf(definition.create).stamping
      .stamp(bytesOf('{"set": 9007199254740993}'), STAMP);
    assert.ok(!(stamped instanceof Uint8Array));
    assert.match(stamped.reason, /9007199254740993/);
  });
});
