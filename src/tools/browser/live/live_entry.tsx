/**
 * The entry point of the live page, which shows the running cluster as the page's server sees it.
 *
 * @module
 */
import { type JSX, render } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import { Announcement } from "../parts/announcement.tsx";
import { Panel } from "../parts/panel.tsx";
import { Ring } from "../parts/ring.tsx";
import { useFeed } from "./feed.ts";
import { Headline, Notes, Problems } from "./headline.tsx";
import { LiveLogs } from "./live_logs.tsx";
import { Members } from "./members.tsx";
import { NodeDetails } from "./node_details.tsx";
import { Numbers } from "./numbers.tsx";
import { Observer, type PageState } from "./observer.ts";
import { atCluster, leaderOf, otherNotes, serverDown } from "./situation.ts";
import { Changes, Events, timeOf, TokenForm } from "./event_panels.tsx";
import { useTab } from "./tab.ts";
import { useToken } from "./token.ts";
import "../parts/theme.css";
import "./live.css";

function Page(): JSX.Element {
  const [token, setToken] = useToken();
  const observer = useMemo(() => new Observer(), []);
  const { newest, isSilent } = useFeed(token, (view) => observer.take(view));
  const headline = isSilent
    ? "The server of this page is unreachable"
    : newest?.situation.headline ?? "Connecting to the cluster";
  useTab(headline, isSilent ? "waiting" : newest?.situation.tone ?? "waiting");
  return (
    <>
      <header class="top">
        <b>Raft</b>
        <span>{newest?.view.clusterName}</span>
        <a href="learn">Learn how it works</a>
      </header>
      <Announcement text={headline} />
      <main>
        {newest === null
          ? (
            <Headline
              tone="waiting"
              headline={headline}
              meaning="This page retries automatically."
            />
          )
          : <Cluster seen={newest} {...{ isSilent, token, setToken }} />}
      </main>
    </>
  );
}

interface ClusterProps {
  readonly seen: PageState;
  readonly isSilent: boolean;
  readonly token: string;
  readonly setToken: (token: string) => void;
}

function Cluster({ seen, isSilent, token, setToken }: ClusterProps): JSX.Element {
  const { view, picture, samples, entriesPerBox } = seen;
  const situation = isSilent
    ? serverDown(view, timeOf(view.atMs))
    : { ...seen.situation, meaning: `${seen.situation.meaning} ${termText(view)}` };
  const [selected, setSelected] = useState<number | null>(null);
  const commandFor = (command: string) => atCluster(command, view);
  const [follow, watch] = [commandFor("raft events --follow"), commandFor("raft watch")];
  return (
    <>
      <Headline {...situation} />
      <div class={isSilent ? "parts old" : "parts"}>
        <div class="column">
          <Panel title="The cluster" command={commandFor("raft status")} class="cluster">
            <Ring
              picture={picture}
              selected={selected}
              onSelect={(id) => setSelected(id === selected ? null : id)}
              now={() => performance.now()}
            />
            {selected === null
              ? <p class="hint">Select a node to see its details.</p>
              : <NodeDetails view={view} id={selected} />}
          </Panel>
          <Members view={view} command={commandFor("raft member ls")} />
        </div>
        <div class="column">
          <LiveLogs {...{ view, picture, entriesPerBox }} />
          <Problems {...situation} />
          <Notes notes={otherNotes(view)} />
          <Numbers samples={samples} selected={selected} command={commandFor("raft top")} />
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
      </div>
    </>
  );
}

/** Describes the current term, with the time of the election if the events include it. */
function termText(view: LiveView): string {
  const leader = leaderOf(view);
  const elected = view.events?.findLast(({ name }) => name === "leader");
  if (leader === null) return "";
  const since = elected?.nodes.includes(leader.id) ? ` since ${timeOf(elected.atMs)}` : "";
  return `Term ${leader.status!.term}${since}.`;
}

render(<Page />, document.body);
