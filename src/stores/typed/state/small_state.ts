/**
 * Encodes the state of a typed state machine as JSON for the cluster's web page. Encoding a large
 * state would block the leader's event loop, so the size is estimated first. The estimate stops as
 * soon as it exceeds the limit.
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

/**
 * Returns the state as JSON, or null if it is large. A _container_ is an object, an array, a Map or
 * a Set.
 */
export function smallStateJson(root: Container): string | null {
  if (isTooLarge(root)) return null;
  const document = buildSnapshotDocument(root);
  // An object with several references is stored once in `shared`, and `state` only refers to it.
  // `state` alone would then be incomplete, so the page receives the whole document.
  const hasSharedValues = document.shared.length > 0;
  return JSON.stringify(hasSharedValues ? document : document.state);
}

function isTooLarge(root: Container): boolean {
  // The loop also visits the containers that it adds, and each of them only once.
  const containers = new Set([root]);
  let length = 0;
  for (const container of containers) {
    const kind = kindOf(container) as Parameters<typeof entriesOf>[1];
    // Listing the keys of a large object would block the leader for up to a second. Such an object
    // has a stored list of keys (its key log), whose length is cheap to read.
    const knownKeyCount = keyLogOf(container)?.keys.length ?? 0;
    if (knownKeyCount * ENTRY_LENGTH > LENGTH_MAX) return true;
    for (const [key, value] of entriesOf(container, kind)) {
      length += ENTRY_LENGTH + (typeof key === "string" ? key.length : 0);
      if (isContainer(value)) containers.add(value);
      else length += String(value).length;
      if (length > LENGTH_MAX) return true;
    }
  }
  return false;
}
