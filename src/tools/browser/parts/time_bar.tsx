/**
 * The playback bar of a page, with play and pause, step buttons, the current time and the speed.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { Key } from "./keys.tsx";

interface TimeBarProps {
  readonly isPlaying: boolean;
  readonly toggle: () => void;
  readonly step: (direction: -1 | 1) => void;
  readonly stepNames: readonly [string, string];
  readonly isAtStart: boolean;
  readonly time: string;
  readonly speed: number;
  readonly speeds: readonly number[];
  readonly setSpeed: (speed: number) => void;
  /** Additional controls shown after the speed selector. */
  readonly children: ComponentChildren;
}

export function TimeBar(props: TimeBarProps): JSX.Element {
  const { isPlaying, toggle, step, stepNames, isAtStart, time, speed, speeds, setSpeed } = props;
  return (
    <section class="time" aria-label="Time">
      <button type="button" class="play main" aria-keyshortcuts="P" onClick={toggle}>
        <span aria-hidden="true">{isPlaying ? "❚❚" : "▶"}</span> {isPlaying ? "Pause" : "Play"}
        <Key name="P" />
      </button>
      <span class="group">
        <button
          type="button"
          aria-label={stepNames[0]}
          title={stepNames[0]}
          aria-disabled={isAtStart}
          onClick={() => step(-1)}
        >
          <span aria-hidden="true">◂|</span>
        </button>
        <button
          type="button"
          aria-label={stepNames[1]}
          title={stepNames[1]}
          onClick={() => step(1)}
        >
          <span aria-hidden="true">|▸</span>
        </button>
      </span>
      <output aria-live={isPlaying ? "off" : "polite"}>{time}</output>
      <label>
        <span class="unseen">Speed</span>
        <select
          value={speed}
          onChange={({ currentTarget }) => setSpeed(Number(currentTarget.value))}
        >
          {speeds.map((factor) => <option key={factor} value={factor}>{factor} ×</option>)}
        </select>
      </label>
      {props.children}
    </section>
  );
}
