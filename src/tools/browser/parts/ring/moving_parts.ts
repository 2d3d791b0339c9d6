/**
 * Updates the election timers and message positions. These functions modify the DOM directly, which
 * keeps each animation frame cheap.
 *
 * @module
 */
import type { DrawnMessage, Picture } from "../picture.ts";
import type { RingLayout } from "./ring_layout.ts";

/** The sideways offset that separates messages in opposite directions. */
const LANE_PX = 7;
/** The start and end of a lost message's fade-out, as fractions of its path. */
const [FADES_FROM, FADES_TO] = [0.3, 0.65];
/** The position of a message in reduced-motion mode, as a fraction of its path from the sender. */
const STILL_SHARE = 0.3;
/** A timer arc shrinks in this many discrete steps, because each change causes a repaint. */
const TIMER_STEPS = 60;

type Elements = HTMLCollection;

/** Draws the remaining time of each node's timer. If `nowMs` is null, the timers are drawn full. */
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

/** If `nowMs` is null, the messages are drawn at a fixed position. */
interface MessageAnimation {
  readonly messages: readonly DrawnMessage[];
  readonly layout: RingLayout;
  readonly scale: number;
  readonly nowMs: number | null;
}

/** Moves the mark of each message to its current position between the two nodes. */
export function placeMessages(
  marks: Elements,
  { messages, layout, scale, nowMs }: MessageAnimation,
): void {
  const size = scale * Math.max(0.7, Math.min(1, layout.radius / 50));
  messages.forEach((message, i) => {
    const { style } = marks[i] as SVGElement;
    const share = nowMs === null ? STILL_SHARE : travelledFraction(message, nowMs);
    const from = layout.centers.get(message.from);
    const to = layout.centers.get(message.to);
    const isVisible = share >= 0 && share <= 1 && from !== undefined && to !== undefined;
    const faded = message.isLost ? (share - FADES_FROM) / (FADES_TO - FADES_FROM) : 0;
    const opacity = isVisible ? Math.max(0, Math.min(1, 1 - faded)) : 0;
    style.opacity = opacity.toFixed(2);
    if (opacity === 0) return;
    const length = Math.hypot(to!.x - from!.x, to!.y - from!.y);
    const [alongX, alongY] = [(to!.x - from!.x) / length, (to!.y - from!.y) / length];
    // The path runs between the edges of the two nodes, not between their centres.
    const edge = layout.radius + 4;
    const distance = edge + share * (length - 2 * edge);
    const x = scale * (from!.x + alongX * distance - alongY * LANE_PX);
    const y = scale * (from!.y + alongY * distance + alongX * LANE_PX);
    style.transform = `translate(${x.toFixed(1)}px, ${y.toFixed(1)}px) scale(${size.toFixed(2)})`;
  });
}

/** Returns the fraction of its path that a message has travelled. */
function travelledFraction({ sentMs, arrivesMs }: DrawnMessage, nowMs: number): number {
  return (nowMs - sentMs) / Math.max(0.001, arrivesMs - sentMs);
}
