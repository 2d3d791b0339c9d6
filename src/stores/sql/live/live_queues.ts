/**
 * The orders in which new and costly live SQL queries run.
 *
 * @module
 */
import { WorkQueue } from "../../../base/collections/work_queue.ts";
import type { SqlQuery } from "./live_query.ts";

/**
 * Takes one query of each shape in turn. The cost of a new query is unknown, but queries of one
 * shape usually have a similar one. A cheap query therefore waits for only one of many slow searches.
 */
export class ShapeQueue {
  size = 0;
  readonly #queuesByShape = new Map<string, WorkQueue<SqlQuery>>();

  add(query: SqlQuery): void {
    const queue = this.#queuesByShape.get(query.shape) ?? new WorkQueue<SqlQuery>();
    if (!queue.has(query)) this.size += 1;
    this.#queuesByShape.set(query.shape, queue.add(query));
  }

  delete(query: SqlQuery): void {
    const queue = this.#queuesByShape.get(query.shape);
    if (queue?.delete(query)) this.size -= 1;
    if (queue?.size === 0) this.#queuesByShape.delete(query.shape);
  }

  /** The queue must not be empty. */
  take(): SqlQuery {
    const [shape, queue] = this.#queuesByShape.entries().next().value!;
    const query = queue.take();
    this.size -= 1;
    // A map keeps the order of insertion, so this moves the shape to the end.
    this.#queuesByShape.delete(shape);
    if (queue.size > 0) this.#queuesByShape.set(shape, queue);
    return query;
  }
}

/**
 * Orders the costly queries. A _pass_ runs each outdated one once, the cheapest first, so the
 * costliest cannot starve. Every second turn can go to a query that should not wait for the pass.
 */
export class CostlyQueue {
  readonly #all = new Set<SqlQuery>();
  /** The queries that have not run in the current pass. */
  #pass = new Set<SqlQuery>();
  readonly #preferred = new Set<SqlQuery>();
  #isTurnOfPass = false;

  add(query: SqlQuery): void {
    // One slow run may have been an accident, so the query does not wait long for the next.
    if (!this.#all.has(query)) this.prefer(query);
    this.#all.add(query);
  }

  /** Lets a query that is in this queue run ahead of the pass. */
  prefer(query: SqlQuery): void {
    this.#preferred.add(query);
  }

  delete(query: SqlQuery): void {
    for (const queries of [this.#all, this.#pass, this.#preferred]) queries.delete(query);
  }

  /** Returns at most one query, or null if none is outdated. */
  takeWave(version: number, nowMs: number): SqlQuery[] | null {
    const outdated = [...this.#all].filter(({ position }) => position < version);
    if (outdated.length === 0) return null;
    const ready = outdated.filter((query) => query.canRun(version, nowMs));
    if (ready.length === 0) return [];
    const outOfTurn = this.#isTurnOfPass ? undefined : this.#chooseOutOfTurn(ready);
    this.#isTurnOfPass = outOfTurn !== undefined;
    const query = outOfTurn ?? this.#continuePass(ready);
    this.#pass.delete(query);
    this.#preferred.delete(query);
    return [query];
  }

  #chooseOutOfTurn(ready: readonly SqlQuery[]): SqlQuery | undefined {
    return cheapestOf(ready.filter(({ isAwaited }) => isAwaited)) ??
      cheapestOf(ready.filter((query) => this.#preferred.has(query)));
  }

  #continuePass(ready: readonly SqlQuery[]): SqlQuery {
    const next = cheapestOf(ready.filter((query) => this.#pass.has(query)));
    if (next !== undefined) return next;
    this.#pass = new Set(ready);
    return cheapestOf(ready)!;
  }
}

function cheapestOf(queries: readonly SqlQuery[]): SqlQuery | undefined {
  let cheapest = queries[0];
  for (const query of queries) if (query.costMs! < cheapest!.costMs!) cheapest = query;
  return cheapest;
}
