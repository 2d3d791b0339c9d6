/**
 * A hook that advances a page's time during playback.
 *
 * @module
 */
import { useEffect, useRef } from "preact/hooks";
import { useReducedMotion } from "./motion.ts";

/** The update interval in reduced-motion mode. */
const SLOW_MS = 1_000;

/** A longer gap between frames means that the tab was hidden or the computer was asleep. */
const FRAME_MS_MAX = 100;

/** While `isPlaying` is true, calls `tick` for each frame to draw. */
export function usePlaying(isPlaying: boolean, tick: (elapsedMs: number) => void): void {
  const isSlow = useReducedMotion();
  const newest = useRef({ isPlaying, tick });
  newest.current = { isPlaying, tick };
  useEffect(() => {
    if (!isPlaying) return;
    let lastMs = performance.now();
    let frame = requestAnimationFrame(function next(nowMs) {
      const elapsedMs = nowMs - lastMs;
      if (newest.current.isPlaying && (!isSlow || elapsedMs >= SLOW_MS)) {
        lastMs = nowMs;
        newest.current.tick(Math.min(Math.max(elapsedMs, 0), isSlow ? SLOW_MS : FRAME_MS_MAX));
      }
      frame = requestAnimationFrame(next);
    });
    return () => cancelAnimationFrame(frame);
  }, [isPlaying, isSlow]);
}
