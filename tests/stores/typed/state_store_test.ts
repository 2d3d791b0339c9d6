import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../src/base/bytes.ts";
import { BadDataError } from "../../../src/base/errors.ts";
import { TYPED_LINE_LENGTH, TYPED_PAGE_ENTRIES } from "../../../src/base/limits.ts";
import { keyLogOf } from "../../../src/stores/typed/state/key_log.ts";
import {
  decodeState,
  encodeState,
  encodeStateInChunks,
} from "../../../src/stores/typed/state/state_snapshot.ts";
import { StateStore } from "../../../src/stores/typed/state/state_store.ts";
import { decodeSnapshot } from "../../../src/stores/typed/state/stream_decoder.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { allChunks, asyncChunks } from "../../core/state_machine/async_chunks.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";
import { seedsOf } from "../../kit/slice.ts";

// The tests store values of every type, so their state is untyped.
// deno-lint-ignore no-explicit-any
type Loose = any;

const LARGE = 4 * TYPED_PAGE_ENTRIES;
const META = { time: 5 };

const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const range = (length: number) => Array.from({ length }, (_, at) => at);
const storeOf = (state: Loose) => new StateStore(encodeState(state));
const begin = (store: StateStore) => store.takeSnapshot(META, { isStreamed: true });
const bytesOf = (store: StateStore) => joinBytes(allChunks(begin(store)));
const decode = (bytes: Uint8Array) => decodeSnapshot(asyncChunks([bytes]));

function change(store: StateStore, handler: (state: Loose) => unknown): void {
  store.transact(
    { isReadOnly: false, hasNativeViews: true, isStrict: true, writes: null },
    handler,
  );
}

/** Does not print the bytes, because the difference of two large states takes long to format. */
function assertSameBytes(actual: Uint8Array, expected: Uint8Array): void {
  assert.ok(textOf(actual) === textOf(expected), "the bytes differ");
}

/** Four containers that share their records. */
function tablesOf(size: number): Loose {
  const array = range(size).map((id) => ({ id }));
  return {
    array,
    map: new Map(array.entries()),
    set: new Set(array.keys()),
    object: Object.fromEntries(array.map((record, id) => [id % 2 ? id : `k${id}`, record])),
  };
}

const PRIMITIVES = [
  ...[undefined, null, true, NaN, -0, -Infinity, 1.5, -1, 2n ** 70n, 2 ** 32 - 2, 2 ** 32 - 1],
  ...["", "$ref", "$$", "01", "text", "a\nb", "é\ud800"],
];

/** Makes the same change to a view and to a plain model, given equal generators. */
function changeAtRandom(state: Loose, prng: Prng): void {
  const { array, map, set, object } = state.tables;
  const index = () => prng.range(0, array.length);
  const key = (): Loose => {
    const id = prng.range(0, prng.pick([8, LARGE]));
    return prng.pick([id, id, `k${id}`, id * 70_001, prng.pick(PRIMITIVES)]);
  };
  const stored = () => prng.pick([array[index()], map.get(key()), object[key()], state.moved]);
  const value = (): Loose =>
    prng.pick([
      stored,
      () => prng.pick([...PRIMITIVES, new Date(NaN), new Date(prng.uint32())]),
      () => prng.pick([state, array, map, set, object]),
      () => ({ id: -1, more: [new Map([[key(), stored()]]), new Set([key()])] }),
    ])();
  const remove = (key: Loose) => [map.delete(key), set.delete(key), delete object[key]];
  const put = (key: Loose) => [map.set(key, value()), set.add(key), object[key] = value()];
  const rare = [
    () => [map.clear(), set.clear()],
    () => Object.keys(object).forEach(remove),
    () => array.length = index(),
    () => state.tables = tablesOf(prng.range(0, LARGE)),
  ];
  if (prng.chance(0.03)) return void prng.pick(rare)();
  const step = prng.pick([
    () => put(key()),
    () => remove(key()),
    () => [key()].forEach((key) => [remove(key), put(key)]),
    () => array[index()] = value(),
    () => prng.chance(0.5) ? array.push(value()) : array.pop(),
    () => array.splice(index(), prng.range(0, 2), value()),
    () => state.moved = stored(),
    () => {
      const record = stored();
      if (record?.id !== undefined) record[key()] = value();
    },
  ]);
  for (let count = prng.pick([1, 5, 100]); count > 0; count -= 1) step();
}

describe("a streamed snapshot of a StateStore", () => {
  for (const seed of seedsOf({ whole: 20, slice: 4 })) {
    it(`holds the state at its start while commands continue, seed ${seed}`, async () => {
      const prng = new Prng(seed);
      const model = { tables: tablesOf(prng.pick([0, TYPED_PAGE_ENTRIES, LARGE, 2 * LARGE])) };
      const store = storeOf(model);
      const open = new Set<{ rest: Loose; chunks: Uint8Array[]; expected: Uint8Array }>();
      for (let step = 0; step < 200 || open.size > 0; step += 1) {
        if (step < 200 && prng.chance(0.05)) {
          open.add({ rest: begin(store), chunks: [], expected: encodeState(model) });
        }
        changeAtRandom(model, new Prng(`${seed} ${step}`));
        change(store, (state) => changeAtRandom(state, new Prng(`${seed} ${step}`)));
        if (prng.chance(0.01)) {
          const chunks = store.takeSnapshot(META, { isStreamed: prng.chance(0.7) });
          await store.restore(asyncChunks(allChunks(chunks)));
        }
        for (const snapshot of [...open].filter(() => prng.chance(0.2))) {
          const { rest, chunks, expected } = snapshot;
          const next = rest.next();
          if (next.done) {
            open.delete(snapshot);
            assertSameBytes(encodeState((await decode(joinBytes(chunks))).root), expected);
            // A store with the same state and no history must write the same bytes.
            assertSameBytes(joinBytes(chunks), bytesOf(new StateStore(expected)));
          } else if (prng.chance(0.02)) {
            open.delete(snapshot);
            rest.return();
          } else chunks.push(next.value);
        }
      }
      assertSameBytes(joinBytes([...encodeStateInChunks(model)]), encodeState(model));
    });
  }

  it("has the format that later releases must read, split at any byte", async () => {
    const shared = { ["__proto__"]: "é", $at: new Date(0) };
    const state = [shared, new Map([[1n, shared]]), new Set([undefined])];
    const bytes = bytesOf(storeOf(state));
    assert.equal(
      textOf(bytes),
      '{"typedSnapshot":2,"meta":{"time":5}}\n[["array"],["object"],["map"],["set"],[],' +
        '"__proto__","é","$at",{"$date":"1970-01-01T00:00:00.000Z"},[],' +
        '{"$bigint":"1"},[1],[],{"$undefined":true},[]]\n',
    );
    const store = storeOf({});
    const chunks = Array.from(bytes, (byte) => Uint8Array.of(byte));
    assert.deepEqual(await store.restore(asyncChunks(chunks)), META);
    assertSameBytes(bytesOf(store), bytes);
    assert.throws(() => decodeState(bytes), BadDataError);
  });

  it("writes long strings and deep chains in short chunks", async () => {
    const text = `a${"😀".repeat(5 * TYPED_LINE_LENGTH)}`;
    const state = range(20_000).reduce<Loose>((next) => ({ next }), { [text]: text });
    const chunks = allChunks(begin(storeOf(state)));
    assert.ok(chunks.every(({ length }) => length < 4 * TYPED_LINE_LENGTH));
    assertSameBytes(encodeState((await decode(joinBytes(chunks))).root), encodeState(state));
  });

  it("is rejected if it is truncated or extended, and the state stays unchanged", async () => {
    const bytes = bytesOf(storeOf(tablesOf(LARGE)));
    const store = storeOf({ kept: true });
    const ends = range(bytes.length).filter((at) => bytes[at] === 10 || bytes[at - 1] === 10);
    const truncated = [0, 1, ...ends].map((end) => bytes.subarray(0, end));
    const extended = ["[", "[1]\n"].map((end) => joinBytes([bytes, new TextEncoder().encode(end)]));
    for (const input of [...truncated, ...extended]) {
      await rejectionOf(store.restore(asyncChunks([input])), BadDataError);
    }
    assertSameBytes(bytesOf(store), bytesOf(storeOf({ kept: true })));
  });

  it("keeps the order of a large set whose keys are repeatedly deleted and added again", () => {
    const prng = new Prng(1);
    const store = storeOf(new Set(range(LARGE)));
    for (const step of range(3 * LARGE)) {
      const key = prng.range(0, LARGE);
      change(store, (set) => [set.delete(key), set.add(key)]);
      if (step % 100 === 0) assertSameBytes(bytesOf(store), bytesOf(storeOf(store.root)));
    }
  });

  it("tracks the key order of every large container, however it was created", async () => {
    const store = storeOf({ initial: tablesOf(LARGE), grown: tablesOf(0) });
    change(store, (state) => state.assigned = tablesOf(LARGE));
    for (const id of range(8 * LARGE)) {
      change(store, ({ grown: { map, set, object } }) => {
        [map.set(id, 0), set.add(id), object[id] = 0];
        [map.delete(id - LARGE), set.delete(id - LARGE), delete object[id - LARGE]];
      });
    }
    for (const root of [store.root, (await decode(bytesOf(store))).root]) {
      for (const { map, set, object } of Object.values<Loose>(root)) {
        for (const container of [map, set, object]) {
          const length = keyLogOf(container)?.keys.length ?? 0;
          assert.ok(length >= LARGE && length < 2 * LARGE, `the log has ${length} keys`);
        }
      }
    }
  });
});
