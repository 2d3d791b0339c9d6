/**
 * The health headline of the live page, and the panels that list problems with their fixes.
 *
 * @module
 */
import type { JSX } from "preact";
import { Command } from "../../parts/command.tsx";
import { Panel } from "../../parts/panel.tsx";
import { SteadyText } from "../../parts/steady_text.tsx";
import {
  type ClusterSituation,
  extractCommands,
  type Remedy,
  type SituationTone,
} from "../situation.ts";
import "./headline.css";

/** The height is the same in every state, so that the drawing below does not move. */
export function Headline(
  { tone, headline, impact }: Omit<ClusterSituation, "problems">,
): JSX.Element {
  return (
    <div class={`headline ${tone}`}>
      <svg viewBox="0 0 24 24" aria-hidden="true">
        <circle cx="12" cy="12" r="11" />
        <path d={icons[tone]} />
      </svg>
      <h1>
        <SteadyText text={withNonBreakingNodeIds(headline)} />
      </h1>
      <p>
        <SteadyText text={impact} />
      </p>
    </div>
  );
}

/** Prevents a line break between "node" and the node id. */
function withNonBreakingNodeIds(headline: string): string {
  return headline.replace(/(nodes?) (?=\d)/gi, "$1\u00a0");
}

/** A check mark, an exclamation mark, three dots and a cross. */
const icons: Readonly<Record<SituationTone, string>> = {
  well: "M7 12.5l3.5 3.5L17 8.5",
  warning: "M12 6v7.5M12 17v.5",
  waiting: "M7 12h.01M12 12h.01M17 12h.01",
  alarm: "M8 8l8 8M16 8l-8 8",
};

export function Problems(
  { problems, tone }: Pick<ClusterSituation, "problems" | "tone">,
): JSX.Element | null {
  if (problems.length === 0) return null;
  return (
    <Panel title="To do" class={`troubles ${tone}`}>
      <ul>
        {problems.map(({ key, description, remedies }) => (
          <li key={key}>
            <p>{description}</p>
            <Remedies remedies={remedies} />
          </li>
        ))}
      </ul>
    </Panel>
  );
}

export function Notes({ notes }: { readonly notes: readonly string[] }): JSX.Element | null {
  if (notes.length === 0) return null;
  return (
    <Panel title="Notes" class="notes">
      <ul>
        {notes.map((note) => (
          <li key={note}>
            <p>{note}</p>
            <Remedies remedies={extractCommands(note).map((command) => ({ text: "", command }))} />
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function Remedies({ remedies }: { readonly remedies: readonly Remedy[] }): JSX.Element {
  return (
    <>
      {remedies.map(({ text, command }) => (
        <div key={command ?? text} class="remedy">
          {text !== "" && <span>{text}</span>}
          {command !== null && <Command text={command} />}
        </div>
      ))}
    </>
  );
}
