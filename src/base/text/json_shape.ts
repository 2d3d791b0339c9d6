/**
 * Measures JSON without parsing it. Parsing a body that consists only of brackets takes seconds,
 * which is long enough to cause an election, and a hundred times its size in memory.
 *
 * @module
 */

export interface JsonShape {
  readonly depth: number;
  /** The approximate number of values. */
  readonly itemCount: number;
  /** The number of lists and objects. */
  readonly containerCount: number;
}

const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] =
  new TextEncoder().encode('"\\,[]{}');

export function shapeOfJson(json: Uint8Array): JsonShape {
  let [level, depth, containerCount, commaCount] = [0, 0, 0, 0];
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === QUOTE) {
      while (++at < json.length && json[at] !== QUOTE) if (json[at] === BACKSLASH) at += 1;
    } else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
      depth = Math.max(depth, ++level);
      containerCount += 1;
    } else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) level -= 1;
    else if (byte === COMMA) commaCount += 1;
  }
  return { depth, itemCount: containerCount + commaCount, containerCount };
}
