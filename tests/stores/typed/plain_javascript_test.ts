/** Compares the views of the state with plain JavaScript values. */
import assert from "node:assert/strict";
import { Console } from "node:console";
import { Readable, Writable } from "node:stream";
import { describe, it } from "node:test";
import { inspect, isDeepStrictEqual, types } from "node:util";
import { z } from "zod";
import { AGENDA_FORMAT, APPLICATION_FORMAT, TYPED_FORMAT } from "../../../src/base/types.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { decodeResponse, HandlerError } from "../../../src/stores/typed/messages.ts";
import { remainingKeys } from "../../../src/stores/typed/state/remaining_keys.ts";
import type { TypedMachine } from "../../../src/stores/typed/typed_machine.ts";
import { fc } from "../../kit/fast_check.ts";
import { valuesOf } from "../../kit/slice.ts";
import { thrownBy } from "../../kit/thrown_by.ts";
import { dump } from "./generated_handlers.ts";

// The tests store values of every type, so their state is untyped.
// deno-lint-ignore no-explicit-any
type Loose = any;
type Handler = (state: Loose) => unknown;

const CONTEXT = { index: 1, term: 1, logTimeMs: 0 };
const STAMP = { wallMs: 1e12, isAgreed: true, seed: "s", logTimeMs: 0, version: 1 };
const savedClone = structuredClone;

const initialState = () => ({
  dates: [new Date(1), new Date(2), new Date(3)],
  due: new Map([[0, new Date(1)], [1, new Date(2)]]),
  map: new Map([[0, 0], [1, 1], [2, 2]]),
  other: new Map([[0, 0], [1, 1], [2, 2]]),
  set: new Set([0, 1, 2]),
  record: { a: { n: 0 } },
  list: [{ n: 0 }, { n: 1 }],
});

class Replica {
  readonly #definition = defineStateMachine(initialState())
    .command("run", (state) => this.#handler(state))
    .query("read", (state) => this.#handler(state));
  readonly machine = this.#definition.create() as unknown as TypedMachine;
  #handler: Handler = () => {};

  constructor(format = AGENDA_FORMAT) {
    this.machine.useFormat(format);
  }

  run(handler: Handler): Loose {
    this.#handler = handler;
    const entry = this.machine.stamping.stamp(this.#definition.encode.run(), STAMP) as Uint8Array;
    return decodeResponse(this.machine.apply(entry, CONTEXT));
  }

  read(handler: Handler): Loose {
    this.#handler = handler;
    return decodeResponse(this.machine.query(this.#definition.encode.read(), CONTEXT));
  }

  snapshot(): Uint8Array[] {
    return [...this.machine.takeSnapshot()];
  }
}

/** Copies like lodash, which accepts only a real Map or Set. */
function libraryClone(value: Loose): Loose {
  if (typeof value !== "object" || value === null) return value;
  if (Object.prototype.toString.call(value) === "[object Date]") {
    return new value.constructor(+value);
  }
  if (Array.isArray(value)) return value.map(libraryClone);
  if (!types.isMap(value) && !types.isSet(value)) {
    return Object.fromEntries(Object.keys(value).map((key) => [key, libraryClone(value[key])]));
  }
  const copy = new (value as Loose).constructor();
  value.forEach((item, key) => copy.add ? copy.add(item) : copy.set(key, libraryClone(item)));
  return copy;
}

/** In a query and in `dir`, Node prints a view as `Proxy(…)`, which also moves the line breaks. */
function withoutProxyMarks(text: string): string {
  return text.replace(/Proxy\(|\)|\s/g, "");
}

function printed(method: "log" | "dir", value: unknown): string {
  let text = "";
  const write = (chunk: unknown, _: unknown, done: () => void) => void [text += chunk, done()];
  new Console(new Writable({ write }))[method](value);
  return method === "dir" ? withoutProxyMarks(text) : text;
}

/** No step stores one Date in two places, which is a documented difference. */
const STEPS: Record<string, ((state: Loose, n: number) => unknown)[]> = {
  changes: [
    ({ dates }, n) => dates.push(new Date(n)),
    ({ dates }, n) => dates.unshift(new Date(n)),
    ({ dates }) => dates.sort((a: Date, b: Date) => +b - +a),
    ({ due }, n) => due.set(n, new Date(n)).size,
    ({ map }, n) => [map.delete(n), map.set(n, n).size],
    ({ map }, n) => map.set(n + 3, n).size,
    ({ map }) => map.delete(map.keys().next().value),
    ({ set }, n) => [set.delete(set.values().next().value), set.add(n).size],
    ({ set }, n) => n === 0 ? set.clear() : set.delete(n),
    ({ record, list }, n) => record[`k${n}`] = list[n] ?? { n },
    ({ record }, n) => delete record[`k${n}`],
    ({ list }, n) => [list.shift(), list.push({ n })],
    ({ map }, n) => {
      const visited = [];
      for (const key of map.keys()) {
        visited.push(key, map.delete(key + n), map.delete(map.keys().next().value));
      }
      return visited;
    },
  ],
  identity: [
    ({ dates }, n) => [dates[n] === dates.at(n), dates[0] === dates[n]],
    ({ dates, due }) => new Set([...dates, ...due.values(), ...dates, ...due.values()]).size,
    ({ dates }) => dates[0] === dates.shift(),
    ({ list, record }, n) => list[n] === record[`k${n}`],
    (state, n) => state.dates = state.dates.filter((date: Date) => date !== state.dates[n]),
  ],
  searching: [
    ({ dates }, n) => [dates.indexOf(dates[n]), dates.lastIndexOf(dates[n])],
    ({ dates }, n) => [dates.includes(dates[n]), dates.includes(new Date(n))],
    ({ dates }, n) => dates.splice(dates.indexOf(dates.find((date: Date) => +date > n)), 1),
    ({ due }, n) => [...due.values()].indexOf(due.get(n)),
    ({ map, set }) => [typeof map.add, typeof set.get, typeof set.set],
    ({ map, set }) =>
      [map.keys(), map.values(), map.entries(), set[Symbol.iterator]()].map((iterator) => {
        const [first] = iterator;
        return [first, ...iterator];
      }),
  ],
  equality: [
    ({ dates }, n) => isDeepStrictEqual(dates[0], new Date(n)),
    ({ dates }) => isDeepStrictEqual(dates, dates.map((date: Date) => new Date(+date))),
    ({ map, other }) => [isDeepStrictEqual(map, other), isDeepStrictEqual(other, map)],
    ({ map }) => isDeepStrictEqual(new Map(map), map),
    ({ set }) => isDeepStrictEqual(set, new Set([2, 1, 0])),
    ({ list }, n) => isDeepStrictEqual(structuredClone(list[0]), { n }),
  ],
  copying: [
    (state) => structuredClone(state),
    (state) => libraryClone(state),
    ({ due, set }) => [new Map(due), new Set(set), Object.fromEntries(due), Array.from(set)],
    ({ set }) => [...Uint8Array.from(set)],
    (state) => state.other = new Map(state.map),
    (state) => JSON.stringify(state),
  ],
  printing: [
    (state, n) => inspect(state, { depth: n }),
    (state) => inspect(state, { depth: null }),
    ({ map, set, record }) => printed("log", [map, set, record]),
    ({ dates, record, list }) => printed("dir", [dates, record, list]),
  ],
};

describe("the state in a handler", () => {
  for (const [topic, reads] of Object.entries(STEPS)) {
    it(`equals plain JavaScript in ${topic}, also on a replica that restores snapshots`, () => {
      const step = fc.oneof(fc.constantFrom(...reads), fc.constantFrom(...STEPS.changes!));
      const commands = fc.array(fc.array(fc.tuple(step, fc.nat(3))), { minLength: 4 });
      const property = fc.property(commands, async (commands) => {
        const [model, replaying, restoring] = [initialState(), new Replica(), new Replica()];
        for (const steps of commands) {
          const run = (state: Loose) => steps.map(([step, n]) => dump(step(state, n)));
          const expected = run(model);
          for (const replica of [replaying, restoring]) {
            assert.deepEqual(replica.run(run), expected);
            assert.equal(dump(replica.machine.state), dump(model));
          }
          assert.deepEqual(restoring.machine.stateHash(), replaying.machine.stateHash());
          await restoring.machine.restoreSnapshot(Readable.from(restoring.snapshot()));
        }
      });
      return fc.assert(property, valuesOf({ whole: 30, slice: 8 }));
    });
  }

  it("has a separate Date in each place, with and without a restore", async () => {
    const replica = new Replica();
    assert.ok(replica.run((state) => (state.dates[1] = state.dates[0]) === state.dates[0]));
    const isShared = ({ dates }: Loose) => dates[0] === dates[1];
    assert.equal(replica.run(isShared), false);
    await replica.machine.restoreSnapshot(Readable.from(replica.snapshot()));
    assert.equal(replica.run(isShared), false);
  });

  it("prints a cycle, and a list that is deeper than one copy", () => {
    const link = (state: Loose) => {
      state.record.self = state.record;
      for (let count = 0; count < 150; count += 1) state.head = { next: state.head };
    };
    const [model, replica] = [initialState(), new Replica()];
    link(model);
    replica.run(link);
    const print = (state: Loose) => inspect(state, { depth: null }).replaceAll(/\s/g, "");
    assert.equal(replica.run(print), print(model));
  });

  it("visits a deleted key once while a handler evicts the oldest keys", () => {
    const size = 1_000;
    const deleted = new Set<unknown>();
    let lookups = 0;
    deleted.has = (key) => ++lookups > 0 && Set.prototype.has.call(deleted, key);
    const keys = remainingKeys(Array(size).keys(), deleted);
    for (let key = 1; key < size; key += 1) {
      const [pinned, oldest] = keys;
      assert.deepEqual([pinned, oldest], [0, key]);
      deleted.add(oldest);
    }
    assert.ok(lookups <= 3 * size, `${lookups} lookups`);
  });
});

/** Reads that only a query performs without drafts. */
const SCANS: ((state: Loose, n: number) => unknown)[] = [
  ({ list }, n) => list.filter((row: Loose) => row.n >= n).map((row: Loose) => list.indexOf(row)),
  ({ list }) => list.map((row: Loose, at: number, all: Loose) => [all === list, all[at] === row]),
  ({ list }, n) =>
    list.flatMap(function (this: number, row: Loose) {
      return [row, this];
    }, n),
  ({ list, dates }) => [list.map.call(dates, Number), list.forEach(() => 1)],
  ({ list }) => [...list].sort((a, b) => b.n - a.n),
  ({ list, record }) => new Set([...list, ...Object.values(record), ...list]).size,
  ({ record }, n) => [Object.keys(record), `k${n}` in record, { ...record }, record[`k${n}`]],
  ({ rows }) => [[...rows], [...rows.values()], [...rows.keys()]],
  ({ rows, list }) => [...rows].map(([key, row]) => [row === rows.get(key), list.indexOf(row)]),
  ({ rows, set }) => {
    const visited: unknown[] = [];
    for (const from of [rows, set]) from.forEach((...args: unknown[]) => visited.push(args));
    return visited;
  },
];

/** Yields every object that a handler can reach from `value`, by each way of reading it. */
function* reachableFrom(value: Loose): Generator<Loose> {
  if (typeof value !== "object" || value === null) return;
  yield value;
  const children: unknown[] = [];
  if (value instanceof Map) children.push(...value.values(), ...[...value].flat());
  else if (Array.isArray(value)) children.push(...value, ...value.filter(() => true));
  else children.push(...Object.values(Object.getOwnPropertyDescriptors(value)).map((d) => d.value));
  value.forEach?.((item: unknown, _: unknown, all: unknown) => {
    assert.equal(all, value);
    children.push(item);
  });
  for (const child of new Set(children)) yield* reachableFrom(child);
}

function changesOf(value: Loose): (() => unknown)[] {
  if (value instanceof Date) return [() => value.setTime(99)];
  if (value instanceof Map) return [() => value.set(9, 9), () => value.delete(0)];
  if (value instanceof Set) return [() => value.add(9), () => value.clear()];
  const changes = [
    () => value[0] = 9,
    () => delete value[0],
    () => Object.assign(value, [9]),
    () => Reflect.set({}, "0", 9, value),
    () => Reflect.set(value, Symbol(), 9),
    () => Object.defineProperty(value, "0", { value: 9 }),
    () => Object.setPrototypeOf(value, null),
    () => Object.freeze(value),
  ];
  if (!Array.isArray(value)) return [...changes, () => Reflect.set(value, "__proto__", {})];
  const methods = ["push", "pop", "shift", "unshift", "splice", "sort", "reverse", "fill"] as const;
  return [...changes, ...methods.map((name) => () => (value as Loose)[name]())];
}

describe("the state in a query", () => {
  const addRows = (state: Loose) => {
    state.rows = new Map<unknown, unknown>([[0, state.list[0]], [1, undefined], [2, null]]);
    state.rows.set("nested", { 7: { tags: ["a", "b"] }, 2: new Set([1]), at: new Date(5) });
  };
  const changeRows = ({ rows, list }: Loose, n: number) => [rows.delete(n), rows.set(n, list[n])];
  const { identity, searching, equality, copying, printing } = STEPS;
  const prints = printing!.map((print) => (state: Loose, n: number) =>
    withoutProxyMarks(print(state, n) as string)
  );
  const reads = [identity!, searching!, equality!, copying!, prints].flat()
    .filter((read) => !/state\.\w+ ?=[^=]|shift|splice/.test(String(read)));

  it("equals plain JavaScript between commands", async () => {
    const change = fc.tuple(fc.constantFrom(...STEPS.changes!, changeRows), fc.nat(3));
    const read = fc.oneof(fc.constantFrom(...SCANS), fc.constantFrom(...reads));
    const round = fc.tuple(change, fc.array(fc.tuple(read, fc.nat(3)), { minLength: 3 }));
    const property = fc.property(fc.array(round, { minLength: 4 }), (rounds) => {
      const [model, replica] = [initialState(), new Replica()];
      addRows(model);
      replica.run(addRows);
      for (const [[change, n], steps] of rounds) {
        change(model, n);
        replica.run((state) => void change(state, n));
        const query = (state: Loose) => steps.map(([step, n]) => dump(step(state, n)));
        assert.deepEqual(replica.read(query), query(model));
      }
    });
    await fc.assert(property, valuesOf({ whole: 60, slice: 15 }));
  });

  for (const format of [TYPED_FORMAT, AGENDA_FORMAT]) {
    it(`rejects every change of every reachable value in format ${format}`, () => {
      const replica = new Replica(format);
      replica.run(addRows);
      const before = replica.snapshot();
      const attempts = (state: Loose) => [...reachableFrom(state)].flatMap(changesOf);
      const count = replica.read((state) => attempts(state).length);
      assert.ok(count > 100, `${count} attempts`);
      const { error: log } = console;
      console.error = () => {};
      try {
        for (let at = 0; at < count; at += 1) {
          // In format 10, `Reflect.set` reports a rejection with its result.
          const attempt = (state: Loose) => attempts(state)[at]!() === false && assert.fail();
          const { handlerCode } = thrownBy(() => replica.read(attempt), HandlerError);
          if (format === AGENDA_FORMAT) assert.equal(handlerCode, null);
        }
      } finally {
        console.error = log;
      }
      assert.deepEqual(replica.snapshot(), before);
    });
  }

  it("rejects a callback that is not a function, even for an empty array", () => {
    const replica = new Replica();
    replica.run((state) => void (state.list = []));
    for (const name of ["filter", "flatMap", "forEach", "map"]) {
      replica.read(({ list }) => assert.throws(() => list[name](undefined), TypeError));
    }
  });

  it("inherits no properties", () => {
    const inherited = (
      { record }: Loose,
    ) => [record.__proto__, record.valueOf, "valueOf" in record];
    assert.deepEqual(new Replica().read(inherited), [undefined, undefined, false]);
  });

  it("discards a change after the query, and is unreadable in a later handler", () => {
    const replica = new Replica();
    const before = replica.run(dump);
    let [record, values]: Loose[] = [];
    replica.read((state) => void ([record, values] = [state.record, state.map.values()])[1].next());
    for (const use of [() => record.a, () => Object.keys(record), () => values.next()]) {
      thrownBy(() => replica.run(use), HandlerError);
      thrownBy(() => replica.read(() => record.a), HandlerError);
    }
    const { error: log } = console;
    let errorCount = 0;
    console.error = () => errorCount += 1;
    try {
      record.late = [];
      record.late.push(record.a.n += 1);
    } finally {
      console.error = log;
    }
    assert.deepEqual([record.late, errorCount], [[1], 1]);
    assert.equal(replica.run(dump), before);
  });
});

describe("an operation that the state cannot reproduce", () => {
  const changingOnRead = (state: Loose) => ({
    get a() {
      return state.list.push(7);
    },
  });
  const operations: Record<string, Handler> = {
    "a setter of a Date": ({ dates }) => dates[0].setTime(9),
    "a borrowed setter of a Date": ({ dates }) => Date.prototype.setTime.call(dates[0], 9),
    "a property on a Date": ({ dates }) => dates[0].note = 1,
    "a native clone of a Map": ({ map }) => savedClone(map),
    "a native clone of a Set": ({ set }) => savedClone(set),
    "a native clone after a comparison and a change": ({ map, other }) => {
      isDeepStrictEqual(map, other);
      return savedClone(map.set(9, 9));
    },
    "a copy with a borrowed iterator": ({ map }) => new Map(Map.prototype.entries.call(map)),
    "a borrowed set": ({ map }) => void Map.prototype.set.call(map, 9, 9),
    "a borrowed clear": ({ set }) => Set.prototype.clear.call(set),
    "a stored getter": (state) =>
      void (state.x = Object.defineProperty({}, "a", { get: () => 1, enumerable: true })),
    "a stored getter that changes the state": (state) => void (state.x = changingOnRead(state)),
    "a stored Proxy that changes the state": (state) => {
      state.x = new Proxy({ a: 1 }, { get: () => changingOnRead(state).a });
    },
    "an array element whose getter changes the state": (state) => {
      state.x = Object.defineProperty([], 0, { get: () => changingOnRead(state).a });
    },
    "a stored symbol key": (state) => void (state.x = { [Symbol("a")]: 1 }),
    "a stored hidden property": (state) => void (state.x = Object.defineProperty({}, "a", {})),
    "a stored property of an array": (state) => void (state.x = Object.assign([1], { total: 1 })),
    "a property of an array outside strict mode": ({ list }) => Reflect.set(list, "total", 1),
  };

  for (const [name, operation] of Object.entries(operations)) {
    it(`fails the command and changes nothing: ${name}`, () => {
      const replica = new Replica();
      const before = replica.run(dump);
      const { error: log } = console;
      console.error = () => {};
      try {
        thrownBy(
          () => replica.run((state) => state.list.splice(0, 1) && operation(state)),
          HandlerError,
        );
      } finally {
        console.error = log;
      }
      assert.equal(replica.run(dump), before);
      assert.ok(replica.snapshot().length > 0);
    });
  }

  it("stores special properties in format 12 as in format 10", (t) => {
    t.mock.method(console, "warn", () => {});
    for (const name of ["getter", "symbol key", "hidden property", "property of an array"]) {
      const [expected, found] = [TYPED_FORMAT, APPLICATION_FORMAT].map((format) => {
        const replica = new Replica(format);
        replica.run(operations[`a stored ${name}`]!);
        // The first line has metadata, which lists the initial fields only from format 12 on.
        return [replica.snapshot().slice(1), replica.machine.stateHash!()];
      });
      assert.deepEqual(found, expected, name);
    }
    const changing = operations["a stored getter that changes the state"]!;
    thrownBy(() => new Replica(APPLICATION_FORMAT).run(changing), HandlerError);
  });

  it("keeps its old result in an entry of format 10", () => {
    const replica = new Replica(TYPED_FORMAT);
    assert.equal(replica.run(({ dates }) => dates.indexOf(dates[0])), -1);
    assert.deepEqual(replica.run(({ map }) => savedClone(map)), new Map());
    assert.equal(replica.run(({ list }) => Reflect.set(list, "total", 1)), false);
    assert.deepEqual(replica.run(({ set }) => [typeof set.get, typeof set.keys().return]), [
      "function",
      "function",
    ]);
    replica.run(operations["a stored getter"]!);
    assert.deepEqual(replica.run(({ x }) => x), { a: 1 });
  });
});

it("stores an object without the hidden marks of its library", () => {
  const replica = new Replica();
  const schema = z.toJSONSchema(z.string());
  replica.run((state) => void (state.x = schema));
  assert.deepEqual(replica.run(({ x }) => x), { ...schema });
});
