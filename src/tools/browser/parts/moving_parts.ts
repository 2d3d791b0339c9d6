/**
 * The parts of a drawing that move with each frame. They are moved without being rendered anew, so
 * that a frame costs next to nothing.
 *
 * @module
 */
import type { DrawnMessage, Picture } from "./picture.ts";
import type { RingLayout } from "./ring_layout.ts";

/** Opposite messages keep to their side of the line, as on a road. */
const LANE_PX = 7;
/** Where a message that gets lost fades, as a share of its way. */
const [FADES_FROM, FADES_TO] = [0.3, 0.65];
/** Where a message stands when nothing may move: nearer to its sender. */
const STILL_SHARE = 0.3;
/** A timer runs down in so many steps, for each is painted. */
const TIMER_STEPS = 60;

type Elements = HTMLCollection;

/** Draws how much of each election timer is left; all of it where time is null. */
export function placeTimers(timers: Elements, picture: Picture, nowMs: number | null): void {
  picture.nodes.forEach(({ timer }, i) => {
    if (timer === null) return;
    const leftMs = nowMs === null ? timer.durationMs : timer.leftMs - (nowMs - picture.nowMs);
    const share = Math.max(0, Math.min(1, leftMs / timer.durationMs));
    const dashes = `${(Math.ceil(share * TIMER_STEPS) / TIMER_STEPS).toFixed(3)} 2`;
    const arc = timers[i]!.firstElementChild!;
    if (arc.getAttribute("stroke-dasharray") !== dashes) {
      arc.setAttribute("stroke-dasharray", dashes);
    }
  });
}

/** Where messages are to be drawn, and when; at a time of null they stand still. */
interface Flight {
  readonly messages: readonly DrawnMessage[];
  readonly layout: RingLayout;
  readonly scale: number;
  readonly nowMs: number | null;
}

/** Puts each message where it is now. */
export function placeMessages(marks: Elements, { messages, layout, scale, nowMs }: Flight): void {
  const size = scale * Math.max(0.7, Math.min(1, layout.radius / 50));
  messages.forEach((message, i) => {
    const { style } = marks[i] as SVGElement;
    const share = nowMs === null ? STILL_SHARE : shareOf(message, nowMs);
    const from = layout.places.get(message.from);
    const to = layout.places.get(message.to);
    const isThere = share >= 0 && share <= 1 && from !== undefined && to !== undefined;
    const faded = message.isLost ? (share - FADES_FROM) / (FADES_TO - FADES_FROM) : 0;
    const opacity = isThere ? Math.max(0, Math.min(1, 1 - faded)) : 0;
    style.opacity = opacity.toFixed(2);
    if (opacity === 0) return;
    const length = Math.hypot(to!.x - from!.x, to!.y - from!.y);
    const [alongX, alongY] = [(to!.x - from!.x) / length, (to!.y - from!.y) / length];
    // From the edge of one node to the edge of the other.
    const edge = layout.radius + 4;
    const way = edge + share * (length - 2 * edge);
    const x = scale * (from!.x + alongX * way - alongY * LANE_PX);
    const y = scale * (from!.y + alongY * way + alongX * LANE_PX);
    style.transform = `translate(${x.toFixed(1)}px, ${y.toFixed(1)}px) scale(${size.toFixed(2)})`;
  });
}

/** How much of its way a message has behind it: 0 to 1 while it is on its way. */
function shareOf({ sentMs, arrivesMs }: DrawnMessage, nowMs: number): number {
  return (nowMs - sentMs) / Math.max(0.001, arrivesMs - sentMs);
}
