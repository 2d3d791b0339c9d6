/**
 * The motion of a drawing: whether it may move, and when it draws its next frame.
 *
 * @module
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

/** Whether a media query holds, also where that changes. */
function useMedia(query: string): boolean {
  const [matches, setMatches] = useState(() => matchMedia(query).matches);
  useEffect(() => {
    const media = matchMedia(query);
    const update = () => setMatches(media.matches);
    media.addEventListener("change", update);
    return () => media.removeEventListener("change", update);
  }, [query]);
  return matches;
}

/** Whether whoever looks asked for less motion. */
export function useCalm(): boolean {
  return useMedia("(prefers-reduced-motion: reduce)");
}

/**
 * Calls `draw` after each rendering and, while it `isRunning`, with each frame of the screen. A
 * browser gives no frames to a page that nobody sees.
 */
export function useFrames(draw: () => void, isRunning: boolean): void {
  const newest = useRef(draw);
  newest.current = draw;
  useLayoutEffect(() => draw());
  // What belongs to an effect ends only after the next frame, which would find nothing to draw on.
  useLayoutEffect(() => {
    if (!isRunning) return;
    let frame = requestAnimationFrame(function next() {
      newest.current();
      frame = requestAnimationFrame(next);
    });
    return () => cancelAnimationFrame(frame);
  }, [isRunning]);
}
