/**
 * Draws the network beneath the nodes of the ring: a line between each pair of connected nodes and,
 * during a partition, an outline around each side with its number of voters.
 *
 * @module
 */
import type { JSX } from "preact";
import { type DrawnNode, isConnected } from "../picture.ts";
import { type PartitionSide, type Point, radiusOf, type RingLayout } from "./ring_layout.ts";

export function PartitionSides({ layout }: { readonly layout: RingLayout }): JSX.Element {
  return (
    <g class="sides" aria-hidden="true">
      {layout.sides.map((side) => (
        <PartitionOutline key={side.nodes.join()} side={side} layout={layout} />
      ))}
    </g>
  );
}

/** With more sides than this, the labels with the voter counts would not fit. */
const COUNTED_SIDES_MAX = 3;

function PartitionOutline(
  { side, layout }: { readonly side: PartitionSide; readonly layout: RingLayout },
): JSX.Element {
  const { width, radius, sides } = layout;
  const centers = side.nodes.map((id) => layout.centers.get(id)!);
  const points = centers.map(({ x, y }) => `${x},${y}`);
  // Duplicate a single point, because SVG draws no stroke for a polygon with one point.
  const outline = (points.length === 1 ? [...points, ...points] : points).join(" ");
  const lowest = centers.reduce((a, b) => b.y > a.y ? b : a);
  const isMajority = 2 * side.voterCount > side.totalVoterCount;
  const text = `${side.voterCount} of ${side.totalVoterCount}${isMajority ? ": majority" : ""}`;
  const length = text.length * 7 + 14;
  const x = Math.max(length / 2, Math.min(width - length / 2, lowest.x));
  return (
    <g class={isMajority ? "island majority" : "island"}>
      <polygon class="shore" points={outline} stroke-width={2 * radius + 33} />
      <polygon class="land" points={outline} stroke-width={2 * radius + 30} />
      {sides.length <= COUNTED_SIDES_MAX && (
        <g transform={`translate(${x} ${lowest.y + radius + 16})`}>
          <rect x={-length / 2} y="-10" width={length} height="20" rx="10" />
          <text y="4.5">{text}</text>
        </g>
      )}
    </g>
  );
}

export function Connections(
  { nodes, layout }: { readonly nodes: readonly DrawnNode[]; readonly layout: RingLayout },
): JSX.Element {
  const { centers, sides } = layout;
  const partition = sides.map((side) => side.nodes.join()).join("|");
  const reachable = nodes.filter(({ role }) => role !== "unreachable");
  const pairs = reachable.flatMap((one, i) =>
    reachable.slice(i + 1).filter((other) => isConnected(nodes, one.id, other.id))
      .map((other) => [one, other] as const)
  );
  return (
    <g class="connections">
      {pairs.map(([one, other]) => {
        const [start, end] = [centers.get(one.id)!, centers.get(other.id)!];
        const from = pointTowards(start, end, 1.2 * radiusOf(one, layout));
        const to = pointTowards(end, start, 1.2 * radiusOf(other, layout));
        const isMain = one.role === "leader" || other.role === "leader";
        return (
          <line
            // The key includes the partition, so that lines fade in again when the nodes move.
            key={`${one.id} ${other.id} ${centers.size} ${partition}`}
            class={isMain ? "main" : ""}
            x1={from.x}
            y1={from.y}
            x2={to.x}
            y2={to.y}
          />
        );
      })}
    </g>
  );
}

/** Returns the point at distance `by` from `from`, in the direction of `to`. */
function pointTowards(from: Point, to: Point, by: number): Point {
  const share = by / Math.hypot(to.x - from.x, to.y - from.y);
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}
