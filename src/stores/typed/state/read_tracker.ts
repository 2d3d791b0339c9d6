/**
 * Records the parts of the state that each live query has read, and finds the queries that a change
 * affects. A commit modifies containers in place, so a container is identified by its reference.
 *
 * @module
 */
import { LIVE_QUERY_READS_MAX, LIVE_READS_MAX } from "../../../base/limits.ts";
import type { ContainerAspect, Draft, Entry, PartListener } from "./draft.ts";
import type { Container } from "./values.ts";

/** The queries that have read one part. Most parts have only one, which needs no Set. */
type DependentQueries<Query> = Query | Set<Query>;

type ReadersByKey<Query> = Map<unknown, DependentQueries<Query>>;

/** The approximate memory for tracking one read. */
const READ_BYTES = 256;

/** Returns the number of reads that a tracker may hold in the given memory. */
export function readsWithin(bytes: number = Infinity): number {
  return Math.min(LIVE_READS_MAX, Math.floor(bytes / READ_BYTES));
}

export class ReadTracker<Query extends object> {
  readonly #queriesByContainer: Record<ContainerAspect, Map<Container, ReadersByKey<Query>>> = {
    value: new Map(),
    shape: new Map(),
  };
  readonly #readsByQuery = new Map<Query, Parameters<PartListener>[]>();
  /** The queries whose reads exceeded the limit. Every change affects them. */
  readonly #untrackedQueries = new Set<Query>();
  #capacity: number;

  constructor(capacity: number = LIVE_READS_MAX) {
    this.#capacity = capacity;
  }

  /** Forgets the earlier reads of a query, and returns the listener for its next run. */
  track(query: Query): PartListener {
    this.forget(query);
    const reads: Parameters<PartListener>[] = [];
    this.#readsByQuery.set(query, reads);
    return (container, aspect, key) => {
      let byKey = this.#queriesByContainer[aspect].get(container);
      if (byKey === undefined) this.#queriesByContainer[aspect].set(container, byKey = new Map());
      const readers = byKey.get(key);
      if (readers instanceof Set ? readers.has(query) : readers === query) return true;
      if (readers instanceof Set) readers.add(query);
      else byKey.set(key, readers === undefined ? query : new Set([readers, query]));
      reads.push([container, aspect, key]);
      this.#capacity -= 1;
      if (this.#capacity >= 0 && reads.length <= LIVE_QUERY_READS_MAX) return true;
      this.forget(query);
      this.#untrackedQueries.add(query);
      return false;
    };
  }

  forget(query: Query): void {
    for (const [container, aspect, key] of this.#readsByQuery.get(query) ?? []) {
      const byKey = this.#queriesByContainer[aspect].get(container)!;
      const readers = byKey.get(key);
      if (readers instanceof Set && readers.size > 1) readers.delete(query);
      else if (byKey.size > 1) byKey.delete(key);
      else this.#queriesByContainer[aspect].delete(container);
      this.#capacity += 1;
    }
    this.#readsByQuery.delete(query);
    this.#untrackedQueries.delete(query);
  }

  /** Call this before the draft commits. It may visit a query several times. */
  forEachAffected(draft: Draft, written: readonly Entry[], visit: (query: Query) => void): void {
    this.#untrackedQueries.forEach(visit);
    const { value, shape } = this.#queriesByContainer;
    const byAspect = { value: value.get(draft.stored), shape: shape.get(draft.stored) };
    if (byAspect.value === undefined && byAspect.shape === undefined) return;
    draft.reportChanges(written, (aspect, key) => {
      const readers = byAspect[aspect]?.get(key);
      if (readers instanceof Set) readers.forEach(visit);
      else if (readers !== undefined) visit(readers);
    });
  }
}
