/**
 * The tutorial's playback controls, and a time bar with a mark for each event.
 *
 * @module
 */
import type { JSX } from "preact";
import { TimeBar } from "../parts/time_bar.tsx";
import type { OpenSession } from "./use_session.ts";

const speeds = [0.1, 0.25, 0.5, 1, 2, 5];

/** The minimum time span of the bar, so that the cursor does not move too fast at the start. */
const LINE_MS_MIN = 30_000;

/** Marks are rounded to this many positions, because the bar cannot display more. */
const MARKS_MAX = 400;

export function formatSeconds(atMs: number): string {
  return `${(atMs / 1_000).toFixed(1)} s`;
}

function TimeSlider({ session, updateSession }: OpenSession): JSX.Element {
  const { startMs } = session.tape.scenario;
  const { nowMs } = session.facts;
  let lengthMs = LINE_MS_MIN;
  while (startMs + lengthMs <= session.tape.endMs) lengthMs *= 2;
  const offsetOf = (atMs: number) =>
    `${(100 * Math.round(MARKS_MAX * (atMs - startMs) / lengthMs)) / MARKS_MAX}%`;
  const marksOf = (events: readonly { readonly atMs: number }[]) => [
    ...new Set(events.filter(({ atMs }) => atMs >= startMs).map(({ atMs }) => offsetOf(atMs))),
  ];
  return (
    <div class="line">
      <svg aria-hidden="true">
        <rect class="recorded" width={offsetOf(session.tape.endMs)} height="100%" />
        {marksOf(session.events).map((at) => <line key={at} x1={at} x2={at} y1="50%" y2="100%" />)}
        {marksOf(session.actions).map((at) => (
          <line key={`deed ${at}`} class="deed" x1={at} x2={at} y1="0" y2="100%" />
        ))}
      </svg>
      <input
        type="range"
        aria-label="Time"
        aria-valuetext={formatSeconds(nowMs - startMs)}
        min={0}
        max={lengthMs}
        step={100}
        value={nowMs - startMs}
        onInput={({ currentTarget }) =>
          updateSession((session) => session.seek(startMs + Number(currentTarget.value)))}
      />
    </div>
  );
}

export function TimeControls(props: OpenSession): JSX.Element {
  const { session, updateSession, speed, setSpeed } = props;
  const { facts, tape, isPlaying } = session;
  return (
    <TimeBar
      {...{ isPlaying, speed, speeds, setSpeed }}
      toggle={() => updateSession((session) => session.isPlaying = !session.isPlaying)}
      step={(direction) => updateSession((session) => session.step(direction))}
      stepNames={["Step back", "Step forward"]}
      isAtStart={facts.nowMs <= tape.scenario.startMs}
      time={formatSeconds(facts.nowMs - tape.scenario.startMs)}
    >
      <TimeSlider {...props} />
    </TimeBar>
  );
}
