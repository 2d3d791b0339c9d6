/**
 * Checks that only a holder of a lock can write under that lock's fencing token.
 *
 * @module
 */
import { prefixRange } from "../../../client/key_value/key_range.ts";
import { LIMIT_SUFFIX } from "../../../client/recipes/lock.ts";
import type { KvEntry } from "../../../wire/key_value/kv_messages.ts";
import { describeChange } from "./watch_rule.ts";
import type { ReferenceStore } from "./reference_store.ts";
import { PropertyViolation } from "./raft_properties.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * True if the entry with this token is in the queue, and neither its limit nor that of an earlier
 * entry is exceeded. This repeats the rule of the client on purpose, to detect a fault in it.
 */
function holdsLock(keys: readonly KvEntry[], token: number): boolean {
  const limits = new Map<number, number>();
  // A limit key follows its entry, and has the same create revision.
  for (const { key, value, createRevision } of keys) {
    if (createRevision > token) continue;
    const isLimit = decoder.decode(key).endsWith(LIMIT_SUFFIX);
    limits.set(createRevision, isLimit ? Number(decoder.decode(value)) : 1);
  }
  return limits.has(token) && limits.size <= Math.min(...limits.values());
}

/**
 * Throws if a write used a fencing token that did not belong to a lock holder at that time, or if
 * two clients wrote with the same token.
 *
 * @param guarded The key that the lock protects. Its values have the form `TOKEN WRITER`.
 */
export function checkFencing(store: ReferenceStore, lock: string, guarded: string): void {
  const queue = prefixRange(encoder.encode(`${lock}/`));
  const writers = new Map<number, string>();
  for (const change of store.changesOf(encoder.encode(guarded))) {
    const [token = "", writer = ""] = decoder.decode(change.value).split(" ");
    const isHolder = holdsLock(store.rangeAt(queue, change.revision), Number(token));
    const known = writers.get(Number(token)) ?? writer;
    writers.set(Number(token), writer);
    if (isHolder && known === writer) continue;
    const why = known === writer ? "but did not hold the lock" : `and so did ${known}`;
    throw new PropertyViolation(
      "Fencing",
      `${writer} wrote with fencing token ${token} of ${lock}, ${why}: "${describeChange(change)}"`,
    );
  }
}
