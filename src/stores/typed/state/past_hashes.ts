/**
 * The write hashes after past entries, for a comparison with the records of a peer.
 *
 * A peer's record is from its last second, or from the start or the end of a term that it led. So
 * the recent hashes are kept, and also those around the last changes of the term.
 *
 * @module
 */
import type { Index, Term } from "../../../base/types.ts";

const CHUNK_LENGTH = 16_384;
const CHUNKS_MAX = 16;

interface Chunk {
  readonly indexes: Index[];
  readonly hashes: number[];
  /** The first index that the chunk does not cover. */
  endIndex: Index;
  hasNewTerm: boolean;
}

export class PastHashes {
  readonly #chunks: Chunk[] = [];
  #term: Term = 0;

  /** Call this after each entry that may have changed the hash. */
  add(index: Index, term: Term, hash: number): void {
    const last = this.#chunks.at(-1);
    const chunk = last && last.indexes.length < CHUNK_LENGTH ? last : this.#startChunk(index);
    chunk.indexes.push(index);
    chunk.hashes.push(hash);
    chunk.hasNewTerm ||= term !== this.#term;
    this.#term = term;
  }

  at(index: Index): number | undefined {
    const chunk = this.#chunks.find(({ endIndex }) => index < endIndex);
    if (chunk === undefined || index < chunk.indexes[0]!) return undefined;
    return chunk.hashes[chunk.indexes.findLastIndex((at) => at <= index)];
  }

  #startChunk(index: Index): Chunk {
    const chunks = this.#chunks;
    if (chunks.length > 0) chunks.at(-1)!.endIndex = index;
    if (chunks.at(-2)?.hasNewTerm === false && !chunks.at(-1)!.hasNewTerm) chunks.splice(-2, 1);
    if (chunks.length >= CHUNKS_MAX) chunks.shift();
    chunks.push({ indexes: [], hashes: [], endIndex: Infinity, hasNewTerm: false });
    return chunks.at(-1)!;
  }
}
