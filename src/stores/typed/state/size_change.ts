/**
 * Estimates whether a commit adds data to the state or removes some. If in doubt, the estimate is
 * too high. It is not replicated, so only admission may use it.
 *
 * @module
 */
import type { Draft, Entry } from "./draft.ts";
import { type Container, type ContainerKind, entriesOf, kindOf } from "./values.ts";

/** The size of a value apart from its text, and of a timer or an effect. */
export const VALUE_BYTES = 16;
/** Bounds the time of an estimate, also for values that contain themselves. */
const VALUES_MAX = 10_000;

/** Call this before the draft commits. Elements that are cut from an array do not count. */
export function sizeChangeOf(draft: Draft, written: readonly Entry[]): number {
  const added = sizeOf(written);
  const removed = sizeOf(storedEntries(draft.stored, draft.overwritten.keys));
  return added.isComplete ? added.bytes - removed.bytes : added.bytes;
}

function* storedEntries(stored: Container, keys: Iterable<unknown>): Generator<Entry, void> {
  const kind = kindOf(stored);
  for (const key of keys) {
    if (kind === "set") yield [key, null];
    else if (kind === "map") yield [key, (stored as Map<unknown, unknown>).get(key)];
    else if (Object.hasOwn(stored, key as string)) yield [key, Reflect.get(stored, key as string)];
  }
}

function sizeOf(entries: Iterable<Entry>): { bytes: number; isComplete: boolean } {
  const remaining = [entries];
  let bytes = 0;
  let count = 0;
  while (remaining.length > 0) {
    for (const [key, value] of remaining.pop()!) {
      if (++count > VALUES_MAX) return { bytes, isComplete: false };
      bytes += VALUE_BYTES + textLength(key) + textLength(value);
      const kind = kindOf(value);
      if (kind === "primitive" || kind === "date") continue;
      remaining.push(entriesOf(value as Container, kind as ContainerKind));
    }
  }
  return { bytes, isComplete: true };
}

function textLength(value: unknown): number {
  return typeof value === "string" ? value.length : 0;
}
