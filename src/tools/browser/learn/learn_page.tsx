/**
 * The tutorial page, which shows the text of a lesson next to its simulated cluster.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { Announcement } from "../parts/announcement.tsx";
import { ShortcutList, useShortcuts } from "../parts/keys.tsx";
import { Logs } from "../parts/logs.tsx";
import { Notice } from "../parts/notice.tsx";
import { Panel } from "../parts/panel.tsx";
import { Ring } from "../parts/ring/ring.tsx";
import { pictureSentence } from "../parts/sentences.ts";
import { SteadyText } from "../parts/steady_text.tsx";
import { Controls } from "./controls.tsx";
import { learnKeys, shortcutHandlers } from "./learn_keys.ts";
import type { Lesson } from "./lesson.ts";
import { LessonList } from "./lesson_list.tsx";
import { LessonText } from "./lesson_text.tsx";
import { formatSeconds, TimeControls } from "./time_controls.tsx";
import { type OpenSession, useSession } from "./use_session.ts";

const EVENTS_MAX = 30;

function EventList({ session, updateSession }: OpenSession): JSX.Element {
  const { startMs } = session.tape.scenario;
  const events = session.facts.events.filter(({ atMs }) => atMs >= startMs);
  const newest = events.slice(-EVENTS_MAX).reverse();
  return (
    <Panel class="happenings" title="What happened">
      {newest.length === 0 && <p>Nothing yet.</p>}
      <ol reversed>
        {newest.map(({ atMs, text }, position) => (
          <li key={events.length - position}>
            <button
              type="button"
              title="Go back to this moment"
              onClick={() => updateSession((session) => session.seek(atMs))}
            >
              <time>{formatSeconds(atMs - startMs)}</time>
              <span>{text}</span>
            </button>
          </li>
        ))}
      </ol>
    </Panel>
  );
}

/** The heading receives the focus when the user switches to another lesson. */
function Question({ lesson }: { readonly lesson: Lesson }): JSX.Element {
  const heading = useRef<HTMLHeadingElement>(null);
  const isFirst = useRef(true);
  useEffect(() => {
    document.title = `${lesson.title}: learn Raft`;
    if (!isFirst.current) {
      heading.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    }
    isFirst.current = false;
  }, [lesson]);
  return <h2 id="question" tabIndex={-1} ref={heading}>{lesson.question}</h2>;
}

export function LearnPage(): JSX.Element {
  const open = useSession();
  const [isOn, setOn] = useShortcuts(shortcutHandlers(open));
  const { session, solved, linkError, updateSession } = open;
  const { violation, picture } = session.facts;
  const state = picture.nodes.every(({ role }) => role === "unreachable")
    ? "No member is running. Select a node and start it."
    : pictureSentence(picture);
  const alarm = violation === null
    ? linkError
    : "You found a bug in this program. Please report it and include a link to this moment: " +
      `${violation}`;
  return (
    <>
      <header class="top">
        <h1>Learn Raft</h1>
        <LessonList current={session.lesson} solved={solved} />
      </header>
      <main class={session.lesson.isAboutLogs ? "learn about-logs" : "learn"}>
        {alarm !== null && (
          <div class="alarm" role="alert">
            <Notice kind="alarm">{alarm}</Notice>
          </div>
        )}
        <div class="words">
          <Question lesson={session.lesson} />
          <LessonText key={session.lesson.id} {...open} />
          <ShortcutList keys={learnKeys} isOn={isOn} setOn={setOn} />
        </div>
        <div class="stage">
          <section class="world" aria-label="The cluster">
            <p class="state">
              <SteadyText text={state}>
                {session.isSolved && <span class="solved" aria-hidden="true">✓ Solved.</span>}
              </SteadyText>
            </p>
            <Announcement text={state} />
            <Ring
              picture={picture}
              selected={session.node}
              onSelect={(id) => updateSession((session) => session.selectedNodeId = id)}
            />
          </section>
          <TimeControls {...open} />
          <Panel class="all-logs" title="Raft logs">
            <Logs picture={picture} />
          </Panel>
        </div>
        <div class="side">
          <Controls {...open} />
          <EventList {...open} />
        </div>
      </main>
    </>
  );
}
