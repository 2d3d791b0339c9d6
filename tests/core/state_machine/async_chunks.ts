/** Conversions between the chunk iterators that snapshots are written to and read from. */

/** Yields the chunks asynchronously, as a snapshot reader does. */
export async function* asyncChunks(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  for (const chunk of chunks) yield chunk;
}

/** Reads all remaining chunks of a snapshot. */
export function allChunks(chunks: Iterator<Uint8Array, void>): Uint8Array[] {
  return [...{ [Symbol.iterator]: () => chunks }];
}
