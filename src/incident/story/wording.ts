/**
 * The words for times and nodes, the same in a story and on its page.
 *
 * @module
 */
import type { NodeId } from "../../types.ts";

/** A duration, as exact as people want it: "0.2 ms", "340 ms", "1.2 s", "5 min", "3.5 h". */
export function lasting(ms: number): string {
  if (ms < 9.95) return `${ms.toFixed(1)} ms`;
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${(ms / 3_600_000).toFixed(1)} h` : `${Math.round(ms / 864e5)} days`;
}

/** A time of day in UTC, to the millisecond: "03:14:15.926". */
export function timeOfDay(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(11, 23);
}

/** A day and a time in UTC, to the second: "2026-01-31 03:14:15". */
export function dayAndTime(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 19).replace("T", " ");
}

/** "node 1", or "nodes 1, 2 and 3". */
export function named(nodes: Iterable<NodeId>): string {
  const ids = [...nodes].sort((a, b) => a - b);
  return ids.length === 1
    ? `node ${ids}`
    : `nodes ${ids.slice(0, -1).join(", ")} and ${ids.at(-1)}`;
}

/** As a sentence begins. */
export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
