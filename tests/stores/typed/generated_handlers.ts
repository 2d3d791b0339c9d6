/** Generates handlers that run both on a typed state machine and on plain JavaScript values. */
import { createHash } from "node:crypto";
import type { Prng } from "../../../src/tools/simulator/prng.ts";

/** The clock and the random functions that a handler calls. */
export interface Sources {
  now(): number;
  date(): Date;
  random(): number;
  randomUUID(): string;
  byte(): number;
}

type Container = Record<string, unknown> | unknown[] | Map<unknown, unknown> | Set<unknown>;

export interface Call {
  readonly roots: Container[];
  readonly input: unknown;
  readonly sources: Sources;
}

const KEYS = ["a", "b", "7", "2", "", "$map", "$ref", "constructor"];
const PRIMITIVES = [
  ...[null, undefined, true, false, 0, -0, 0.1, NaN, Infinity, -Infinity, -(2n ** 70n)],
  ...["", ',\n"', "é😀", "\ud800"],
];

/** Implements the documented algorithm again, so that the model shares no code with the nodes. */
export function sourcesOf(timeMs: number, seed: string): Sources {
  let [digits, block] = ["", 0];
  const hex = (count: number): string => {
    digits += createHash("sha256").update(`${seed}/${block++}`).digest("hex");
    const taken = digits.slice(0, count);
    digits = digits.slice(count);
    return taken;
  };
  return {
    now: () => timeMs,
    date: () => new Date(timeMs),
    random: () => parseInt(hex(13), 16) / 2 ** 52,
    byte: () => parseInt(hex(2), 16),
    randomUUID: () => {
      const variant = "89ab"[parseInt(hex(1), 16) % 4];
      return `${hex(8)}-${hex(4)}-4${hex(3)}-${variant}${hex(3)}-${hex(12)}`;
    },
  };
}

function isContainer(value: unknown): value is Container {
  return typeof value === "object" && value !== null && !(value instanceof Date);
}

function entriesOf(from: Container): [unknown, unknown][] {
  const isCollection = from instanceof Map || from instanceof Set || Array.isArray(from);
  return isCollection ? [...from.entries()] : Object.entries(from);
}

/** Returns text that includes the order of keys, and which references share an object. */
export function dump(value: unknown, ids = new Map<unknown, number>()): string {
  if (value instanceof Date) return `Date(${value.getTime()})`;
  if (!isContainer(value)) return Object.is(value, -0) ? "-0" : `${typeof value}(${value})`;
  if (ids.has(value)) return `#${ids.get(value)}`;
  ids.set(value, ids.size);
  const kind = [Array, Map, Set].find((type) => value instanceof type)?.name ?? "";
  return `${kind}{${entriesOf(value).map(([key, item]) => `${dump(key)}:${dump(item, ids)}`)}}`;
}

/** Generates an expression that builds a new value. Some of its leaves come from `leaves`. */
export function generateValue<Argument>(
  prng: Prng,
  leaves: readonly ((argument: Argument) => unknown)[],
  depth = 2,
): (argument: Argument) => unknown {
  if (depth === 0 || prng.chance(0.3)) {
    const primitive = prng.pick(PRIMITIVES);
    return prng.chance(0.4) ? () => primitive : prng.pick(leaves);
  }
  const parts = Array.from({ length: prng.range(0, 3) }, () => {
    const item = generateValue(prng, leaves, depth - 1);
    return { name: prng.pick(KEYS), key: prng.pick(PRIMITIVES), item };
  });
  return prng.pick<(argument: Argument) => unknown>([
    (argument) => parts.map(({ item }) => item(argument)),
    (argument) => Object.fromEntries(parts.map(({ name, item }) => [name, item(argument)])),
    (argument) => new Map(parts.map(({ key, item }) => [key, item(argument)])),
    () => new Set(parts.map(({ key }) => key)),
  ]);
}

export const SOURCE_LEAVES = (["now", "date", "random", "randomUUID", "byte"] as const)
  .map((name) => ({ sources }: Pick<Call, "sources">) => sources[name]());

function pick<Item>(items: readonly Item[], { sources }: Call): Item {
  return items[Math.floor(sources.random() * items.length)]!;
}

/** Follows a random path in the state. Storing the result creates a shared reference or a cycle. */
function someContainer(call: Call): Container {
  for (let found = pick(call.roots, call);;) {
    const children = entriesOf(found).map(([, item]) => item).filter(isContainer);
    if (children.length === 0 || call.sources.random() < 0.4) return found;
    found = pick(children, call);
  }
}

function change(call: Call, value: unknown): void {
  const target = someContainer(call);
  const [name, key] = [pick(KEYS, call), pick(PRIMITIVES, call)];
  const deletes = call.sources.random() < 0.3;
  if (Array.isArray(target)) {
    pick([
      ...[() => target.push(value), () => target.unshift(value), () => target[0] = value],
      ...[() => target.shift(), () => target.reverse(), () => target.splice(1, 2, value)],
    ], call)();
  } else if (target instanceof Map || target instanceof Set) {
    if (target.size > 6) target.clear();
    if (deletes) target.delete(pick([...target.keys()], call));
    else if (target instanceof Map) target.set(key, value);
    else target.add(key);
  } else if (deletes) delete target[name];
  else target[name] = value;
}

/** The handler sometimes throws after it has changed the state. */
export function generateHandler(prng: Prng): (call: Call) => string {
  const leaves = [...SOURCE_LEAVES, someContainer, someContainer, ({ input }: Call) => input];
  const statements = Array.from({ length: prng.range(1, 4) }, () => {
    return { valueOf: generateValue<Call>(prng, leaves), isShared: prng.chance(0.3) };
  });
  return (call) => {
    for (const { valueOf, isShared } of statements) {
      const value = valueOf(call);
      change(call, value);
      if (isShared) change(call, value);
    }
    if (call.sources.random() < 0.1) throw new Error("Discarded");
    return createHash("sha256").update(dump([call.input, someContainer(call)])).digest("hex");
  };
}
