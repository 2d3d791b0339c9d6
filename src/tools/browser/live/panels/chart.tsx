/**
 * A chart that shows the current value of a metric and its history.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import "./chart.css";

interface Timed {
  readonly atMs: number;
}

export interface Line<Sample> {
  readonly name: string;
  readonly isHighlighted: boolean;
  readonly valueOf: (sample: Sample) => number | null;
}

export interface ChartProps<Sample> {
  readonly title: string;
  readonly samples: readonly Sample[];
  readonly lines: readonly Line<Sample>[];
  /** The x axis grows with the data between these limits, so a new chart is not mostly empty. */
  readonly span: { readonly minMs: number; readonly maxMs: number };
  /** The minimum upper bound of the y axis, so that small values look small. */
  readonly scaleMin: number;
  /** Formats a sample for the caption, such as "12 entries". */
  readonly caption: (sample: Sample | undefined) => string;
  /** Formats the upper bound of the y axis. */
  readonly format: (value: number) => string;
}

const [WIDTH, HEIGHT] = [120, 30];

export function Chart<Sample extends Timed>(
  { title, samples, lines, span, scaleMin, caption, format }: ChartProps<Sample>,
): JSX.Element {
  const [pointedMs, setPointedMs] = useState<number | null>(null);
  const endMs = samples.at(-1)?.atMs ?? 0;
  const values = samples.flatMap((sample) => lines.map((line) => line.valueOf(sample) ?? 0));
  const top = axisMaximum(Math.max(scaleMin, ...values));
  const knownMs = endMs - (samples[0]?.atMs ?? 0);
  const windowMs = Math.max(span.minMs, Math.min(span.maxMs, knownMs));
  const xOf = (atMs: number) => WIDTH * (1 - (endMs - atMs) / windowMs);
  const pointed = pointedMs === null
    ? undefined
    : samples.findLast(({ atMs }) => endMs - atMs >= pointedMs);
  const point = (event: PointerEvent) => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect();
    setPointedMs(windowMs * (1 - (event.clientX - left) / width));
  };
  return (
    <figure class="chart">
      <figcaption>
        <span>{title}</span>
        <b>{caption(pointed ?? samples.at(-1))}</b>
      </figcaption>
      <div class="plot" onPointerMove={point} onPointerLeave={() => setPointedMs(null)}>
        <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
          {lines.map(({ name, isHighlighted, valueOf }) => (
            <path
              key={name}
              class={isHighlighted ? "marked" : ""}
              d={samplesToSvgPath(samples, (sample) => {
                const value = valueOf(sample);
                return value === null ? null : [xOf(sample.atMs), HEIGHT * (1 - value / top)];
              })}
            />
          ))}
          {pointed !== undefined && (
            <path
              class="pointer"
              d={`M${xOf(pointed.atMs)} 0v${HEIGHT}`}
            />
          )}
        </svg>
        <small class="scale">{format(top)}</small>
      </div>
      <p class="axis" aria-hidden="true">
        <span>{timeAgo(windowMs)}</span>
        <span>
          {pointed === undefined ? "now" : timeAgo(endMs - pointed.atMs)}
        </span>
      </p>
    </figure>
  );
}

function timeAgo(durationMs: number): string {
  const seconds = Math.round(durationMs / 1000);
  return seconds < 120 ? `${seconds} s ago` : `${Math.round(seconds / 60)} min ago`;
}

/** Returns an SVG path through the points, with a gap for each sample that has no value. */
function samplesToSvgPath<Sample>(
  samples: readonly Sample[],
  pointOf: (sample: Sample) => readonly [number, number] | null,
): string {
  let isBroken = true;
  return samples.map((sample) => {
    const point = pointOf(sample);
    const at = point?.map(toHundredths).join(" ");
    // A line of zero length draws a dot, so that a sample between two gaps is visible.
    const step = point === null ? "" : isBroken ? `M${at}h0` : `L${at}`;
    isBroken = point === null;
    return step;
  }).join("");
}

function toHundredths(value: number): number {
  return Math.round(value * 100) / 100;
}

/** Rounds the upper bound of the y axis up to 1, 2 or 5 times a power of ten. */
function axisMaximum(largest: number): number {
  const power = 10 ** Math.floor(Math.log10(largest));
  return [1, 2, 5, 10].map((step) => step * power).find((end) => end >= largest)!;
}
