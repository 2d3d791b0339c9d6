/**
 * The playback state of an incident. The URL fragment `#t=MILLISECONDS` links to a time.
 *
 * @module
 */
import { useEffect, useMemo, useState } from "preact/hooks";
import type { Episode, IncidentReport, Span } from "../../incident/report/report.ts";
import { usePlaying } from "../parts/use_playing.ts";
import { Axis } from "./axis.ts";

/** At the slowest speed, a message that took 0.2 ms is shown for one second. */
export const speeds: readonly number[] = [0.0002, 0.001, 0.01, 0.1, 0.25, 1, 10, 60];

/** The minimum visible length of the axis, and the minimum margin shown around an episode. */
const [VIEW_MS_MIN, MARGIN_MS] = [2, 500];

interface Playback {
  readonly nowMs: number;
  /** The range of axis positions that the timeline shows. */
  readonly visibleRange: Span;
  readonly isPlaying: boolean;
  readonly isBackwards: boolean;
  readonly speed: number;
}

export interface Player extends Playback {
  readonly report: IncidentReport;
  readonly axis: Axis;
  readonly seek: (atMs: number) => void;
  readonly step: (direction: -1 | 1) => void;
  readonly toggle: () => void;
  readonly reverse: () => void;
  readonly setSpeed: (speed: number) => void;
  /** Multiplies the visible length of the axis by `factor`. */
  readonly zoom: (factor: number) => void;
  /** Plays an episode, starting shortly before its first event. */
  readonly play: (episode: Episode) => void;
  /** Stores the current time in the page's URL, and returns that URL. */
  readonly share: () => string;
}

function clampView(axis: Axis, [from, until]: Span): Span {
  const length = Math.min(axis.length, Math.max(VIEW_MS_MIN, until - from));
  const first = Math.max(0, Math.min(from, axis.length - length));
  return [first, first + length];
}

function episodeViewSpan(axis: Axis, { span }: Episode): Span {
  const [from, until] = [axis.positionOf(span[0]), axis.positionOf(span[1])];
  // Show only the first minute of a long episode, such as a fault that never ends.
  const length = Math.min(until - from, 60_000);
  const margin = Math.max(MARGIN_MS, length / 8);
  return clampView(axis, [from - margin, from + length + margin]);
}

/** Moves to `atMs`, and recenters the view if that time is outside it. */
function seekPlayback(
  { report, axis }: Pick<Player, "report" | "axis">,
  at: Playback,
  atMs: number,
): Playback {
  const nowMs = Math.max(0, Math.min(atMs, report.durationMs));
  const center = axis.positionOf(nowMs);
  const [from, until] = at.visibleRange;
  const half = (until - from) / 2;
  const isInView = from <= center && center <= until;
  return {
    ...at,
    nowMs,
    visibleRange: isInView ? at.visibleRange : clampView(axis, [center - half, center + half]),
  };
}

/** Starts at the time in the URL fragment, or otherwise at the main episode. */
function initialState(report: IncidentReport, axis: Axis): Playback {
  const linkedMs = Number(/^#t=([\d.]+)$/.exec(location.hash)?.[1]);
  const episode = Number.isFinite(linkedMs)
    ? report.episodes.findLast(({ span }) => span[0] <= linkedMs && linkedMs <= span[1])
    : report.episodes.find(({ isMain }) => isMain);
  const visibleRange = episode === undefined
    ? [0, axis.length] as const
    : episodeViewSpan(axis, episode);
  const at = { nowMs: 0, visibleRange, isPlaying: false, isBackwards: false, speed: 0.25 };
  const atMs = Number.isFinite(linkedMs) ? linkedMs : episode?.span[0] ?? report.durationMs / 2;
  return seekPlayback({ report, axis }, at, atMs);
}

export function usePlayer(report: IncidentReport): Player {
  const axis = useMemo(() => new Axis(report.recorded), [report]);
  const [position, set] = useState(() => initialState(report, axis));
  const move = (at: Playback, atMs: number) => seekPlayback({ report, axis }, at, atMs);
  const endOf = ({ isBackwards }: Playback) => isBackwards ? 0 : report.durationMs;
  useEffect(() => {
    const showLinked = () => {
      if (location.hash !== "") {
        document.querySelector(".timeline")!.scrollIntoView({ block: "nearest" });
      }
    };
    const open = () => {
      set(initialState(report, axis));
      showLinked();
    };
    showLinked();
    addEventListener("hashchange", open);
    return () => removeEventListener("hashchange", open);
  }, [report]);
  usePlaying(position.isPlaying, (elapsedMs) =>
    set((at) => {
      if (!at.isPlaying) return at;
      const byMs = (at.isBackwards ? -1 : 1) * at.speed * elapsedMs;
      const gap = axis.gaps.find(([from, until]) =>
        from < at.nowMs + byMs && at.nowMs + byMs < until
      );
      const next = move(at, gap?.[at.isBackwards ? 0 : 1] ?? at.nowMs + byMs);
      return { ...next, isPlaying: next.nowMs !== endOf(at) };
    }));
  return {
    ...position,
    report,
    axis,
    seek: (atMs) => set((at) => ({ ...move(at, atMs), isPlaying: false })),
    step: (direction) =>
      set((at) => {
        const atMs = direction > 0
          ? report.moments.find(({ atMs }) => atMs > at.nowMs)?.atMs ?? report.durationMs
          : report.moments.findLast(({ atMs }) => atMs < at.nowMs)?.atMs ?? 0;
        return { ...move(at, atMs), isPlaying: false };
      }),
    toggle: () =>
      set((at) => {
        const isOver = !at.isPlaying && at.nowMs === endOf(at);
        return {
          ...(isOver ? move(at, report.durationMs - at.nowMs) : at),
          isPlaying: !at.isPlaying,
        };
      }),
    reverse: () => set((at) => ({ ...at, isBackwards: !at.isBackwards })),
    setSpeed: (speed) => set((at) => ({ ...at, speed })),
    zoom: (factor) =>
      set((at) => {
        const center = axis.positionOf(at.nowMs);
        const half = Math.min(2 * axis.length, factor * (at.visibleRange[1] - at.visibleRange[0])) /
          2;
        return { ...at, visibleRange: clampView(axis, [center - half, center + half]) };
      }),
    play: (episode) =>
      set((at) => {
        const shown = {
          ...at,
          visibleRange: episodeViewSpan(axis, episode),
          isPlaying: true,
          isBackwards: false,
        };
        return move(shown, episode.span[0] - MARGIN_MS * Math.min(1, 2 * at.speed));
      }),
    share() {
      // Event times in the file have two decimals, so rounding to three leaves them unchanged.
      history.replaceState(null, "", `#t=${Number(position.nowMs.toFixed(3))}`);
      return location.href;
    },
  };
}
