/**
 * Computes the positions of the nodes on the ring. During a network partition, the sides are moved
 * apart. Each node moves as little as possible, so that the viewer can follow it.
 *
 * @module
 */
import { type DrawnNode, partitionSides } from "../picture.ts";

/** A point in the drawing, relative to its top left corner. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface PartitionSide {
  readonly nodes: readonly number[];
  /** The number of voters on this side. */
  readonly voterCount: number;
  readonly totalVoterCount: number;
}

export interface RingLayout {
  readonly width: number;
  readonly height: number;
  /** The radius of a node. */
  readonly radius: number;
  /** The centre of each node, by node id. */
  readonly centers: ReadonlyMap<number, Point>;
  /** Empty if there is no partition. */
  readonly sides: readonly PartitionSide[];
}

/**
 * The spacings to try between the sides of a partition. `along` is the gap along the ring, in node
 * slots. `out` is the outward shift, as a fraction of the ring's radius.
 */
const spreads: readonly (readonly [along: number, out: number])[] = [
  [0.1, 0.1],
  [0.3, 0.2],
  [0.5, 0.3],
  [0.8, 0.35],
  [1.1, 0.4],
];
/** The minimum gap between the outlines of two sides. */
const GAP_PX = 26;
/** The rotations to try for a partitioned ring, in degrees. */
const turns: readonly number[] = [0, 20, -20, 40, -40];
/** A later layout replaces the best one only if its nodes are farther apart by this factor. */
const GAIN_MIN = 1.05;
const RADIUS_MAX_PX = 58;
/** The maximum height of a drawing with one or two nodes. */
const FEW_HEIGHT_PX = 200;
/** The maximum distance between the centres of two neighbouring nodes, in node radii. */
const DISTANCE_MAX = 5.5;
/** The space around a node for its election timer and for the outline of its partition side. */
const MARGIN_PX = 20;
/** The space below a partition side for the label with its voter count. */
const VOTES_PX = 10;
/** The normal and the maximum node radius, as fractions of the distance to the nearest node. */
const [SHARE, SHARE_MAX] = [0.3, 0.4];
/** A smaller node grows up to `SHARE_MAX`, so that its text stays readable. */
const RADIUS_WANTED_PX = 36;

/** The radius of a witness relative to the radius of a server. */
const WITNESS_SHARE = 0.72;

export function radiusOf(
  { witnessState }: DrawnNode,
  { radius }: Pick<RingLayout, "radius">,
): number {
  return witnessState === undefined ? radius : WITNESS_SHARE * radius;
}

type Points = ReadonlyMap<number, Point>;

export function layOutRing(nodes: readonly DrawnNode[], width: number): RingLayout {
  const height = nodes.length < 3 ? Math.min(width / 2, FEW_HEIGHT_PX) : Math.round(0.9 * width);
  const sides = partitionSides({ nodes });
  if (sides.length < 2) {
    const { radius, centers } = fitToArea(placeOnCircle(nodes), width, height);
    return { width, height, radius, centers, sides: [] };
  }
  const votesOf = (ids: readonly number[]) =>
    nodes.filter(({ id, isVoter }) => isVoter && ids.includes(id)).length;
  const totalVoterCount = votesOf(nodes.map(({ id }) => id));
  // An unreachable node belongs to no side, so it is placed in a group of its own.
  const unreachable = nodes.filter(({ role }) => role === "unreachable").map(({ id }) => [id]);
  const groups = [...sides, ...unreachable].sort(([a], [b]) => a! - b!);
  const fitted = spreads.flatMap((spread) => placeGroups(nodes, groups, spread))
    .map((points) => fitToArea(points, width, height - VOTES_PX));
  const apart = fitted.filter((one) => smallestGroupGap(one, groups) >= GAP_PX);
  const { radius, centers } = (apart.length > 0 ? apart : fitted.slice(-1))
    .reduce((best, next) => next.nearestDistance > GAIN_MIN * best.nearestDistance ? next : best);
  return {
    width,
    height,
    radius,
    centers,
    sides: sides.map((side) => ({ nodes: side, voterCount: votesOf(side), totalVoterCount })),
  };
}

function placeOnCircle(nodes: readonly DrawnNode[]): Points {
  return new Map(nodes.map(({ id }, i) => [id, pointAt(angleOf(i, nodes.length))]));
}

/**
 * Returns the angle of node `i`. The first node is at the top. With an even count, the first two
 * nodes share the top.
 */
function angleOf(i: number, count: number): number {
  const first = count % 2 === 0 ? -Math.PI / 2 - Math.PI / count : -Math.PI / 2;
  return first + 2 * Math.PI * i / count;
}

function pointAt(angle: number, radius = 1): Point {
  return { x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
}

/** Places each group on its own arc. Returns one layout for each rotation in `turns`. */
function placeGroups(
  nodes: readonly DrawnNode[],
  groups: readonly number[][],
  [along, out]: (typeof spreads)[number],
): Points[] {
  const slots = nodes.length + groups.length * along;
  const angles = new Map<number, number>();
  let slot = 0;
  for (const group of groups) {
    for (const id of group) angles.set(id, 2 * Math.PI * slot++ / slots);
    slot += along;
  }
  const least = bestRotation(nodes, angles);
  return turns.map((degrees) => {
    const turn = least + degrees * Math.PI / 180;
    return new Map(groups.flatMap((group) => {
      const all = group.map((id) => angles.get(id)! + turn);
      const shift = pointAt((all[0]! + all.at(-1)!) / 2, out);
      return group.map((id, i) => {
        const { x, y } = pointAt(all[i]!);
        return [id, { x: x + shift.x, y: y + shift.y }] as const;
      });
    }));
  });
}

/** Returns the rotation that keeps the nodes closest to their positions without a partition. */
function bestRotation(nodes: readonly DrawnNode[], angles: ReadonlyMap<number, number>): number {
  let [x, y] = [0, 0];
  nodes.forEach(({ id }, i) => {
    const point = pointAt(angleOf(i, nodes.length) - angles.get(id)!);
    x += point.x;
    y += point.y;
  });
  return Math.atan2(y, x);
}

/** Returns the smallest gap between the outlines of any two groups. */
function smallestGroupGap({ radius, centers }: FittedPoints, groups: readonly number[][]): number {
  const at = (id: number) => centers.get(id)!;
  const distances = groups.flatMap((group) =>
    groups.filter((other) => other !== group).flatMap((other) =>
      group.flatMap((id) =>
        other.flatMap((from) => other.map((to) => distanceToSegment(at(id), at(from), at(to))))
      )
    )
  );
  return Math.min(...distances) - 2 * (radius + MARGIN_PX);
}

/** Returns the distance from a point to the line segment between `from` and `to`. */
function distanceToSegment(point: Point, from: Point, to: Point): number {
  const [x, y] = [to.x - from.x, to.y - from.y];
  const along = ((point.x - from.x) * x + (point.y - from.y) * y) / (x * x + y * y || 1);
  const share = Math.max(0, Math.min(1, along));
  return Math.hypot(point.x - from.x - share * x, point.y - from.y - share * y);
}

/** `nearestDistance` is the smallest distance between the centres of two nodes. */
interface FittedPoints extends Pick<RingLayout, "radius" | "centers"> {
  readonly nearestDistance: number;
}

/** Scales the points to fill the drawing area, and chooses a node radius that fits between them. */
function fitToArea(points: Points, width: number, height: number): FittedPoints {
  const all = [...points.values()];
  const [left, right] = [Math.min(...all.map(({ x }) => x)), Math.max(...all.map(({ x }) => x))];
  const [top, bottom] = [Math.min(...all.map(({ y }) => y)), Math.max(...all.map(({ y }) => y))];
  const nearest = Math.min(
    2,
    ...all.flatMap((a, i) => all.slice(i + 1).map((b) => Math.hypot(a.x - b.x, a.y - b.y))),
  );
  const [spaceX, spaceY] = [width - 2 * MARGIN_PX, height - 2 * MARGIN_PX];
  const [extentX, extentY] = [right - left, bottom - top];
  const radiusFor = (share: number) =>
    share * nearest *
    Math.min(spaceX / (extentX + 2 * share * nearest), spaceY / (extentY + 2 * share * nearest));
  const radius = Math.min(
    RADIUS_MAX_PX,
    Math.max(radiusFor(SHARE), Math.min(RADIUS_WANTED_PX, radiusFor(SHARE_MAX))),
  );
  // One node has no extent, and two nodes have no vertical extent.
  const scaleFor = (space: number, extent: number) =>
    extent < 0.001 ? Infinity : (space - 2 * radius) / extent;
  const scale = Math.min(
    scaleFor(spaceX, extentX),
    scaleFor(spaceY, extentY),
    DISTANCE_MAX * radius / nearest,
  );
  const place = ({ x, y }: Point): Point => ({
    x: Math.round(width / 2 + (x - (left + right) / 2) * scale),
    y: Math.round(height / 2 + (y - (top + bottom) / 2) * scale),
  });
  const centers = new Map([...points].map(([id, point]) => [id, place(point)]));
  return { radius, centers, nearestDistance: nearest * scale };
}
