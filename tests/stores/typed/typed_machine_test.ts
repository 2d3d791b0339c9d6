import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { BadDataError, InternalError, InvalidRequestError } from "../../../src/base/errors.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { decodeResponse, HandlerError } from "../../../src/stores/typed/messages.ts";
import type { StateMachine } from "../../../src/core/state_machine/state_machine.ts";
import type { VersionedStateMachine } from "../../../src/core/state_machine/versioned_state_machine.ts";
import { fc } from "../../kit/fast_check.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";
import { valuesOf } from "../../kit/slice.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

// The tests store values of every type, so their state is untyped.
// deno-lint-ignore no-explicit-any
type Loose = any;

const CONTEXT = { index: 1, term: 1, logTimeMs: 0 };
const bytesOf = (text: string) => new TextEncoder().encode(text);
const snapshotOf = (machine: StateMachine) => machine.takeSnapshot().next().value!;

async function* chunksOf(bytes: Uint8Array) {
  yield bytes;
}

/** A state machine whose command and query run any function. */
function scripted(initialState: object) {
  let script: (state: Loose) => unknown;
  const definition = defineStateMachine(initialState)
    .command("change", (state) => script(state))
    .query("read", (state) => script(state));
  const machine = definition.create();
  return {
    machine,
    change(handler: typeof script) {
      script = handler;
      return decodeResponse(machine.apply(definition.encode.change(), CONTEXT));
    },
    read(handler: typeof script) {
      script = handler;
      return decodeResponse(machine.query(definition.encode.read(), CONTEXT));
    },
    restart: () => machine.restoreSnapshot(chunksOf(snapshotOf(machine))),
  };
}

describe("a typed state machine", () => {
  it("refuses a new request with an integer that JSON would round, but applies a logged one", () => {
    const machine = defineStateMachine({ id: 0 })
      .command("set", z.any(), (state, id) => state.id = id)
      .query("echo", z.any(), (_, id) => id)
      .create();
    for (const input of ["9007199254740993", '[{"id": -12345678901234567890.0}]']) {
      assert.match(machine.refusal!(bytesOf(`{"set": ${input}}`))!, /\$bigint/);
      const response = machine.query(bytesOf(`{"echo": ${input}}`), CONTEXT);
      assert.throws(() => decodeResponse(response), InvalidRequestError);
    }
    const exact = [
      "9007199254740992",
      String(2 ** 60),
      '"9007199254740993"',
      "0.10000000000000001",
    ];
    for (const input of exact) assert.equal(machine.refusal!(bytesOf(`{"set": ${input}}`)), null);
    const logged = machine.apply(bytesOf('{"set": 9007199254740993}'), CONTEXT);
    assert.equal(decodeResponse(logged), 2 ** 53);
  });

  it("restores every supported type from a snapshot, and returns it as a result", async () => {
    const state = {
      json: { list: [1, "\ud800", null, true], $ref: 0, $$map: [], "": {} },
      special: [undefined, NaN, -0, -Infinity, -(2n ** 70n), new Date(5)],
      map: new Map<unknown, unknown>([[2n, new Set([NaN, "b", 1])], [undefined, { $date: "" }]]),
      proto: JSON.parse('{"__proto__":{"isAdmin":true}}'),
    };
    const world = scripted({});
    world.change((draft) => void Object.assign(draft, state));
    await world.restart();
    assert.deepEqual(world.machine.state, state);
    assert.deepEqual(world.read((view) => view), state);
  });

  it("keeps shared and circular references across a snapshot", async () => {
    const world = scripted({ items: [{ count: 0 }] });
    world.change((state) => void Object.assign(state, { selected: state.items[0], self: state }));
    await world.restart();
    world.change((state) => state.self.selected.count += 1);
    assert.equal(world.read((state) => state.items[0].count), 1);
  });

  it("takes a snapshot of a linked list that is deeper than the call stack", async () => {
    const world = scripted({ head: null });
    for (let at = 0; at < 20_000; at += 1) {
      world.change((state) => void (state.head = { next: state.head }));
    }
    await world.restart();
    const length = world.read((state) => {
      let count = 0;
      for (let node = state.head; node !== null; node = node.next) count += 1;
      return count;
    });
    assert.equal(length, 20_000);
  });

  for (
    const [value, path] of [
      [{ run() {} }, 'state.users["a b"][1].run'],
      [[new (class User {})()], 'state.users["a b"][1][0]'],
      [new Uint8Array(1), 'state.users["a b"][1]'],
      [new Map([[{}, 1]]), 'state.users["a b"][1]'],
      [new (class Counts extends Map {})(), 'state.users["a b"][1]'],
      [new (class Stack extends Array {})(), 'state.users["a b"][1]'],
      [Symbol("name"), 'state.users["a b"][1]'],
    ] as const
  ) {
    it(`rejects a stored ${Object.prototype.toString.call(value)} with its path`, () => {
      const world = scripted({ count: 0, users: new Map([["a b", [0]]]) });
      const before = snapshotOf(world.machine);
      const error = thrownBy(() =>
        world.change((state) => {
          state.count = 1;
          state.users.get("a b").push(value);
        }), HandlerError);
      assert.equal(error.message.slice(0, path.length + 1), `${path} `);
      assert.deepEqual(snapshotOf(world.machine), before);
    });
  }

  it("rejects an initial state with an unsupported value", () => {
    const error = thrownBy(() => defineStateMachine({ rules: [/a/] }), InvalidRequestError);
    assert.ok(error.message.includes("state.rules[0] "));
  });

  it("copies a stored object, so that code outside cannot change the state", () => {
    const defaults = { tags: ["a"] };
    const world = scripted({});
    world.change((state) => void (state.user = defaults));
    defaults.tags.push("b");
    world.change((state) => state.user.tags.push("c"));
    assert.deepEqual([world.machine.state, defaults.tags], [{ user: { tags: ["a", "c"] } }, [
      "a",
      "b",
    ]]);
  });

  it("gives each command its own copy of a schema's default value", () => {
    const order = z.object({
      meta: z.object({ tags: z.array(z.string()) }).default({ tags: [] }),
      url: z.string().transform((text) => new URL(text)),
    });
    const shop = defineStateMachine({}).command("order", order, (_, { meta, url }) => {
      return meta.tags.push(url.host);
    });
    const command = shop.encode.order({ url: "http://shop" });
    const apply = () => decodeResponse(shop.create().apply(command, CONTEXT));
    assert.deepEqual([apply(), apply()], [1, 1]);
  });

  it("rejects an array index that would exhaust the memory of every node", () => {
    const world = scripted({ byId: [] });
    thrownBy(() => world.change((state) => state.byId[2e5] = 1), HandlerError);
    thrownBy(() => world.change((state) => state.byId.length = 2e5), HandlerError);
    thrownBy(() => world.change((state) => (state.other = [] as Loose)[2e5] = 1), HandlerError);
    assert.deepEqual(world.machine.state, { byId: [] });
  });

  it("returns the code of a thrown error object that is stored in the state", () => {
    const world = scripted({ closed: { message: "Closed", code: "closed" } });
    const fail = (state: Loose) => {
      throw state.closed;
    };
    assert.equal(thrownBy(() => world.change(fail), HandlerError).handlerCode, "closed");
  });

  it("refuses a command whose schema throws something other than an error", () => {
    const validate = () => {
      // deno-lint-ignore no-throw-literal
      throw "no";
    };
    const strict = defineStateMachine({}).command("run", { "~standard": { validate } }, () => 0);
    assert.equal(typeof strict.create().refusal!(strict.encode.run(1)), "string");
  });

  it("treats `constructor` and `__proto__` as ordinary keys", () => {
    const world = scripted({});
    for (const key of ["constructor", "__proto__", "constructor"]) {
      world.change((state) => state[key] = (state[key] ?? 0) + 1);
    }
    assert.deepEqual(Object.entries(world.machine.state), [["constructor", 2], ["__proto__", 1]]);
  });

  it("rejects changing the state in a query, in an async handler, through an expired view or through a stored Date", () => {
    const world = scripted({ count: 0, date: new Date(0) });
    let leaked: Loose;
    thrownBy(() => world.read((state) => state.count = 1), HandlerError);
    thrownBy(() => world.change((state) => state.date.setTime(1)), HandlerError);
    thrownBy(() => world.change(async (state) => state.count = 1), HandlerError);
    world.change((state) => void (leaked = state));
    thrownBy(() => world.change(() => leaked.count = 1), HandlerError);
    assert.deepEqual(world.machine.state, { count: 0, date: new Date(0) });
  });

  it("returns a handler's own error, but hides error messages of the JavaScript engine", () => {
    const world = scripted({});
    const soldOut = Object.assign(new Error("Sold out"), { code: "sold_out" });
    const error = thrownBy(() => world.change(() => assert.fail(soldOut)), HandlerError);
    assert.deepEqual([error.message, error.handlerCode], ["Sold out", "sold_out"]);

    const logged: unknown[] = [];
    const { error: log } = console;
    console.error = (_, thrown) => logged.push(thrown);
    try {
      for (const bug of [(state: Loose) => state.a.b, (state: Loose) => structuredClone(state)]) {
        const { message } = thrownBy(() => world.change(bug), HandlerError);
        assert.ok(!message.includes((logged.pop() as Error).message));
      }
    } finally {
      console.error = log;
    }
  });

  it("writes the snapshot format that later releases must read", () => {
    const item = { $id: 1n };
    const { machine } = scripted({ all: new Map([[1, item]]), item, at: new Set([undefined]) });
    assert.equal(
      new TextDecoder().decode(snapshotOf(machine)),
      '{"state":{"all":{"$map":[[1,{"$ref":0}]]},"item":{"$ref":0},' +
        '"at":{"$set":[{"$undefined":true}]}},"shared":[{"$$id":{"$bigint":"1"}}]}',
    );
  });

  it("rejects the snapshot of another state machine", async () => {
    await rejectionOf(scripted({}).machine.restoreSnapshot(chunksOf(bytesOf("5"))), BadDataError);
  });
});

describe("a handler's view of the state", () => {
  const edits: ((state: Loose, n: number) => unknown)[] = [
    (state, n) => state.list.push({ n }),
    (state) => state.list.shift(),
    (state) => state.list.pop(),
    (state, n) => state.list.unshift({ n }, { n: -n }),
    (state, n) => state.list.splice(n, 1, { n }, { n }).length,
    (state) => state.list.sort((a: Loose, b: Loose) => a.n - b.n).length,
    (state, n) => state.list.splice(-n),
    (state, n) => state.list[Math.min(n, state.list.length)] = { n },
    (state) => [state.list.reverse(), Object.keys(state.list)],
    (state, n) => state.list.length = Math.min(n, state.list.length),
    (state, n) => (state.list = state.list.filter((item: Loose) => item.n !== n)).length,
    (state, n) => state.list[n] && (state.list[n].n += 1),
    (state, n) => state.list.indexOf(state.map.get(n)),
    (state, n) => state.map.set(n, state.list[0]).size,
    (state, n) => state.map.get(n) && (state.map.get(n).n *= 2),
    (state, n) => [state.map.delete(n), [...state.map.keys()]],
    (state, n) => n === 0 && state.map.clear(),
    (state, n) => [...state.set.add(n)],
    (state, n) => [state.set.delete(n), state.set.has(n + 1), state.set.size],
    (state, n) => (state.record[`k${n}`] ??= []).push(n),
    (state, n) => state.record[n] = [n],
    (state, n) => [delete state.record[`k${n}`], n in state.record, Object.keys(state.record)],
    (state) => Object.keys(state.record = { ...state.record }),
  ];
  const command = fc.record({
    steps: fc.array(fc.tuple(fc.nat(edits.length - 1), fc.nat(3)), { maxLength: 8 }),
    fails: fc.boolean(),
    restarts: fc.boolean(),
  });
  const inOrder = ({ list, map, set, record }: Loose) => [
    list,
    [...map],
    [...set],
    Object.entries(record),
  ];

  it("reads a missing array element as undefined, before and after a splice", () => {
    const world = scripted({ list: [1, 2, 3] });
    const regrow = ({ list }: Loose) => {
      list.length = 1;
      list[2] = 7;
    };
    world.change(regrow);
    assert.deepEqual(world.machine.state, { list: [1, undefined, 7] });
    world.change((state) => {
      state.list.unshift(0);
      regrow(state);
      delete state.list[0];
    });
    assert.deepEqual(world.machine.state, { list: [undefined, undefined, 7] });
  });

  it("behaves like plain objects, and discards all changes if the handler throws", async () => {
    const property = fc.property(fc.array(command, { minLength: 10 }), async (commands) => {
      const model = { list: [], map: new Map(), set: new Set(), record: {} };
      const world = scripted(model);
      for (const { steps, fails, restarts } of commands) {
        const run = (state: Loose) => steps.map(([at, n]) => JSON.stringify(edits[at]!(state, n)));
        if (fails) {
          thrownBy(() => world.change((state) => assert.fail(`${run(state)}`)), HandlerError);
        } else assert.deepEqual(world.change(run), run(model));
        if (restarts) await world.restart();
        assert.ok(isDeepStrictEqual(inOrder(world.machine.state), inOrder(model)));
      }
    });
    await fc.assert(property, valuesOf({ whole: 500, slice: 50 }));
  });
});

describe("the commands of a typed state machine", () => {
  const stock = defineStateMachine<{ count: number; limit?: number }>({ count: 0 }, {
    versions: { oldest: 1, newest: 2 },
    upgrade: (state) => state.limit = 10,
  })
    .command("add", z.object({ count: z.int() }), (state, { count }) => state.count += count)
    .command("add", z.object({ count: z.int().max(5) }), (state) => state.limit, { since: 2 })
    .command("reset", (state) => state.count = 0, { since: 2 })
    .query("count", (state) => state.count);
  const create = () => stock.create() as StateMachine as Required<VersionedStateMachine>;

  for (
    const text of [
      "",
      "[1]",
      '{"add":{"count":1},"reset":null}',
      '{"remove":1}',
      '{"count":null}',
      '{"add":{"count":"1"}}',
      '{"add":{"$ref":0}}',
      '{"add":{"count":1,"at":{"$date":"May 5"}}}',
      '{"reset":1}',
    ]
  ) {
    it(`are rejected before they are logged if they are '${text}'`, () => {
      assert.equal(typeof create().refusal(bytesOf(text), { version: 2 }), "string");
      assert.throws(() => create().apply(bytesOf(text), { ...CONTEXT, version: 2 }));
    });
  }

  it("use the definition of the active version", () => {
    const machine = create();
    const add = (count: number, version: number) =>
      decodeResponse(machine.apply(stock.encode.add({ count }), { ...CONTEXT, version }));
    assert.equal(add(3, 1), 3);
    machine.upgrade({ ...CONTEXT, version: 2 });
    assert.equal(add(3, 2), 10);
    const large = stock.encode.add({ count: 6 });
    assert.equal(machine.refusal(large, { version: 1 }), null);
    assert.ok(machine.refusal(large, { version: 2 })?.includes("input.count"));
    // The leader accepted this command just before the upgrade.
    assert.equal(add(6, 2), 9);
    assert.deepEqual([machine.versionOf(large), machine.versionOf(stock.encode.reset())], [1, 2]);
  });

  it("are not migrated by an async function", () => {
    const versions = { oldest: 1, newest: 2 };
    const machine = defineStateMachine({}, { versions, async upgrade() {} })() as Loose;
    assert.throws(() => machine.upgrade({ ...CONTEXT, version: 2 }));
  });

  it("cannot be defined twice, with an invalid option, or without a handler", () => {
    thrownBy(() => stock.command("count", () => 0, { since: 2 }), InvalidRequestError);
    thrownBy(() => stock.query("count", () => 0), InvalidRequestError);
    thrownBy(() => stock.command("take", () => 0, { since: 3 }), InvalidRequestError);
    thrownBy(() => stock.command("take", () => 0, { sinc: 2 } as never), InvalidRequestError);
    thrownBy(() => defineStateMachine({}, { upgrade() {} }), InvalidRequestError);
    thrownBy(() => stock.command("then", () => 0), InvalidRequestError);
    thrownBy(() => stock.command("take", z.int() as never), InvalidRequestError);
  });
});

describe("the client of a typed state machine", () => {
  const shop = defineStateMachine({ sold: new Map<string, Date>() })
    .command("sell", z.object({ seat: z.string() }), (state, { seat }, { logTimeMs }) => {
      state.sold.set(seat, new Date(logTimeMs));
      return state.sold.size;
    })
    .query("sold", (state) => state.sold);
  const machine = shop.create();
  const sentOptions: unknown[] = [];
  const respond = (method: "apply" | "query") => async (bytes: Uint8Array, options: unknown) => {
    sentOptions.push(options);
    return { result: machine[method](bytes, CONTEXT) } as never;
  };
  const client = shop.client({ propose: respond("apply"), query: respond("query") });

  it("sends the input and the options, and returns the result", async () => {
    const count: number = await client.sell({ seat: "A1" }, { timeoutMs: 5 });
    const sold: Map<string, Date> = await client.sold({ consistency: "stale" });
    assert.deepEqual([count, sold], [1, new Map([["A1", new Date(0)]])]);
    assert.deepEqual(sentOptions, [{ timeoutMs: 5 }, { consistency: "stale" }]);
  });

  it("rejects an unsupported input without sending it", async () => {
    await rejectionOf(client.sell({ seat: Symbol() as never }), InvalidRequestError);
  });

  it("rejects an input that the schema of a query does not accept", async () => {
    const other = defineStateMachine({}).query("sold", z.int(), () => 0);
    const cluster = { propose: respond("apply"), query: respond("query") };
    await rejectionOf(other.client(cluster).sold(1), InvalidRequestError);
  });

  it("rejects the response of a state machine that is not typed", () => {
    thrownBy(() => decodeResponse(bytesOf('{"count":5}')), InternalError);
  });

  // The type check verifies this function. It never runs.
  async function _compileErrors() {
    // @ts-expect-error There is no such command.
    await client.buy({ seat: "A1" });
    // @ts-expect-error The seat is a string.
    await client.sell({ seat: 1 });
    // @ts-expect-error The input is required.
    await client.sell();
    // @ts-expect-error The result is a number.
    const _text: string = await client.sell({ seat: "A1" });
    // @ts-expect-error The query returns a Map.
    const _seats: string[] = await client.sold();
    // @ts-expect-error A command has no consistency level.
    await client.sell({ seat: "A1" }, { consistency: "stale" });
    // @ts-expect-error The encoders have the same input types as the client.
    shop.encode.sell({ seat: 1 });
    // @ts-expect-error The handler receives the output type of the schema.
    shop.command("free", z.string(), (_, seat) => seat.toFixed());
    // @ts-expect-error The state has no such field.
    shop.query("free", (state) => state.free);
    // @ts-expect-error A handler cannot be async.
    shop.command("wait", async () => 1);
  }
});
