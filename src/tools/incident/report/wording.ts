/**
 * Formats times and lists of nodes for the text and the web page of an incident report.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import type { Outage } from "./report.ts";

/** Formats a duration: "0.2 ms", "340 ms", "1.2 s", "5 min", "3.5 h". */
export function durationText(ms: number): string {
  if (ms < 9.95) return `${ms.toFixed(1)} ms`;
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${(ms / 3_600_000).toFixed(1)} h` : `${Math.round(ms / 864e5)} days`;
}

const QUALIFIERS: Readonly<Record<Outage["certainty"], string>> = {
  "exact": "",
  "at_least": "at least ",
  "at_most": "up to ",
  "estimated": "about ",
  "unconfirmed": "",
};

/** Formats the duration of an outage with its certainty, such as "at least 2.1 s". */
export function outageDurationText(outage: Pick<Outage, "certainty" | "durationMs">): string {
  return QUALIFIERS[outage.certainty] + durationText(outage.durationMs);
}

/** Formats as "03:14:15.926", in UTC. */
export function timeOfDay(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(11, 23);
}

/** Formats as "2026-01-31 03:14:15", in UTC. */
export function dayAndTime(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 19).replace("T", " ");
}

/** Formats node ids as "node 1" or "nodes 1, 2 and 3". */
export function nodesText(nodes: Iterable<NodeId>): string {
  const ids = [...nodes].sort((a, b) => a - b);
  return `${ids.length === 1 ? "node" : "nodes"} ${joinWithAnd(ids)}`;
}

/** Joins items as "1", "1 and 2" or "1, 2 and 3". */
export function joinWithAnd(items: readonly (string | number)[]): string {
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
