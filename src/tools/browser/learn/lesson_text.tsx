/**
 * Renders the text of a lesson: the paragraphs revealed so far, the task, and the conclusion.
 *
 * @module
 */
import type { JSX } from "preact";
import type { Lesson, Markup } from "./lesson.ts";
import { lessons } from "./lessons.ts";
import type { LearnSession } from "./learn_session.ts";
import { ShareButton } from "../parts/share_button.tsx";
import type { OpenSession } from "./use_session.ts";

const PAPER = "https://raft.github.io/raft.pdf";

function MarkupText({ markup }: { readonly markup: Markup }): JSX.Element {
  return (
    <>{markup.split("*").map((part, at) => at % 2 === 0 ? part : <dfn key={at}>{part}</dfn>)}</>
  );
}

function Task({ session }: { readonly session: LearnSession }): JSX.Element | null {
  const { goal } = session.lesson;
  if (goal === null) return null;
  return (
    <section class={session.isSolved ? "task is-solved" : "task"}>
      <h3>{session.isSolved ? "✓ Solved" : "Your task"}</h3>
      <p>
        <MarkupText markup={goal.task} />
      </p>
      {!session.isSolved && (
        <details>
          <summary>Hint</summary>
          <p>
            <MarkupText markup={goal.hint} />
          </p>
        </details>
      )}
      <div role="status">
        {session.isSolved && (
          <p>
            <span class="unseen">Solved.</span> <MarkupText markup={goal.conclusion} />
          </p>
        )}
      </div>
      {session.isSolved && <NextLessonLink lesson={session.lesson} />}
    </section>
  );
}

function NextLessonLink({ lesson }: { readonly lesson: Lesson }): JSX.Element | null {
  const next = lessons[lessons.indexOf(lesson) + 1];
  if (next === undefined) return null;
  return (
    <p>
      <a class="main next" href={`#${next.id}`}>
        Next: {next.title} <span aria-hidden="true">→</span>
      </a>
    </p>
  );
}

export function LessonText(open: OpenSession): JSX.Element {
  const { session, restart } = open;
  const { lesson } = session;
  const { section, title } = lesson.paper;
  return (
    <section class="lesson" aria-labelledby="question">
      <div aria-live="polite">
        {lesson.notes.filter((note) => session.revealedNotes.has(note)).map(({ text }) => (
          <p key={text}>
            <MarkupText markup={text} />
          </p>
        ))}
      </div>
      <Task session={session} />
      <p class="paper">
        <a href={PAPER} target="_blank" rel="noreferrer">The Raft paper</a>: §{section}, {title}
      </p>
      <div class="row">
        <button type="button" onClick={restart}>Start over</button>
        <ShareButton share={open.share} command="raft learn" />
      </div>
    </section>
  );
}
