/**
 * Animation hooks: the user's reduced-motion preference, and a callback for each animation frame.
 *
 * @module
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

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

export function useReducedMotion(): boolean {
  return useMedia("(prefers-reduced-motion: reduce)");
}

/** Calls `draw` after each render, and on every animation frame while `isRunning` is true. */
export function useFrames(draw: () => void, isRunning: boolean): void {
  const newest = useRef(draw);
  newest.current = draw;
  useLayoutEffect(() => draw());
  // This must be a layout effect. A normal effect is cleaned up only after the next frame, so
  // `draw` would run once more after its elements were removed.
  useLayoutEffect(() => {
    if (!isRunning) return;
    let frame = requestAnimationFrame(function next() {
      newest.current();
      frame = requestAnimationFrame(next);
    });
    return () => cancelAnimationFrame(frame);
  }, [isRunning]);
}
