/**
 * The entry point of the live page, which shows the running cluster as the page's server sees it.
 *
 * @module
 */
import { type JSX, render } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { Announcement } from "../parts/announcement.tsx";
import { SqlView } from "./data/sql_view.tsx";
import { StateView } from "./data/state_view.tsx";
import { formatTimeOfDay } from "./panels/event_panels.tsx";
import { useFeed } from "./feed.ts";
import { Headline } from "./panels/headline.tsx";
import { keepFocusIn } from "./keep_focus.ts";
import { KeyView } from "./keys/key_view.tsx";
import { LevelView } from "./keys/level_view.tsx";
import type { KeysProps } from "./keys/loaded.tsx";
import { LocksView } from "./keys/locks_view.tsx";
import { Observer, type PageState } from "./observer.ts";
import { Overview } from "./panels/overview.tsx";
import { PageContext, useSharedState } from "./page_context.ts";
import { RaftView } from "./panels/raft_view.tsx";
import { linkTo, type Route, useRoute } from "./route.ts";
import { leaderOf, serverDownSituation, withEndpoints } from "./situation.ts";
import { useTabStatus } from "./tab.ts";
import { useToken } from "./token.ts";
import "../parts/theme.css";
import "./live.css";

/** The title of each view, by its name in the URL. */
const VIEWS = new Map([
  ["", "Overview"],
  ["raft", "Raft"],
  ["sql", "SQL"],
  ["state", "State"],
  ["keys", "Keys"],
  ["locks", "Locks and jobs"],
]);

function Page(): JSX.Element {
  const [token, setToken] = useToken();
  const route = useRoute();
  const observer = useMemo(() => new Observer(), []);
  const { newest, sentToken, isUnreachable } = useFeed(token, (view) => observer.update(view));
  const headline = isUnreachable
    ? "The server of this page is unreachable"
    : newest?.situation.headline ?? "Connecting to the cluster";
  useTabStatus(headline, isUnreachable ? "waiting" : newest?.situation.tone ?? "waiting");
  const current = VIEWS.has(route.view) ? route.view : "";
  const hasNoKeys = newest?.view.members
    .some(({ id, activity }) => id !== newest.view.witness?.id && activity?.usage?.store === null);
  const runsSql = newest?.view.members.some(({ status }) => status?.runsSql);
  const hidden = [
    ...hasNoKeys ? ["keys", "locks"] : [],
    ...runsSql ? [] : ["sql"],
    ...hasNoKeys && !runsSql ? [] : ["state"],
  ];
  const views = [...VIEWS].filter(([view]) => !hidden.includes(view));
  // The tab of another view returns to the user's last position in that view.
  const lastRoutes = useMemo(() => new Map<string, Route>(), []);
  lastRoutes.set(route.view, route);
  const tabLink = (view: string): string =>
    linkTo(view === current ? { view } : lastRoutes.get(view) ?? { view });
  const main = useRef<HTMLElement>(null);
  useLayoutEffect(() => keepFocusIn(main.current!), []);
  return (
    <>
      <header class="top">
        <b>Raft</b>
        <span>{newest?.view.clusterName}</span>
        <nav aria-label="Views">
          {views.map(([view, title]) => (
            <a key={view} href={tabLink(view)} aria-current={view === current && "page"}>
              {title}
            </a>
          ))}
        </nav>
        <a href="learn">Learn how it works</a>
      </header>
      <Announcement text={headline} />
      <main class={`view-${current || "overview"}`} ref={main} tabIndex={-1}>
        {newest === null
          ? (
            <Headline
              tone="waiting"
              headline={headline}
              impact="This page retries automatically."
            />
          )
          : (
            <Cluster
              pageState={newest}
              {...{ isUnreachable, route, token, sentToken, setToken }}
            />
          )}
      </main>
    </>
  );
}

interface ClusterProps extends KeysProps {
  readonly pageState: PageState;
  readonly isUnreachable: boolean;
  /** The token with which `pageState` was requested. */
  readonly sentToken: string;
}

function Cluster({ pageState, isUnreachable, sentToken, ...props }: ClusterProps): JSX.Element {
  const { view } = pageState;
  const situation = isUnreachable
    ? serverDownSituation(view, formatTimeOfDay(view.atMs))
    : { ...pageState.situation, impact: `${pageState.situation.impact} ${termText(view)}` };
  const state = { ...pageState, situation };
  const shared = useSharedState(view, isUnreachable);
  return (
    <PageContext.Provider value={shared}>
      <Headline {...situation} />
      <div class={isUnreachable ? "content old" : "content"}>
        {renderRoute(state, props, sentToken)}
      </div>
    </PageContext.Provider>
  );
}

function renderRoute(state: PageState, props: KeysProps, sentToken: string): JSX.Element {
  const { route, setToken } = props;
  const toCommand = (command: string) => withEndpoints(command, state.view);
  switch (route.view) {
    case "sql":
      return <SqlView {...props} toCommand={toCommand} />;
    case "state":
      return <StateView {...props} toCommand={toCommand} />;
    case "raft":
      return <RaftView state={state} />;
    case "keys":
      return route.key === "" ? <LevelView {...props} /> : <KeyView {...props} />;
    case "locks":
      return <LocksView {...props} />;
    default:
      return <Overview state={state} token={sentToken} setToken={setToken} />;
  }
}

/** Describes the current term, with the time of the election if the events include it. */
function termText(view: LiveView): string {
  const leader = leaderOf(view);
  if (leader === null) return "";
  const { term } = leader.status!;
  const elected = view.events?.findLast(({ electedTerm }) => electedTerm === term);
  const since = elected ? ` since ${formatTimeOfDay(elected.atMs)}` : "";
  return `Term ${term}${since}.`;
}

render(<Page />, document.body);
