/**
 * Detects JSON that would block the node's event loop for long enough to cause an election. Parsing
 * a body that consists only of brackets takes seconds.
 *
 * @module
 */

/** A valid request within the size limit stays below both limits. */
const DEPTH_MAX = 256;
const ITEMS_MAX = 2_000_000;
/** A body of this size is parsed quickly, whatever its shape. */
const UNCHECKED_BYTES_MAX = 4_096;

const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] =
  new TextEncoder().encode('"\\,[]{}');

/** True if the JSON is nested too deeply or has too many items. It does not parse the JSON. */
export function isTooComplex(json: Uint8Array): boolean {
  if (json.length <= UNCHECKED_BYTES_MAX) return false;
  let [depth, items] = [0, 0];
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === QUOTE) {
      while (++at < json.length && json[at] !== QUOTE) if (json[at] === BACKSLASH) at += 1;
    } else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
      if (++depth > DEPTH_MAX) return true;
      items += 1;
    } else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) depth -= 1;
    else if (byte === COMMA) items += 1;
  }
  return items > ITEMS_MAX;
}
