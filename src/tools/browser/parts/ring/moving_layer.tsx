/**
 * The animated layer above the ring of nodes, with in-flight messages and election timers. Each
 * item is a separate SVG element, so the browser can move it without repainting.
 *
 * @module
 */
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { MessageMark } from "./message_mark.tsx";
import { useAnimationFrames, useReducedMotion } from "../motion.ts";
import { placeMessages, placeTimers } from "./moving_parts.ts";
import type { DrawnMessage, Picture } from "../picture.ts";
import { radiusOf, type RingLayout } from "./ring_layout.ts";

interface MovingLayerProps {
  readonly picture: Picture;
  readonly layout: RingLayout;
  /** The number of screen pixels per layout pixel. */
  readonly scale: number;
  /** The clock for animation between two pictures. Undefined if time is paused. */
  readonly now: (() => number) | undefined;
}

export function MovingLayer({ picture, layout, scale, now }: MovingLayerProps): JSX.Element {
  const timers = useRef<HTMLDivElement>(null);
  const marks = useRef<HTMLDivElement>(null);
  // With reduced motion, show one static mark per link and message kind instead of the animation.
  const isStill = useReducedMotion() && now !== undefined;
  const messages = isStill ? onePerLinkAndKind(picture.messages) : picture.messages;
  useAnimationFrames(() => {
    const nowMs = isStill ? null : now?.() ?? picture.nowMs;
    placeTimers(timers.current!.children, picture, nowMs);
    placeMessages(marks.current!.children, { messages, layout, scale, nowMs });
  }, now !== undefined && !isStill);
  return (
    <div class="moving" aria-hidden="true">
      <div ref={timers}>
        {picture.nodes.map((node) => {
          const { id, role, timer } = node;
          const size = 2.4 * radiusOf(node, layout) * scale;
          const { x, y } = layout.centers.get(id)!;
          const [left, top] = [x * scale - size / 2, y * scale - size / 2];
          return (
            <svg
              key={id}
              class={`timer ${role} ${timer === null ? "off" : ""}`}
              viewBox="-60 -60 120 120"
              width={size}
              height={size}
              style={{ transform: `translate(${left}px, ${top}px)` }}
            >
              <circle pathLength={1} r="56.5" transform="rotate(-90)" />
            </svg>
          );
        })}
      </div>
      <div ref={marks}>
        {messages.map(({ key, kind, text }) => (
          <svg key={key} class="flight" viewBox="-10 -10 20 20">
            <title>{text}</title>
            <MessageMark kind={kind} />
          </svg>
        ))}
      </div>
    </div>
  );
}

function onePerLinkAndKind(messages: readonly DrawnMessage[]): readonly DrawnMessage[] {
  const kept = messages.map((message) => {
    const key = `${message.from}-${message.to}-${message.kind}`;
    return [key, { ...message, key }] as const;
  });
  return [...new Map(kept).values()];
}
