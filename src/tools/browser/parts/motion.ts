/**
 * Animation hooks: the user's reduced-motion preference, and a callback for each animation frame.
 *
 * @module
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

const REDUCED_MOTION = "(prefers-reduced-motion: reduce)";

export function useReducedMotion(): boolean {
  const [matches, setMatches] = useState(() => matchMedia(REDUCED_MOTION).matches);
  useEffect(() => {
    const media = matchMedia(REDUCED_MOTION);
    const update = () => setMatches(media.matches);
    media.addEventListener("change", update);
    return () => media.removeEventListener("change", update);
  }, []);
  return matches;
}

/** Calls `draw` after each render, and on every animation frame while `isRunning` is true. */
export function useAnimationFrames(draw: () => void, isRunning: boolean): void {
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
