/**
 * Encodes the state for the live page if it is small. The leader does this on its event loop, so
 * the size check stops at the limit.
 *
 * @module
 */
import { keyLogOf } from "./key_log.ts";
import { buildSnapshotDocument, isContainer } from "./state_snapshot.ts";
import { type Container, entriesOf, kindOf } from "./values.ts";

/** The approximate length of the JSON. */
const LENGTH_MAX = 64 * 1024;
/** The punctuation around one value. */
const ENTRY_LENGTH = 4;

/** Returns null for a large state. */
export function smallStateJson(root: Container): string | null {
  const containers = new Set([root]);
  let length = 0;
  for (const container of containers) {
    const kind = kindOf(container) as Parameters<typeof entriesOf>[1];
    // Listing the keys of a large object would block the leader for up to a second.
    if ((keyLogOf(container)?.keys.length ?? 0) * ENTRY_LENGTH > LENGTH_MAX) return null;
    for (const [key, value] of entriesOf(container, kind)) {
      length += ENTRY_LENGTH + (typeof key === "string" ? key.length : 0);
      if (isContainer(value)) containers.add(value);
      else length += String(value).length;
      if (length > LENGTH_MAX) return null;
    }
  }
  const document = buildSnapshotDocument(root);
  return JSON.stringify(document.shared.length === 0 ? document.state : document);
}
