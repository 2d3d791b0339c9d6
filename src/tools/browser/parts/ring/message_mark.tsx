/**
 * The SVG shape for each kind of Raft message, and the legend that explains the shapes.
 *
 * @module
 */
import type { JSX } from "preact";
import type { DrawnMessageKind } from "../picture.ts";

const shapes: Readonly<Record<DrawnMessageKind, JSX.Element>> = {
  heartbeat: <circle r="5" />,
  entries: <rect x="-7" y="-7" width="14" height="14" rx="3" />,
  vote: <path d="M0-9 9 0 0 9-9 0Z" />,
  answer: <circle r="4.5" />,
  snapshot: <path d="M-8-9H8V9H-8ZM-8-3H8M-8 3H8" />,
  other: <path d="M0-7 7 6-7 6Z" />,
};

export function MessageMark({ kind }: { readonly kind: DrawnMessageKind }): JSX.Element {
  // The animation sets attributes directly on the DOM, so rendering must not overwrite them.
  return <g class={`message ${kind}`}>{shapes[kind]}</g>;
}

const legend: readonly (readonly [DrawnMessageKind, string])[] = [
  ["heartbeat", "heartbeat"],
  ["entries", "entries"],
  ["vote", "vote request"],
  ["answer", "response"],
];

export function MessageLegend(): JSX.Element {
  return (
    <ul class="legend" aria-label="Messages">
      {legend.map(([kind, text]) => (
        <li key={kind}>
          <svg viewBox="-10 -10 20 20" aria-hidden="true">
            <MessageMark kind={kind} />
          </svg>
          {text}
        </li>
      ))}
    </ul>
  );
}
