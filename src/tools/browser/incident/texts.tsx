/**
 * The text panels of the incident page.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type IncidentReport, WEIGHTS } from "../../incident/report/report.ts";
import { dayAndTime, timeOfDay } from "../../incident/report/wording.ts";
import { Panel } from "../parts/panel.tsx";
import { countUntil } from "../parts/count_until.ts";
import type { Player } from "./use_player.ts";

/**
 * Shows the impact and its cause, followed by the events of the main episode. Each other episode
 * (a group of related events) gets one sentence.
 */
export function Summary({ report, play }: Player): JSX.Element {
  const { startsAtMs, headline, verdict, episodes } = report;
  const mainFirst = episodes.toSorted((a, b) => Number(b.isMain) - Number(a.isMain));
  return useMemo(() => (
    <section class="summary panel" aria-label="Summary">
      <h2 class="headline">{headline}</h2>
      <p class="verdict">{verdict.slice(headline.length)}</p>
      <div class="episodes">
        {mainFirst.map((episode, key) => {
          const time = dayAndTime(startsAtMs + episode.span[0]);
          const start = () => {
            play(episode);
            document.querySelector(".timeline")!.scrollIntoView({ block: "nearest" });
          };
          const sentences = episode.isMain
            ? episode.sentences.filter((sentence) => !verdict.includes(sentence))
            : [episode.gist];
          return (
            <article key={key} class={episode.weight >= WEIGHTS.trouble ? "is-trouble" : ""}>
              <header>
                <h3>{time}</h3>
                <button type="button" aria-label={`Play this: ${time}`} onClick={start}>
                  <span aria-hidden="true">▶</span> Play this
                </button>
              </header>
              <ul>
                {sentences.map((sentence, key) => <li key={key}>{sentence}</li>)}
              </ul>
            </article>
          );
        })}
      </div>
    </section>
  ), [report]);
}

/** Lists all events on request, and keeps the current one in view. */
export function EventList({ report: { moments, startsAtMs }, nowMs, seek }: Player): JSX.Element {
  const list = useRef<HTMLOListElement>(null);
  const [isOpen, setOpen] = useState(false);
  const count = countUntil(moments, nowMs, ({ atMs }) => atMs);
  const currentMs = moments[count - 1]?.atMs;
  useLayoutEffect(() => {
    const all = list.current!;
    const item = all.querySelector<HTMLElement>("[aria-current]");
    const top = (item?.offsetTop ?? 0) - all.scrollTop;
    const isInView = top >= 0 && top + (item?.offsetHeight ?? 0) <= all.clientHeight;
    // Scroll only the list, never the page.
    if (!isInView) all.scrollTop += top - all.clientHeight / 4;
    if (all.querySelector(":focus:not([aria-current])")) item?.focus({ preventScroll: true });
  }, [count, isOpen]);
  return useMemo(
    () => (
      <details
        class="moments panel"
        onToggle={({ currentTarget }) => setOpen(currentTarget.open)}
      >
        <summary>All events ({moments.length})</summary>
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
      </details>
    ),
    [moments, count],
  );
}

/** Helps the user decide whether to share the file and how far to trust it. */
export function Contents({ report }: { readonly report: IncidentReport }): JSX.Element {
  const { nodes, limits, messages, messagesCount } = report;
  const named = nodes.filter(({ name }) => name !== "");
  return (
    <Panel class="contents" title="What this file contains">
      <p>
        <b>It contains</b>{" "}
        the inputs and outputs of each node's Raft core: node ids, terms, votes, log indexes, times,
        versions, and the number and size of writes.
      </p>
      <p>
        <b>It does not contain</b> keys, values, paths, certificates or user names
        {named.length > 0 ? ". It was saved with these addresses:" : ". It contains no addresses."}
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
          Times are in UTC and follow the clocks of most machines. The order of events is exact.
          Times on different nodes can differ by up to the network delay.
        </li>
        <li>
          {messages.length < messagesCount &&
            `Routine traffic is sampled: ${messages.length.toLocaleString("en")} of ` +
              `${messagesCount.toLocaleString("en")} messages are shown. Votes and messages ` +
              "near events have priority. "}
          Fast messages are slowed down so that you can see them. Choose a lower speed to see their
          real timing. A message that fades out was lost, or its receiver was not recording.
        </li>
      </ul>
    </Panel>
  );
}
