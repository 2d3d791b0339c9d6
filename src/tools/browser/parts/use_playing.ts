/**
 * A hook that advances a page's time during playback.
 *
 * @module
 */
import { useEffect, useRef } from "preact/hooks";
import { useCalm } from "./motion.ts";

/** The update interval in reduced-motion mode. */
const CALM_MS = 1_000;

/** A longer gap between frames means that the tab was hidden or the computer was asleep. */
const FRAME_MS_MAX = 100;

/** While `isPlaying` is true, calls `tick` for each frame to draw. */
export function usePlaying(isPlaying: boolean, pass: (elapsedMs: number) => void): void {
  const isCalm = useCalm();
  const newest = useRef({ isPlaying, pass });
  newest.current = { isPlaying, pass };
  useEffect(() => {
    if (!isPlaying) return;
    let lastMs = performance.now();
    let frame = requestAnimationFrame(function next(nowMs) {
      const elapsedMs = nowMs - lastMs;
      if (newest.current.isPlaying && (!isCalm || elapsedMs >= CALM_MS)) {
        lastMs = nowMs;
        newest.current.pass(Math.min(Math.max(elapsedMs, 0), isCalm ? CALM_MS : FRAME_MS_MAX));
      }
      frame = requestAnimationFrame(next);
    });
    return () => cancelAnimationFrame(frame);
  }, [isPlaying, isCalm]);
}
