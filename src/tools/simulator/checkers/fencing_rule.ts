/**
 * The fencing rule for writes under locks.
 *
 * @module
 */
import { prefixRange } from "../../../core/state_machine/key_value/key_range.ts";
import { describeChange } from "./watch_rule.ts";
import type { KeyValueChronicle } from "./key_value_chronicle.ts";
import { PropertyViolation } from "./raft_properties.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Throws where somebody wrote under a fencing token that was not the holder's, or another's.
 *
 * @param guarded The key that is written under the lock: it says `TOKEN WRITER`.
 */
export function checkFencing(chronicle: KeyValueChronicle, lock: string, guarded: string): void {
  const places = prefixRange(encoder.encode(`${lock}/`));
  const writers = new Map<number, string>();
  for (const change of chronicle.changesOf(encoder.encode(guarded))) {
    const [token = "", writer = ""] = decoder.decode(change.value).split(" ");
    // Whoever came first holds it.
    const tokens = chronicle.rangeAt(places, change.revision).map((entry) => entry.createRevision);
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
