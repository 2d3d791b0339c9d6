/**
 * Checks that only the holder of a lock can write under that lock's fencing token.
 *
 * @module
 */
import { prefixRange } from "../../../client/key_value/key_range.ts";
import { describeChange } from "./watch_rule.ts";
import type { ReferenceStore } from "./reference_store.ts";
import { PropertyViolation } from "./raft_properties.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Throws if a write used a fencing token that did not belong to the lock holder at that time, or if
 * two clients wrote with the same token.
 *
 * @param guarded The key that the lock protects. Its values have the form `TOKEN WRITER`.
 */
export function checkFencing(store: ReferenceStore, lock: string, guarded: string): void {
  const queue = prefixRange(encoder.encode(`${lock}/`));
  const writers = new Map<number, string>();
  for (const change of store.changesOf(encoder.encode(guarded))) {
    const [token = "", writer = ""] = decoder.decode(change.value).split(" ");
    // The holder is the client whose key in the lock's queue was created first.
    const tokens = store.rangeAt(queue, change.revision).map((entry) => entry.createRevision);
    const isHolder = Math.min(...tokens) === Number(token);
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
