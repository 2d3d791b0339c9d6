/**
 * Shows changing text in a box of fixed height, so that the drawing below it does not move.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { useWidth } from "./use_width.ts";
import "./steady_text.css";

/** If the text does not fit at the smallest font size, the box grows. */
const SIZES_PERCENT: readonly number[] = [100, 94, 88, 82, 76, 70];

interface SteadyTextProps {
  readonly text: string;
  /** An icon shown before the text. */
  readonly children?: ComponentChildren;
}

/**
 * Reserves as many lines as the CSS variable `--lines` specifies, and shrinks the font if the text
 * needs more. The fit is measured, because the user's font is not known in advance.
 */
export function SteadyText({ text, children }: SteadyTextProps): JSX.Element {
  const [box, width] = useWidth<HTMLSpanElement>();
  useLayoutEffect(() => {
    const inner = box.current!.firstElementChild as HTMLElement;
    const boxPx = parseFloat(getComputedStyle(box.current!).minHeight);
    for (const percent of SIZES_PERCENT) {
      inner.style.fontSize = `${percent}%`;
      if (inner.offsetHeight <= Math.ceil(boxPx)) break;
    }
  }, [text, width, Boolean(children)]);
  return (
    <span class="steady" ref={box}>
      <span>{children}{text}</span>
    </span>
  );
}
