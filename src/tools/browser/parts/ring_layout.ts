/**
 * The positions of the nodes on a ring. Nodes that reach each other stand together: the sides of a
 * split are moved apart, and each node goes no further than it must, so that eyes can follow it.
 *
 * @module
 */
import { type DrawnNode, sidesOf } from "./picture.ts";

/** A point of the drawing, from its upper left corner. */
export interface Place {
  readonly x: number;
  readonly y: number;
}

/** Nodes that reach each other, where not all do. */
export interface Side {
  readonly nodes: readonly number[];
  /** How many of its nodes have a vote that counts, and how many have one in the whole cluster. */
  readonly votes: number;
  readonly allVotes: number;
}

export interface RingLayout {
  readonly width: number;
  readonly height: number;
  /** That of a node. */
  readonly radius: number;
  /** The middle of each node, by its id. */
  readonly places: ReadonlyMap<number, Place>;
  /** The sides of a split; none where the cluster is whole. */
  readonly sides: readonly Side[];
}

/**
 * How far the sides of a split may be moved apart: by so many nodes along the ring, and so many
 * radii out of it.
 */
const spreads: readonly (readonly [along: number, out: number])[] = [
  [0.1, 0.1],
  [0.3, 0.2],
  [0.5, 0.3],
  [0.8, 0.35],
  [1.1, 0.4],
];
/** Between the borders of two sides is at least this. */
const WATER_PX = 26;
/** A split ring may turn so far, in degrees, where there is more room then. */
const turns: readonly number[] = [0, 20, -20, 40, -40];
/** What has so much more room is worth a turn. */
const WORTH = 1.05;
const RADIUS_MAX_PX = 58;
/** A ring of one or two nodes needs no more. */
const FEW_HEIGHT_PX = 200;
/** Between the middles of two neighbours are at most so many radii. */
const DISTANCE_MAX = 5.5;
/** What is around a node: its timer, and the border of its side. */
const MARGIN_PX = 20;
/** What the votes of a side need beneath it. */
const VOTES_PX = 10;
/** The part of the way to the next node that a node takes: the rest is for messages. */
const [SHARE, SHARE_MAX] = [0.3, 0.4];
/** Nodes smaller than this take a larger part, so that they can be read. */
const RADIUS_WANTED_PX = 36;

/** A witness is drawn so much smaller than a server. */
const WITNESS_SHARE = 0.72;

/** The radius of a node, where that of a server is `radius`. */
export function radiusOf({ duty }: DrawnNode, { radius }: Pick<RingLayout, "radius">): number {
  return duty === undefined ? radius : WITNESS_SHARE * radius;
}

type Points = ReadonlyMap<number, Place>;

/** Lays out a ring that is `width` pixels wide. Its height follows from the number of nodes. */
export function layOutRing(nodes: readonly DrawnNode[], width: number): RingLayout {
  const height = nodes.length < 3 ? Math.min(width / 2, FEW_HEIGHT_PX) : Math.round(0.9 * width);
  const sides = sidesOf({ nodes });
  if (sides.length < 2) {
    const { radius, places } = fit(placeAround(nodes), width, height);
    return { width, height, radius, places, sides: [] };
  }
  const votesOf = (ids: readonly number[]) =>
    nodes.filter(({ id, isVoter }) => isVoter && ids.includes(id)).length;
  const allVotes = votesOf(nodes.map(({ id }) => id));
  // A silent node belongs to no side: it stands alone.
  const silent = nodes.filter(({ role }) => role === "silent").map(({ id }) => [id]);
  const groups = [...sides, ...silent].sort(([a], [b]) => a! - b!);
  const fitted = spreads.flatMap((spread) => placeGroups(nodes, groups, spread))
    .map((points) => fit(points, width, height - VOTES_PX));
  const apart = fitted.filter((one) => waterOf(one, groups) >= WATER_PX);
  const { radius, places } = (apart.length > 0 ? apart : fitted.slice(-1))
    .reduce((best, next) => next.nearest > WORTH * best.nearest ? next : best);
  return {
    width,
    height,
    radius,
    places,
    sides: sides.map((side) => ({ nodes: side, votes: votesOf(side), allVotes })),
  };
}

/** All nodes on a circle around 0 with radius 1, by id. */
function placeAround(nodes: readonly DrawnNode[]): Points {
  return new Map(nodes.map(({ id }, i) => [id, pointAt(angleOf(i, nodes.length))]));
}

/** The first node stands on top; of an even number, two do. */
function angleOf(i: number, count: number): number {
  const first = count % 2 === 0 ? -Math.PI / 2 - Math.PI / count : -Math.PI / 2;
  return first + 2 * Math.PI * i / count;
}

function pointAt(angle: number, radius = 1): Place {
  return { x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
}

/** Each group on its part of the circle, moved out of it a little; once for each of `turns`. */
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
  const least = leastTurn(nodes, angles);
  return turns.map((degrees) => {
    const turn = least + degrees * Math.PI / 180;
    return new Map(groups.flatMap((group) => {
      const all = group.map((id) => angles.get(id)! + turn);
      const away = pointAt((all[0]! + all.at(-1)!) / 2, out);
      return group.map((id, i) => {
        const { x, y } = pointAt(all[i]!);
        return [id, { x: x + away.x, y: y + away.y }] as const;
      });
    }));
  });
}

/** The turn of the whole ring after which its nodes are nearest to where they stood unsplit. */
function leastTurn(nodes: readonly DrawnNode[], angles: ReadonlyMap<number, number>): number {
  let [x, y] = [0, 0];
  nodes.forEach(({ id }, i) => {
    const point = pointAt(angleOf(i, nodes.length) - angles.get(id)!);
    x += point.x;
    y += point.y;
  });
  return Math.atan2(y, x);
}

/** The least way between the borders of two groups, each drawn around its nodes. */
function waterOf({ radius, places }: Fitted, groups: readonly number[][]): number {
  const at = (id: number) => places.get(id)!;
  const ways = groups.flatMap((group) =>
    groups.filter((other) => other !== group).flatMap((other) =>
      group.flatMap((id) =>
        other.flatMap((from) => other.map((to) => wayTo(at(id), at(from), at(to))))
      )
    )
  );
  return Math.min(...ways) - 2 * (radius + MARGIN_PX);
}

/** The way from a point to the nearest one between two others. */
function wayTo(point: Place, from: Place, to: Place): number {
  const [x, y] = [to.x - from.x, to.y - from.y];
  const along = ((point.x - from.x) * x + (point.y - from.y) * y) / (x * x + y * y || 1);
  const share = Math.max(0, Math.min(1, along));
  return Math.hypot(point.x - from.x - share * x, point.y - from.y - share * y);
}

/** Places for nodes of one size, and the least way between two of them. */
interface Fitted extends Pick<RingLayout, "radius" | "places"> {
  readonly nearest: number;
}

/** Makes the points as large as there is room for them, and the nodes as large as they leave. */
function fit(
  points: Points,
  width: number,
  height: number,
): Fitted {
  const all = [...points.values()];
  const [left, right] = [Math.min(...all.map(({ x }) => x)), Math.max(...all.map(({ x }) => x))];
  const [top, bottom] = [Math.min(...all.map(({ y }) => y)), Math.max(...all.map(({ y }) => y))];
  const nearest = Math.min(
    2,
    ...all.flatMap((a, i) => all.slice(i + 1).map((b) => Math.hypot(a.x - b.x, a.y - b.y))),
  );
  const [roomX, roomY] = [width - 2 * MARGIN_PX, height - 2 * MARGIN_PX];
  const [extentX, extentY] = [right - left, bottom - top];
  const radiusFor = (share: number) =>
    share * nearest *
    Math.min(roomX / (extentX + 2 * share * nearest), roomY / (extentY + 2 * share * nearest));
  const radius = Math.min(
    RADIUS_MAX_PX,
    Math.max(radiusFor(SHARE), Math.min(RADIUS_WANTED_PX, radiusFor(SHARE_MAX))),
  );
  // A single node has no extent, and two have none from top to bottom.
  const scaleFor = (room: number, extent: number) =>
    extent < 0.001 ? Infinity : (room - 2 * radius) / extent;
  const scale = Math.min(
    scaleFor(roomX, extentX),
    scaleFor(roomY, extentY),
    DISTANCE_MAX * radius / nearest,
  );
  const place = ({ x, y }: Place): Place => ({
    x: Math.round(width / 2 + (x - (left + right) / 2) * scale),
    y: Math.round(height / 2 + (y - (top + bottom) / 2) * scale),
  });
  const places = new Map([...points].map(([id, point]) => [id, place(point)]));
  return { radius, places, nearest: nearest * scale };
}
