/**
 * Changing text above a drawing, in a box of fixed size: what is below stays where it is.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { useWidth } from "./use_width.ts";
import "./steady_text.css";

/** The sizes that are tried. Words that need less than the last one get more room instead. */
const SIZES_PERCENT: readonly number[] = [100, 94, 88, 82, 76, 70];

interface SteadyTextProps {
  readonly text: string;
  /** A mark before the words. */
  readonly children?: ComponentChildren;
}

/**
 * Takes as many lines as the style `--lines` says. Words that need more are written smaller, as
 * nobody knows the font of a reader or the length of ids.
 */
export function SteadyText({ text, children }: SteadyTextProps): JSX.Element {
  const [room, width] = useWidth<HTMLSpanElement>();
  useLayoutEffect(() => {
    const words = room.current!.firstElementChild as HTMLElement;
    const roomPx = parseFloat(getComputedStyle(room.current!).minHeight);
    for (const percent of SIZES_PERCENT) {
      words.style.fontSize = `${percent}%`;
      if (words.offsetHeight <= Math.ceil(roomPx)) break;
    }
  }, [text, width, Boolean(children)]);
  return (
    <span class="steady" ref={room}>
      <span>{children}{text}</span>
    </span>
  );
}
