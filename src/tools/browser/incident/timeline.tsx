/**
 * The incident timeline. Each node has a lane with its roles and faults. The rows above the lanes
 * show the events and the periods in which writes were unavailable.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import {
  type IncidentReport,
  type ReportNode,
  type Span,
  WEIGHTS,
} from "../../incident/report/report.ts";
import { durationText, outageDurationText, timeOfDay } from "../../incident/report/wording.ts";
import { Panel } from "../parts/panel.tsx";
import { termClass } from "../parts/term_class.ts";
import { useWidth } from "../parts/use_width.ts";
import { FAULTS } from "./incident_picture.ts";
import type { Player } from "./use_player.ts";

const [LABEL_PX, TOP_PX, ROLE_PX, FAULT_PX, FOOT_PX] = [58, 40, 17, 14, 18];
/** The approximate width of one character, and the width reserved for one time label. */
const [LETTER_PX, TICK_PX] = [6.6, 120];
const SLIDER_STEPS = 1_000;

/** Returns the top of a lane. Large clusters get narrower lanes to fit on the first screen. */
function laneY({ nodes }: IncidentReport, lane: number): number {
  return TOP_PX + lane * (nodes.length > 5 ? 34 : 40);
}

/** Maps a time to an x coordinate, which may be outside the drawing. */
type TimeScale = (atMs: number) => number;

interface BarProps {
  readonly span: Span;
  readonly y: number;
  readonly height: number;
  readonly look: string;
  /** Alternative labels, longest first. The first one that fits is drawn. */
  readonly labels: readonly string[];
}

function renderBars(
  all: readonly BarProps[],
  { x, width }: { x: TimeScale; width: number },
): JSX.Element[] {
  return all.flatMap(({ span, y, height, look, labels }, key) => {
    const [left, right] = [Math.max(LABEL_PX, x(span[0])), Math.min(width, x(span[1]))];
    if (right < left) return [];
    const label = labels.find(({ length }) => length * LETTER_PX + 8 < right - left);
    return (
      <g key={key} class={`bar ${look}`}>
        <rect x={left} y={y} width={Math.max(2, right - left)} height={height} />
        {label && <text x={left + 4} y={y + height / 2 + 4}>{label}</text>}
      </g>
    );
  });
}

function barsOfNode({ id, states, runs }: ReportNode, { report }: Player, y: number): BarProps[] {
  const changes = states.filter(({ role, term }, at) =>
    role !== states[at - 1]?.role || term !== states[at - 1]?.term
  );
  const roles = changes.map(({ atMs, role, term }, at) => ({
    span: [atMs, changes[at + 1]?.atMs ?? report.durationMs] as const,
    look: `is-${role} ${termClass(term)}`,
    labels: role === "leader"
      ? [`leader, term ${term}`, `${term}`]
      : role === "follower"
      ? [`term ${term}`, `${term}`]
      : role === "candidate" || role === "preCandidate"
      ? ["candidate"]
      : [],
  }));
  const unrecorded = [...runs, [report.durationMs]].map(([fromMs], at) => ({
    span: [runs[at - 1]?.[1] ?? 0, fromMs!] as const,
    look: "unrecorded",
    labels: [],
  })).filter(({ span }) =>
    span[1] - span[0] > 0 && (span[1] < report.durationMs || span[1] - span[0] > 250)
  );
  const faults = report.moments
    .filter(({ kind, nodes, weight }) => kind in FAULTS && nodes.includes(id) && weight > 0)
    .map(({ kind, atMs, untilMs = atMs, weight }) => ({
      span: [atMs, untilMs] as const,
      look: weight >= WEIGHTS.trouble ? "fault" : "notable",
      labels: [`${FAULTS[kind]}, ${durationText(untilMs - atMs)}`, FAULTS[kind]!],
    }));
  return [
    ...[...roles, ...unrecorded].map((bar) => ({ ...bar, y, height: ROLE_PX })),
    ...faults.map((bar) => ({ ...bar, y: y + ROLE_PX + 1, height: FAULT_PX })),
  ];
}

/** Renders the part of the timeline that does not change during playback. */
function renderLanes(player: Player, { x, width }: { x: TimeScale; width: number }): JSX.Element {
  const { report, axis, visibleRange } = player;
  const footY = laneY(report, report.nodes.length);
  const outages = report.outages.map((outage) => {
    const duration = outageDurationText(outage);
    const isConfirmed = outage.certainty !== "unconfirmed";
    const labels = [`${isConfirmed ? "unavailable" : "no commit seen"} for ${duration}`, duration];
    const look = isConfirmed ? "fault" : "notable";
    return { span: outage.span, y: 20, height: FAULT_PX, look, labels: labels };
  });
  const gaps = axis.gaps.map((span) => {
    const long = durationText(span[1] - span[0]);
    return { span, y: 0, height: footY, look: "gap", labels: [`${long} not recorded`, long] };
  });
  const marks = report.moments.filter(({ atMs }) => x(atMs) >= LABEL_PX && x(atMs) <= width)
    .sort((a, b) => a.weight - b.weight);
  const ticksCount = Math.max(1, Math.floor((width - LABEL_PX) / TICK_PX));
  return (
    <g>
      <text y="13">Events</text>
      <text y="31">Writes</text>
      <line class="rule" x1={LABEL_PX} x2={width} y1="27" y2="27" />
      {report.nodes.map(({ id }, lane) => (
        <text key={id} y={laneY(report, lane) + 13}>Node {id}</text>
      ))}
      {renderBars([
        ...report.nodes.flatMap((node, lane) => barsOfNode(node, player, laneY(report, lane))),
        ...gaps,
        ...outages,
      ], { x, width })}
      {marks.map(({ atMs, weight, text }, key) => (
        <circle
          key={key}
          class={`weight-${weight}`}
          cx={x(atMs)}
          cy="9"
          r={3 + weight}
          data-at={atMs}
        >
          <title>{text}</title>
        </circle>
      ))}
      {Array.from({ length: ticksCount }, (_, tick) => {
        const atMs = axis.timeAt(
          visibleRange[0] + (visibleRange[1] - visibleRange[0]) * tick / ticksCount,
        );
        return (
          <g key={tick} transform={`translate(${x(atMs)} ${footY})`}>
            <line class="rule" y2={FOOT_PX} />
            <text x="4" y="13">{timeOfDay(report.startsAtMs + atMs)}</text>
          </g>
        );
      })}
    </g>
  );
}

export function Timeline(player: Player): JSX.Element {
  const { report, axis, visibleRange: [from, until], nowMs, seek, zoom } = player;
  const [frame, width] = useWidth<HTMLDivElement>();
  const pixels = Math.max(1, width - LABEL_PX);
  const x: TimeScale = (atMs) =>
    LABEL_PX + pixels * (axis.positionOf(atMs) - from) / (until - from);
  const still = useMemo(() => renderLanes(player, { x, width }), [report, from, until, width]);
  const height = laneY(report, report.nodes.length) + FOOT_PX;
  const point = ({ target, clientX, buttons, type }: PointerEvent) => {
    if (buttons !== 1) return;
    const marked = type === "pointerdown" ? (target as SVGElement).dataset.at : undefined;
    const share = (clientX - frame.current!.getBoundingClientRect().left - LABEL_PX) / pixels;
    seek(Number(marked ?? axis.timeAt(from + (until - from) * Math.max(0, Math.min(1, share)))));
  };
  const actions = (
    <span class="row">
      <button type="button" aria-label="Zoom in" onClick={() => zoom(1 / 3)}>+</button>
      <button type="button" aria-label="Zoom out" onClick={() => zoom(3)}>−</button>
      <button type="button" onClick={() => zoom(Infinity)}>Show all</button>
    </span>
  );
  return (
    <Panel class="timeline" title="Timeline" actions={actions}>
      <div ref={frame}>
        <svg height={height} aria-hidden="true" onPointerDown={point} onPointerMove={point}>
          {width > 0 && still}
          <line class="now" x1={x(nowMs)} x2={x(nowMs)} y2={height - FOOT_PX} />
        </svg>
      </div>
      <ul class="legend" aria-label="Lanes">
        <li>
          <span class="is-leader" />leader
        </li>
        <li>
          <span class="is-follower term-3" />follower (a colour per term)
        </li>
        <li>
          <span class="is-candidate" />candidate
        </li>
        <li>
          <span class="fault" />fault
        </li>
        <li>
          <span class="is-follower term-3 faint" />not recorded: inferred from other nodes
        </li>
      </ul>
    </Panel>
  );
}

export function Slider(
  { report, axis, visibleRange: [from, until], nowMs, seek }: Player,
): JSX.Element {
  const stepMs = (until - from) / SLIDER_STEPS;
  return (
    <input
      type="range"
      aria-label="Time"
      aria-valuetext={timeOfDay(report.startsAtMs + nowMs)}
      max={SLIDER_STEPS}
      value={Math.round((axis.positionOf(nowMs) - from) / stepMs)}
      onInput={({ currentTarget }) =>
        seek(axis.timeAt(from + stepMs * Number(currentTarget.value)))}
    />
  );
}
