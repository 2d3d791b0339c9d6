/**
 * The incident page: the summary, the timeline, the cluster animation and the details.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { IncidentReport } from "../../incident/report/report.ts";
import { dayAndTime, timeOfDay } from "../../incident/report/wording.ts";
import { Announcement } from "../parts/announcement.tsx";
import {
  type ShortcutHandlers,
  ShortcutList,
  type ShortcutListProps,
  useShortcuts,
} from "../parts/keys.tsx";
import { Logs } from "../parts/logs.tsx";
import { Panel } from "../parts/panel.tsx";
import type { Picture } from "../parts/picture.ts";
import { Ring } from "../parts/ring/ring.tsx";
import { nodeSentence, pictureSentence } from "../parts/sentences.ts";
import { ShareButton } from "../parts/share_button.tsx";
import { SteadyText } from "../parts/steady_text.tsx";
import { TimeBar } from "../parts/time_bar.tsx";
import { ENTRIES_MAX, pictureOf } from "./incident_picture.ts";
import { Contents, EventList, Summary } from "./texts.tsx";
import { Slider, Timeline } from "./timeline.tsx";
import { type Player, speeds, usePlayer } from "./use_player.ts";

/** The minimum real time for which a message is shown in flight. */
const VISIBLE_MS = 300;

const keys: ShortcutListProps["keys"] = [
  ["P or space", "Play, pause"],
  ["← →", "Previous and next event"],
  ["B", "Backwards, forwards"],
  ["S F", "Slower, faster"],
  ["+ -", "Zoom the timeline"],
];

function playerShortcuts(
  { toggle, step, reverse, zoom, speed, setSpeed }: Player,
): ShortcutHandlers {
  const shift = (by: number) => () => setSpeed(speeds[speeds.indexOf(speed) + by] ?? speed);
  const effects = new Map([
    ["P", toggle],
    [" ", toggle],
    ["ARROWLEFT", () => step(-1)],
    ["ARROWRIGHT", () => step(1)],
    ["B", reverse],
    ["S", shift(-1)],
    ["F", shift(1)],
    ["+", () => zoom(1 / 3)],
    ["-", () => zoom(3)],
  ]);
  return (key) => effects.get(key.toUpperCase());
}

function Cluster({ player, picture }: { player: Player; picture: Picture }): JSX.Element {
  const { report, axis, nowMs } = player;
  const [selected, select] = useState<number | null>(null);
  const isInGap = axis.gaps.some(([fromMs, untilMs]) => fromMs < nowMs && nowMs < untilMs);
  const notes = picture.nodes.filter(({ note }) => note !== "")
    .map(({ id, note }) => `Node ${id}: ${note}.`);
  const state = isInGap
    ? "No node has a recording of this time. The nodes are shown in their last known state."
    : [pictureSentence(picture), ...notes].join(" ");
  const node = picture.nodes.find(({ id }) => id === selected);
  const name = report.nodes.find(({ id }) => id === selected)?.name;
  return (
    <section class="cluster panel" aria-label="The cluster">
      <p class="state">
        <SteadyText text={state} />
      </p>
      <Announcement text={state} />
      <Ring picture={picture} selected={selected} onSelect={select} />
      {node !== undefined && (
        <p class="chosen">
          {nodeSentence(node)}. Its last log index is {node.lastIndex}, and its commit index is{" "}
          {node.commitIndex}. {name && <code>{name}</code>}
        </p>
      )}
    </section>
  );
}

export function IncidentPage({ report }: { readonly report: IncidentReport }): JSX.Element {
  const player = usePlayer(report);
  const [isOn, setOn] = useShortcuts(playerShortcuts(player));
  const { nowMs, speed, isBackwards, reverse, share } = player;
  const picture = pictureOf(report, { nowMs, shownMs: speed * VISIBLE_MS });
  const [from, until] = [0, report.durationMs].map((atMs) => dayAndTime(report.startsAtMs + atMs));
  const names = report.nodes.filter(({ name }) => name !== "");
  return (
    <main class="incident">
      <div class="overview">
        <header class="top">
          <h1>Incident report</h1>
          <p>
            {from} to {until!.replace(from!.slice(0, 11), "")} UTC
            {names.map(({ id, name }) => ` · node ${id} is ${name}`)}
          </p>
        </header>
        <Summary {...player} />
        <Timeline {...player} />
        <Cluster player={player} picture={picture} />
      </div>
      <div class="beside">
        <EventList {...player} />
        <div class="row">
          <ShareButton share={share} command="raft incident show FILE --html PAGE" />
        </div>
      </div>
      <Panel title="Raft logs">
        <Logs picture={picture} columnsMax={ENTRIES_MAX} />
      </Panel>
      {useMemo(() => <Contents report={report} />, [report])}
      <ShortcutList keys={keys} isOn={isOn} setOn={setOn} />
      <TimeBar
        {...{ ...player, speeds }}
        stepNames={["Previous event", "Next event"]}
        isAtStart={nowMs === 0}
        time={timeOfDay(report.startsAtMs + nowMs)}
      >
        <button type="button" aria-pressed={isBackwards} aria-keyshortcuts="B" onClick={reverse}>
          Backwards
        </button>
        <Slider {...player} />
      </TimeBar>
    </main>
  );
}
