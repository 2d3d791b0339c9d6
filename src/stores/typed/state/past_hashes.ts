/**
 * Remembers the write hash after past log entries. The _write hash_ is a running hash of all writes
 * to a typed state machine. Two servers have diverged if their hashes at the same entry differ.
 *
 * With only two voting servers, no majority can decide which is correct, so the server that led
 * when the difference began wins (leader_records.ts). Each server sends its hashes from the first
 * and the last entry of each term that it led. The receiver looks up its own hashes here.
 *
 * Those entries are next to a change of term, or recent if the term still lasts. To save memory,
 * the hashes are stored in chunks, and old chunks from the middle of a term are dropped.
 *
 * @module
 */
import type { Index, Term } from "../../../base/types.ts";

const CHUNK_LENGTH = 16_384;
const CHUNKS_MAX = 16;

/** Consecutive hashes, which are kept or dropped together. */
interface Chunk {
  /** In ascending order. `hashes[n]` is valid from `indexes[n]` until the next index. */
  readonly indexes: Index[];
  readonly hashes: number[];
  /** The first index that the chunk does not cover. It is infinite for the newest chunk. */
  endIndex: Index;
  /** True if the chunk has the first hash of a term. */
  hasNewTerm: boolean;
}

export class PastHashes {
  /** Oldest first, with gaps where chunks were dropped. */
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

  /** Returns undefined if the hash at that entry was dropped, or never added. */
  at(index: Index): number | undefined {
    const chunk = this.#chunks.find(({ endIndex }) => index < endIndex);
    // An index before the chunk's first one lies in a dropped chunk, or before the first hash.
    if (chunk === undefined || index < chunk.indexes[0]!) return undefined;
    return chunk.hashes[chunk.indexes.findLastIndex((at) => at <= index)];
  }

  #startChunk(index: Index): Chunk {
    const chunks = this.#chunks;
    const full = chunks.at(-1);
    if (full !== undefined) full.endIndex = index;
    this.#dropChunkInsideTerm();
    // Frequent elections could keep every chunk, so the total is limited too.
    if (chunks.length >= CHUNKS_MAX) chunks.shift();
    const chunk: Chunk = { indexes: [], hashes: [], endIndex: Infinity, hasNewTerm: false };
    chunks.push(chunk);
    return chunk;
  }

  /**
   * The newest chunk is full, so the previous one is no longer recent. It stays only if a term
   * starts in it, or if it may hold the end of a term because the next term starts in the newest
   * chunk.
   */
  #dropChunkInsideTerm(): void {
    const previous = this.#chunks.at(-2);
    const newest = this.#chunks.at(-1);
    if (previous === undefined || newest === undefined) return;
    const isNearTermChange = previous.hasNewTerm || newest.hasNewTerm;
    if (!isNearTermChange) this.#chunks.splice(-2, 1);
  }
}
