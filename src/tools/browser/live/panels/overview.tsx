/**
 * The view on which the live page opens: key figures, members, problems and the last hour's load.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ClusterPanel } from "./cluster_panel.tsx";
import { Changes, Events, TokenForm } from "./event_panels.tsx";
import { figuresOf, type KeyFigure } from "../figures.ts";
import { Notes, Problems } from "./headline.tsx";
import { LastHour } from "./last_hour.tsx";
import { Members } from "./members.tsx";
import type { PageState } from "../observer.ts";
import { otherNotes, withEndpoints } from "../situation.ts";
import "./overview.css";

interface OverviewProps {
  readonly state: PageState;
  readonly token: string;
  readonly setToken: (token: string) => void;
}

export function Overview({ state, token, setToken }: OverviewProps): JSX.Element {
  const { view, situation } = state;
  const [selected, setSelected] = useState<number | null>(null);
  const follow = withEndpoints("raft events --follow", view);
  const watch = withEndpoints("raft watch", view);
  return (
    <div class="overview">
      <dl class="figures">
        {figuresOf(view).map((figure) => <Tile key={figure.title} {...figure} />)}
      </dl>
      <div class="stack">
        <Members view={view} command={withEndpoints("raft member ls", view)} />
        <Problems {...situation} />
        <Notes notes={[...view.errorTexts ?? [], ...otherNotes(view)]} />
        <LastHour />
      </div>
      <ClusterPanel {...{ state, selected, setSelected }} />
      <div class="story">
        {view.events !== null && <Events events={view.events} command={follow} />}
        {view.changes !== null && <Changes changes={view.changes} command={watch} />}
        {view.refusal !== null && (
          <TokenForm
            title={view.events === null ? "Events and keys" : "Changed keys"}
            commands={view.events === null ? [follow, watch] : [watch]}
            refusal={view.refusal}
            takesToken={view.takesToken}
            token={token}
            onToken={setToken}
          />
        )}
      </div>
    </div>
  );
}

function Tile({ title, value, detail, tone, share }: KeyFigure): JSX.Element {
  return (
    <div class={`panel figure ${tone ?? ""}`}>
      <dt>{title}</dt>
      <dd>
        <b>{value}</b>
        <small>{detail}</small>
        {share !== undefined && (
          <span class="gauge" aria-hidden="true">
            <span style={{ width: `${100 * Math.min(1, share)}%` }} />
          </span>
        )}
      </dd>
    </div>
  );
}
