/**
 * The navigation between lessons. Each lesson has its own URL, so the browser's Back button works.
 *
 * @module
 */
import type { JSX } from "preact";
import type { Lesson } from "./lesson.ts";
import { lessons } from "./lessons.ts";

export interface LessonListProps {
  readonly current: Lesson;
  readonly solved: ReadonlySet<string>;
}

export function LessonList({ current, solved }: LessonListProps): JSX.Element {
  return (
    <nav aria-label="Lessons">
      <ol class="lessons">
        {lessons.map((lesson, at) => (
          <li key={lesson.id} class={solved.has(lesson.id) ? "is-solved" : ""}>
            <a href={`#${lesson.id}`} aria-current={lesson === current ? "page" : undefined}>
              <span class="number" aria-hidden="true">{solved.has(lesson.id) ? "✓" : at + 1}</span>
              <span class="title">{lesson.title}</span>
              {solved.has(lesson.id) && <span class="unseen">, solved</span>}
            </a>
          </li>
        ))}
      </ol>
    </nav>
  );
}
