/**
 * Draws a badge on each follower with the id of the candidate that it voted for. The badge
 * disappears when that election ends.
 *
 * @module
 */
import type { JSX } from "preact";
import { type DrawnNode, hasCurrentVote } from "../picture.ts";
import { radiusOf, type RingLayout } from "./ring_layout.ts";

/** Hidden from screen readers, because each node's label already includes its vote. */
export function Ballots(
  { nodes, layout }: { readonly nodes: readonly DrawnNode[]; readonly layout: RingLayout },
): JSX.Element {
  const shown = nodes.filter((voter) =>
    voter.role === "follower" && nodes.some((candidate) => hasCurrentVote(candidate, voter))
  );
  return (
    <g aria-hidden="true">
      {shown.map((node) => {
        const { id, votedFor } = node;
        const { x, y } = layout.centers.get(id)!;
        const radius = radiusOf(node, layout);
        const offset = 1.04 * radius;
        return (
          <g
            key={id}
            class="ballot"
            style={{
              transform: `translate(${x + offset}px, ${y + offset}px) scale(${radius / 50})`,
            }}
          >
            <path d="M0-13 13 0 0 13-13 0Z" />
            <text y="5">{votedFor}</text>
          </g>
        );
      })}
    </g>
  );
}
