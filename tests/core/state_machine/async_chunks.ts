/** Chunks as a snapshot's reader gives them: one by one, each after a wait. */
export async function* asyncChunks(
  chunks: readonly Uint8Array[],
): AsyncGenerator<Uint8Array, void> {
  for (const chunk of chunks) yield chunk;
}
