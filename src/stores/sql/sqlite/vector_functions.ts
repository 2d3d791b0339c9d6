/**
 * libSQL's vector functions, for 32-bit floats. A vector is a blob of little-endian floats, or a
 * text such as `[1, 2.5]`. Error messages begin as those of libSQL, because libraries parse them.
 *
 * @module
 */
import type { NativeDatabase, SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { SqlError } from "../text/sql_error.ts";

export const DIMENSIONS_MAX = 65_536;
export const ONLY_FLOAT32 = "only vectors of 32-bit floats are supported";
/** A blob of odd length ends with the number of its type. Only this type may omit that byte. */
const FLOAT32_TYPE = 1;
const OTHER_TYPES = ["vector64", "vector16", "vectorb16", "vector8", "vector1bit"];
const NUMBER = /^\s*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?\s*$/i;

/** A search passes the same text for every row. */
let lastParsed: { readonly text: string; readonly vector: Float32Array } | null = null;

export function throwVectorError(message: string): never {
  throw new SqlError("SQLITE_ERROR", message);
}

function toVector(value: SqlValue): Float32Array {
  if (value instanceof Uint8Array) return decodeBlob(value);
  if (typeof value !== "string") {
    const type = value === null ? "NULL" : "a number";
    throwVectorError(`vector: unexpected value type: got ${type}, expected TEXT or BLOB`);
  }
  if (lastParsed?.text !== value) lastParsed = { text: value, vector: parseText(value) };
  return lastParsed.vector;
}

function decodeBlob(blob: Uint8Array): Float32Array {
  const extraBytes = blob.length % 4;
  if (extraBytes !== 0 && !(extraBytes === 1 && blob.at(-1) === FLOAT32_TYPE)) {
    throwVectorError(`vector: unexpected binary type: ${ONLY_FLOAT32}`);
  }
  const { buffer, byteOffset } = blob.byteOffset % 4 === 0 ? blob : new Uint8Array(blob);
  return new Float32Array(buffer, byteOffset, blob.length >> 2);
}

function parseText(text: string): Float32Array {
  const list = text.trim();
  if (!list.startsWith("[")) throwVectorError("vector: must start with '['");
  if (!list.endsWith("]")) throwVectorError("vector: must end with ']'");
  const content = list.slice(1, -1).trim();
  const items = content === "" ? [] : content.split(",", DIMENSIONS_MAX + 1);
  if (items.length > DIMENSIONS_MAX) {
    throwVectorError(`vector: max size exceeded ${DIMENSIONS_MAX}`);
  }
  return Float32Array.from(items, (item, position) => {
    if (NUMBER.test(item)) return Number(item);
    return throwVectorError(`vector: invalid float at position ${position}: '${item.trim()}'`);
  });
}

function toBlob(value: SqlValue): Uint8Array {
  const { buffer, byteOffset, byteLength } = toVector(value);
  return new Uint8Array(buffer, byteOffset, byteLength);
}

/** Prints six significant digits, as `%g` does. */
function formatFloat(value: number): string {
  if (!Number.isFinite(value)) return String(value).replace("Infinity", "Inf");
  const [digits, exponent] = value.toExponential(5).split("e") as [string, string];
  if (Number(exponent) >= -4 && Number(exponent) < 6) return String(Number(value.toPrecision(6)));
  return `${Number(digits)}e${exponent[0]}${exponent.slice(1).padStart(2, "0")}`;
}

function cosineDistance(left: Float32Array, right: Float32Array): number {
  let product = 0;
  let leftSquares = 0;
  let rightSquares = 0;
  for (let index = 0; index < left.length; index += 1) {
    const one = left[index]!;
    const other = right[index]!;
    product += one * other;
    leftSquares += one * one;
    rightSquares += other * other;
  }
  return 1 - product / Math.sqrt(leftSquares * rightSquares);
}

function euclideanDistance(left: Float32Array, right: Float32Array): number {
  let squares = 0;
  for (let index = 0; index < left.length; index += 1) {
    const difference = left[index]! - right[index]!;
    squares += difference * difference;
  }
  return Math.sqrt(squares);
}

type SqlFunction = (...args: SqlValue[]) => SqlValue;

function distanceFunction(measure: typeof cosineDistance): SqlFunction {
  return (leftValue, rightValue) => {
    const left = toVector(leftValue);
    const right = toVector(rightValue);
    if (left.length !== right.length) {
      const lengths = `${left.length} != ${right.length}`;
      throwVectorError(`vector_distance: vectors must have the same length: ${lengths}`);
    }
    // A vector of zeros has no direction, so its cosine distance is NULL.
    const distance = Math.fround(measure(left, right));
    return Number.isNaN(distance) ? null : distance;
  };
}

function refuseOtherType(_value: SqlValue): never {
  throwVectorError(`vector: ${ONLY_FLOAT32}. Use vector32()`);
}

const PUBLIC_FUNCTIONS: Record<string, SqlFunction> = {
  "vector": toBlob,
  "vector32": toBlob,
  "vector_extract": (value) => `[${Array.from(toVector(value), formatFloat)}]`,
  "vector_distance_cos": distanceFunction(cosineDistance),
  "vector_distance_l2": distanceFunction(euclideanDistance),
  ...Object.fromEntries(OTHER_TYPES.map((name) => [name, refuseOtherType])),
};

/** The query of vector_search.ts calls these, so an extension cannot change its result. */
const SEARCH_FUNCTIONS: Record<string, SqlFunction> = {
  "_raft_distance_cosine": distanceFunction(cosineDistance),
  "_raft_distance_l2": distanceFunction(euclideanDistance),
  "_raft_search_vector": (_index, value, dimensions) => {
    const { length } = toVector(value);
    if (length === dimensions) return toBlob(value);
    throwVectorError(`vector index(search): dimensions are different: ${length} != ${dimensions}`);
  },
  "_raft_search_limit": (_unused, count) => {
    if (typeof count === "number" && Number.isInteger(count) && count >= 0) return count;
    throwVectorError("vector index(search): third parameter (k) must be a non-negative integer");
  },
};

/**
 * Defines the vector functions on a connection.
 *
 * @param takenNames The functions that the connection has already, which are not replaced.
 */
export function defineVectorFunctions(native: NativeDatabase, takenNames: readonly string[]): void {
  for (const [name, body] of Object.entries({ ...PUBLIC_FUNCTIONS, ...SEARCH_FUNCTIONS })) {
    if (!takenNames.includes(name)) native.function(name, { deterministic: true }, body);
  }
  // `raft sql` runs a large query on an export, where it must not use other functions than these.
  if (takenNames.some((name) => Object.hasOwn(PUBLIC_FUNCTIONS, name))) {
    native.function("_raft_has_vector_extension", () => null);
  }
}
