/**
 * The values that a typed state machine accepts in its state, arguments and results, and their JSON
 * encoding.
 *
 * A JSON value is encoded as itself, so that commands can be typed in a shell. Every other
 * supported value is an object with one tag: `$undefined`, `$number` (NaN, ±Infinity and -0),
 * `$bigint`, `$date`, `$map` or `$set`. An ordinary key that starts with `$` gets a second `$`.
 * Logs and snapshots store this encoding, so it must not change.
 *
 * @module
 */

/** A value that contains other values. */
export type Container = Record<string, unknown> | unknown[] | Map<unknown, unknown> | Set<unknown>;

export type ContainerKind = "object" | "array" | "map" | "set";

/**
 * The keys that lead to a value. The first element names the root, such as `state`. A traversal
 * pushes and pops the keys, because a copy for each value would be slow.
 */
export type ValuePath = unknown[];

/** The limit is fixed because the stack depth that overflows differs between runtimes. */
const DEPTH_MAX = 200;

/**
 * Missing array elements are stored as undefined. Without a limit, one command that writes to a
 * large index would exhaust the memory of every node, and again after each restart.
 */
export const ARRAY_GAP_MAX = 100_000;
export const ARRAY_GAP_PROBLEM = `has more than ${ARRAY_GAP_MAX} missing elements: use a Map`;

/** Thrown for a value that would not survive encoding. */
export class UnsupportedValueError extends Error {
  override readonly name = "UnsupportedValueError";
  readonly path: ValuePath;
  readonly problem: string;

  constructor(path: ValuePath, problem: string) {
    super(`${formatPath(path)} ${problem}`);
    this.path = path;
    this.problem = problem;
  }
}

/** Formats a path as an expression, such as `state.users["a b"].tags[0]`. */
export function formatPath([root, ...keys]: ValuePath): string {
  const steps = keys.slice(0, 16).map((key) => {
    if (typeof key !== "string") return `[${String(key)}]`;
    return /^[A-Za-z_$][\w$]*$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
  });
  return `${root}${steps.join("")}${keys.length > steps.length ? "…" : ""}`;
}

/** The kind of a subclass of Map or Set that is a view of the state. */
export const VIEW_KIND: unique symbol = Symbol("view");

/**
 * Classifies a value. It uses no `instanceof`, because test runners create values in other realms.
 * Returns null for an unsupported value.
 */
export function kindOf(value: unknown): ContainerKind | "date" | "primitive" | null {
  if (typeof value === "function" || typeof value === "symbol") return null;
  if (typeof value !== "object" || value === null) return "primitive";
  const prototype = Object.getPrototypeOf(value);
  const base = prototype && Object.getPrototypeOf(prototype);
  if (base === null) return Array.isArray(value) ? "array" : "object";
  // A subclass of a container would lose its methods and fields.
  const isSubclass = Object.getPrototypeOf(base) !== null;
  if (Array.isArray(value)) return isSubclass ? null : "array";
  if (isSubclass && VIEW_KIND in value) return value[VIEW_KIND] as ContainerKind;
  const tag = Object.prototype.toString.call(value);
  if (tag === "[object Date]") return "date";
  if (isSubclass) return null;
  if (tag === "[object Map]") return "map";
  return tag === "[object Set]" ? "set" : null;
}

/** Like `kindOf`, but throws an `UnsupportedValueError` in place of returning null. */
export function checkedKindOf(
  value: unknown,
  path: ValuePath,
): ContainerKind | "date" | "primitive" {
  if (path.length > DEPTH_MAX) {
    throw new UnsupportedValueError(path, `is circular, or more than ${DEPTH_MAX} levels deep`);
  }
  const kind = kindOf(value);
  if (kind !== null) return kind;
  // The message omits the class name, which a minifier may change between builds.
  const tag = (value as Map<0, 0>)[Symbol.toStringTag] ?? "a class";
  const found = typeof value === "object"
    ? `an instance of ${tag === "Map" || tag === "Set" ? `a subclass of ${tag}` : tag}`
    : `a ${typeof value}`;
  throw new UnsupportedValueError(
    path,
    `is ${found}, which cannot be stored: use JSON values, undefined, bigint, Date, Map or Set`,
  );
}

/** Rejects an object as a Map key or Set member, because it could not be looked up by identity. */
export function checkKey(key: unknown, path: ValuePath): void {
  if (kindOf(key) === "primitive") return;
  throw new UnsupportedValueError(path, "has a key that is not a primitive value: use an id");
}

export type LostProperty = Pick<UnsupportedValueError, "path" | "problem">;

/** Returns a property that a copy of the container would lose, or null. It calls no getter. */
export function findLostProperty(
  container: Container,
  kind: ContainerKind,
  path: ValuePath,
): LostProperty | null {
  const lost = (key: unknown, problem: string): LostProperty => ({ path: [...path, key], problem });
  if (kind !== "object") {
    // Indexes are listed first. The result of `match` is accepted for its elements.
    const last = Object.keys(container).at(-1);
    if (last === undefined) return null;
    if (kind === "array" && /^(?:\d+|groups|indices)$/.test(last)) return null;
    return lost(last, "is a property of an array, Map or Set");
  }
  for (const key of Object.getOwnPropertyNames(container)) {
    const { enumerable, writable } = Object.getOwnPropertyDescriptor(container, key)!;
    // Libraries mark objects with hidden symbols, or names such as zod's `~standard`. They are not data.
    if (!enumerable && /^(?:~|__|\$\$)/.test(key)) continue;
    if (writable === undefined) return lost(key, "is a getter or setter");
    if (!enumerable) return lost(key, "is a non-enumerable property");
  }
  for (const key of Object.getOwnPropertySymbols(container)) {
    if (Object.prototype.propertyIsEnumerable.call(container, key)) {
      return lost(key, "has a symbol key");
    }
  }
  return null;
}

export function createContainer(kind: ContainerKind): Container {
  if (kind === "map") return new Map();
  if (kind === "set") return new Set();
  return kind === "array" ? [] : {};
}

/** Returns the keys and values of a container. A hole in an array has the value undefined. */
export function entriesOf(
  container: Container,
  kind: ContainerKind,
): Iterable<readonly [unknown, unknown]> {
  return kind === "object" ? Object.entries(container) : (container as unknown[]).entries();
}

/** Stores a value. The key `__proto__` becomes an ordinary property. */
export function putEntry(
  container: Container,
  kind: ContainerKind,
  [key, value]: readonly [unknown, unknown],
): void {
  if (kind === "map") (container as Map<unknown, unknown>).set(key, value);
  else if (kind === "set") (container as Set<unknown>).add(key);
  else if (key === "__proto__") {
    const descriptor = { value, writable: true, enumerable: true, configurable: true };
    Object.defineProperty(container, key, descriptor);
  } else (container as Record<string, unknown>)[key as string] = value;
}

/** Copies `depth` levels of containers. Deeper or unsupported values stay the same objects. */
export function copyContainers(
  value: unknown,
  depth = Infinity,
  copies = new Map<unknown, Container>(),
): unknown {
  const kind = kindOf(value);
  if (kind === null || kind === "primitive" || kind === "date") return value;
  const known = copies.get(value);
  if (known !== undefined || depth < 1) return known ?? value;
  const copy = createContainer(kind);
  copies.set(value, copy);
  for (const [key, item] of entriesOf(value as Container, kind)) {
    putEntry(copy, kind, [key, copyContainers(item, depth - 1, copies)]);
  }
  return copy;
}

function encodePrimitive(value: unknown): unknown {
  if (value === undefined) return { $undefined: true };
  if (typeof value === "bigint") return { $bigint: String(value) };
  if (Object.is(value, -0)) return { $number: "-0" };
  return typeof value === "number" && !Number.isFinite(value) ? { $number: String(value) } : value;
}

/** The containers that a snapshot stores separately, with their numbers. */
export type ContainerReferences = ReadonlyMap<unknown, number>;

/** Returns the JSON value for a value. A container in `references` becomes `{ "$ref": N }`. */
export function encodeValue(
  value: unknown,
  path: ValuePath,
  references?: ContainerReferences,
): unknown {
  const kind = checkedKindOf(value, path);
  if (kind === "primitive") return encodePrimitive(value);
  if (kind === "date") return { $date: (value as Date).toJSON() };
  const reference = references?.get(value);
  if (reference !== undefined) return { $ref: reference };
  return encodeContainer(value as Container, path, references);
}

/** Like `encodeValue`, but encodes the contents of `container` even if it is in `references`. */
export function encodeContainer(
  container: Container,
  path: ValuePath,
  references?: ContainerReferences,
): unknown {
  const encode = (value: unknown, key: unknown): unknown => {
    path.push(key);
    const json = encodeValue(value, path, references);
    path.pop();
    return json;
  };
  const kind = kindOf(container) as ContainerKind;
  if (kind === "array") return Array.from(container as unknown[], encode);
  if (kind === "object") {
    const json = {};
    for (const key of Object.keys(container)) {
      const value = encode((container as Record<string, unknown>)[key], key);
      putEntry(json, kind, [key.startsWith("$") ? `$${key}` : key, value]);
    }
    return json;
  }
  const items = Array.from(entriesOf(container, kind), ([key, value]) => {
    checkKey(key, path);
    return kind === "set" ? encodePrimitive(key) : [encodePrimitive(key), encode(value, key)];
  });
  return kind === "set" ? { $set: items } : { $map: items };
}

/** Returns the tag of an encoded object, or null for an ordinary object. */
function readTypeTag(json: object): string | null {
  const keys = Object.keys(json);
  return keys.length === 1 && /^\$(?!\$)/.test(keys[0]!) ? keys[0]! : null;
}

/** Returns the kind of container that a JSON value encodes, or null if it encodes none. */
export function encodedKindOf(json: unknown): ContainerKind | null {
  if (typeof json !== "object" || json === null) return null;
  if (Array.isArray(json)) return "array";
  const tag = readTypeTag(json);
  if (tag === "$map") return "map";
  if (tag === "$set") return "set";
  return tag === null ? "object" : null;
}

function invalidTagError(path: ValuePath): UnsupportedValueError {
  return new UnsupportedValueError(path, 'has an invalid "$" tag: write "$$" for a literal "$"');
}

/** Reverses `encodeValue`. `shared` holds the containers that `$ref` refers to. */
export function decodeValue(
  json: unknown,
  path: ValuePath,
  shared: readonly Container[] = [],
): unknown {
  if (checkedKindOf(json, path) === "primitive") return json;
  const kind = encodedKindOf(json);
  if (kind !== null) return decodeInto(createContainer(kind), json, { path, shared });
  const [tag, content] = Object.entries(json as object)[0]!;
  if (tag === "$undefined") return undefined;
  if (tag === "$ref" && Number.isInteger(content) && content in shared) return shared[content];
  if (tag === "$date" && content === null) return new Date(NaN);
  if (typeof content !== "string") throw invalidTagError(path);
  if (tag === "$number") return Number(content);
  if (tag === "$bigint" && /^-?\d+$/.test(content)) return BigInt(content);
  // Only this format is parsed in the same way by every runtime and in every time zone.
  if (tag === "$date" && new Date(content).toJSON() === content) return new Date(content);
  throw invalidTagError(path);
}

/** Decodes the contents of an encoded container into an empty container of the same kind. */
export function decodeInto(
  container: Container,
  json: unknown,
  { path, shared }: { readonly path: ValuePath; readonly shared: readonly Container[] },
): Container {
  const kind = kindOf(container) as ContainerKind;
  const decode = (json: unknown, key: unknown): unknown => {
    path.push(key);
    const value = decodeValue(json, path, shared);
    path.pop();
    return value;
  };
  if (kind === "object" || kind === "array") {
    for (const [encodedKey, value] of entriesOf(json as Container, kind)) {
      const isEscaped = typeof encodedKey === "string" && encodedKey.startsWith("$$");
      const key = isEscaped ? encodedKey.slice(1) : encodedKey;
      putEntry(container, kind, [key, decode(value, key)]);
    }
    return container;
  }
  const [items] = Object.values(json as object);
  if (!Array.isArray(items)) throw invalidTagError(path);
  for (const [position, item] of items.entries()) {
    const pair = kind === "set" ? [item, null] : item;
    if (!Array.isArray(pair) || pair.length !== 2) throw invalidTagError(path);
    const key = decode(pair[0], position);
    checkKey(key, path);
    putEntry(container, kind, [key, decode(pair[1], key)]);
  }
  return container;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

export function toJsonBytes(json: unknown): Uint8Array {
  return encoder.encode(JSON.stringify(json));
}

/** Returns undefined if the bytes are not JSON. */
export function fromJsonBytes(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes));
  } catch {
    return undefined;
  }
}
