/** Conversions between the chunk iterators that snapshots are written to and read from. */

/** Chunks as a snapshot's reader gives them: one by one, each after a wait. */
export async function* asyncChunks(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  for (const chunk of chunks) yield chunk;
}

/** Reads all remaining chunks of a snapshot. */
export function drawAll(chunks: Iterator<Uint8Array, void>): Uint8Array[] {
  return [...{ [Symbol.iterator]: () => chunks }];
}
