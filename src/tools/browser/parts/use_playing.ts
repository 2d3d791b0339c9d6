/**
 * A hook that lets time pass while a page plays.
 *
 * @module
 */
import { useEffect, useRef } from "preact/hooks";
import { useCalm } from "./motion.ts";

/** How often the page changes where nothing may move: as often as somebody can read it. */
const CALM_MS = 1_000;

/** A longer pause than this was none of the page's: its tab was hidden, or the machine slept. */
const FRAME_MS_MAX = 100;

/** Tells `pass` the milliseconds since it was last told, with each frame that is to be drawn. */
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
