/**
 * The parts of an incident's page that are read: its summary, its moments, and what its file holds.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { type Story, WEIGHTS } from "../../incident/story/story.ts";
import { dayAndTime, timeOfDay } from "../../incident/story/wording.ts";
import { Panel } from "../parts/panel.tsx";
import { countUntil } from "./axis.ts";
import type { Player } from "./use_player.ts";

/** The impact and its cause, then the episodes. The list is scrolled to the main episode. */
export function Summary({ story, play }: Player): JSX.Element {
  const { startsAtMs, headline, verdict, episodes } = story;
  const list = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const main = list.current?.querySelector<HTMLElement>(".is-main");
    if (main) list.current!.scrollTop = main.offsetTop;
  }, [story]);
  return useMemo(() => (
    <section class="summary panel" aria-label="Summary">
      <h2 class="headline">{headline}</h2>
      <p class="verdict">{verdict.slice(headline.length)}</p>
      <div class="episodes" ref={list}>
        {episodes.map((episode, key) => {
          const time = dayAndTime(startsAtMs + episode.span[0]);
          const start = () => {
            play(episode);
            document.querySelector(".timeline")!.scrollIntoView({ block: "nearest" });
          };
          const classes = [
            episode.weight >= WEIGHTS.trouble && "is-trouble",
            episode.isMain && "is-main",
          ];
          return (
            <article key={key} class={classes.filter(Boolean).join(" ")}>
              <header>
                <h3>{time}</h3>
                <button type="button" aria-label={`Play this: ${time}`} onClick={start}>
                  <span aria-hidden="true">▶</span> Play this
                </button>
              </header>
              <ul>
                {episode.sentences.map((sentence, key) => (
                  <li key={key} class={sentence === episode.gist ? "gist" : ""}>{sentence}</li>
                ))}
              </ul>
            </article>
          );
        })}
      </div>
    </section>
  ), [story]);
}

/** All moments; the last one that has come is marked, and kept in view. */
export function Moments({ story: { moments, startsAtMs }, nowMs, seek }: Player): JSX.Element {
  const list = useRef<HTMLOListElement>(null);
  const count = countUntil(moments, nowMs, ({ atMs }) => atMs);
  const currentMs = moments[count - 1]?.atMs;
  useLayoutEffect(() => {
    const all = list.current!;
    const item = all.querySelector<HTMLElement>("[aria-current]");
    const top = (item?.offsetTop ?? 0) - all.scrollTop;
    const isInView = top >= 0 && top + (item?.offsetHeight ?? 0) <= all.clientHeight;
    // Only the list is scrolled, never the page.
    if (!isInView) all.scrollTop += top - all.clientHeight / 4;
  }, [count]);
  return useMemo(() => (
    <Panel class="moments" title="Moments">
      <ol ref={list}>
        {moments.map(({ atMs, weight, text }, key) => (
          <li key={key}>
            <button
              type="button"
              class={`weight-${weight}`}
              aria-current={atMs === currentMs ? "time" : undefined}
              tabIndex={key === Math.max(0, count - 1) ? 0 : -1}
              onClick={() => seek(atMs)}
            >
              <time>{timeOfDay(startsAtMs + atMs)}</time> <span>{text}</span>
            </button>
          </li>
        ))}
      </ol>
    </Panel>
  ), [moments, count]);
}

/** What somebody wants to know before they give the file away, or trust it. */
export function Contents({ story }: { readonly story: Story }): JSX.Element {
  const { nodes, limits, messages, messagesCount } = story;
  const named = nodes.filter(({ name }) => name !== "");
  return (
    <Panel class="contents" title="What this file holds, and what not">
      <p>
        <b>It holds</b>{" "}
        what each node's Raft core was told and what it did: ids of nodes, terms, votes, indexes,
        times, versions, and how many writes of what size there were.
      </p>
      <p>
        <b>It does not hold</b> keys, values, paths, certificates or the names of people
        {named.length > 0 ? ". It was saved with these addresses:" : ", nor any address."}
      </p>
      {named.length > 0 && (
        <ul>
          {named.map(({ id, name }) => (
            <li key={id}>
              Node {id}: <code>{name}</code>
            </li>
          ))}
        </ul>
      )}
      <ul>
        {limits.map((limit) => <li key={limit}>{limit}</li>)}
        <li>
          Times are in UTC, as most of the machines had it. The order is exact; times across nodes
          may be off by as long as a message takes.
        </li>
        <li>
          {messages.length < messagesCount &&
            `Calm traffic is thinned: ${messages.length.toLocaleString("en")} of ` +
              `${messagesCount.toLocaleString("en")} messages are drawn, first of all votes and ` +
              "those around moments. "}
          A message that is too fast to be seen is drawn slower: choose a lower speed to see it as
          it was. One that fades was lost, or went to a node that did not record.
        </li>
      </ul>
    </Panel>
  );
}
