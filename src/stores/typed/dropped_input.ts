/**
 * Finds a part of an input that a schema silently drops.
 *
 * A field that is missing from the output is not always dropped, because a transformation may have
 * renamed or converted it. A field counts as dropped if the schema has the same output without it.
 *
 * @module
 */
import {
  type Container,
  type ContainerKind,
  createContainer,
  entriesOf,
  kindOf,
  putEntry,
  type ValuePath,
} from "./state/values.ts";

/** Limits the runs of the schema for one request. Any further missing field counts as dropped. */
const TRIALS_MAX = 64;

type Validate = (input: unknown) => { readonly value: unknown } | { readonly problem: string };

/** A field that the output does not contain unchanged. One field of all array elements is one. */
interface SuspectField {
  readonly path: ValuePath;
  readonly isMissing: boolean;
  /** The keys of the field, by the container of the input that has them. */
  readonly keys: Map<unknown, Set<unknown>>;
}

function containerKindOf(value: unknown): ContainerKind | null {
  const kind = kindOf(value);
  return kind === "primitive" || kind === "date" ? null : kind;
}

/** Also reads the fields of class instances, which a schema may return. */
function toFieldMap(value: unknown): Map<unknown, unknown> {
  if (typeof value !== "object" || value === null) return new Map();
  const json = kindOf(value) === "object" ? undefined : (value as Date).toJSON?.();
  if (typeof json === "string") return new Map([[null, json]]);
  return new Map(entriesOf(value as Container, containerKindOf(value) ?? "object"));
}

function isDeepEqual(one: unknown, other: unknown, seen = new Set<unknown>()): boolean {
  if (kindOf(one) === "primitive" || kindOf(other) === "primitive") return Object.is(one, other);
  if (seen.has(one)) return true;
  seen.add(one);
  const [fields, others] = [toFieldMap(one), toFieldMap(other)];
  const keys = new Set([...fields.keys(), ...others.keys()]);
  return [...keys].every((key) => isDeepEqual(fields.get(key), others.get(key), seen));
}

function findPossiblyDroppedFields(input: unknown, output: unknown): SuspectField[] {
  const suspects = new Map<string, SuspectField>();
  const visit = (from: unknown, to: unknown, at: { path: ValuePath; pattern: string }): void => {
    const kind = containerKindOf(from);
    if (kind === null) return;
    const kept = toFieldMap(to);
    for (const [key, value] of entriesOf(from as Container, kind)) {
      if (value === undefined || isDeepEqual(value, kept.get(key))) continue;
      const path = [...at.path, key];
      const pattern = `${at.pattern}.${kind === "object" ? JSON.stringify(key) : ""}`;
      const isMissing = !kept.has(key);
      // A container that the output has, but with other contents, is judged by its own fields.
      if (containerKindOf(value) === null || containerKindOf(kept.get(key)) === null) {
        const suspect = suspects.get(pattern + isMissing) ?? { path, isMissing, keys: new Map() };
        suspect.keys.set(from, (suspect.keys.get(from) ?? new Set()).add(key));
        suspects.set(pattern + isMissing, suspect);
      }
      visit(value, kept.get(key), { path, pattern });
    }
  };
  visit(input, output, { path: ["input"], pattern: "" });
  return [...suspects.values()];
}

function copyWithoutKeys(value: unknown, keys: SuspectField["keys"]): unknown {
  const kind = containerKindOf(value);
  if (kind === null) return value;
  const copy = createContainer(kind);
  let count = 0;
  for (const [key, item] of entriesOf(value as Container, kind)) {
    if (keys.get(value)?.has(key)) continue;
    putEntry(copy, kind, [kind === "array" ? count++ : key, copyWithoutKeys(item, keys)]);
  }
  return copy;
}

/** Returns the path of a dropped field, or null. `validate` may use another seed than `output`. */
export function findDroppedField(
  input: unknown,
  output: unknown,
  validate: Validate,
): ValuePath | null {
  const suspects = findPossiblyDroppedFields(input, output);
  if (suspects.length === 0) return null;
  // A default from a source such as node:crypto makes every output different.
  const whole = validate(copyWithoutKeys(input, new Map()));
  const isRepeatable = "value" in whole &&
    isDeepEqual(validate(copyWithoutKeys(input, new Map())), whole);
  return suspects.find(({ keys, isMissing }, trial) => {
    if (trial >= TRIALS_MAX) return isMissing;
    const result = validate(copyWithoutKeys(input, keys));
    return "value" in result && (isRepeatable ? isDeepEqual(result, whole) : isMissing);
  })?.path ?? null;
}
