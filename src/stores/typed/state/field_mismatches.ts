/**
 * Finds the places where a stored state no longer fits the application's code. `raft dev` keeps the
 * state while the developer edits the code, so it compares that state with the code's initial
 * state, and warns of the differences.
 *
 * For example, the stored state is `{ limits: {} }`, and the initial state has become
 * `{ limits: { max: 5 } }`. The warning is then "state.limits.max is missing".
 *
 * @module
 */
import { formatPath, kindOf, type ValuePath } from "./values.ts";

function typeOf(value: unknown): string {
  if (value === null) return "null";
  return typeof value === "object" ? kindOf(value)! : typeof value;
}

function childrenOf(value: unknown): ReadonlyMap<unknown, unknown> {
  if (Array.isArray(value)) return new Map(value.entries());
  if (kindOf(value) === "map") return value as Map<unknown, unknown>;
  return new Map(kindOf(value) === "object" ? Object.entries(value as object) : []);
}

/** Describes each nested field that `stored` lacks, and each field that has another type. */
export function* findMismatches(
  stored: unknown,
  initial: unknown,
  path: ValuePath = ["state"],
): Generator<string, void> {
  // In the initial state, null and undefined are placeholders for a value of any type.
  if (initial === null || initial === undefined) return;
  if (typeOf(stored) !== typeOf(initial)) {
    yield `${formatPath(path)} has the type ${typeOf(stored)} instead of ${typeOf(initial)}`;
    return;
  }
  const expected = childrenOf(initial);
  // Avoid copying a large stored collection if there is nothing to compare it with.
  if (expected.size === 0) return;
  const actual = childrenOf(stored);
  // `raft dev` adds new top-level fields itself (new_fields.ts). If one is still missing, a command
  // has deleted it on purpose. An array may also be shorter than its initial value.
  const isTopLevel = path.length === 1;
  const mayLackKeys = isTopLevel || Array.isArray(initial);
  for (const [key, value] of expected) {
    if (actual.has(key)) yield* findMismatches(actual.get(key), value, [...path, key]);
    else if (value !== undefined && !mayLackKeys) yield `${formatPath([...path, key])} is missing`;
  }
}
