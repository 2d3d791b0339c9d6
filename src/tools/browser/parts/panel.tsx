/**
 * A part of a page under a heading, with the command line that does the same.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useId } from "preact/hooks";
import { Command } from "./command.tsx";
import "./panel.css";

/** What a panel holds. */
export interface PanelProps {
  readonly title: string;
  /** The command line that does the same; without one there is none. */
  readonly command?: string;
  /** Buttons beside the heading. */
  readonly actions?: ComponentChildren;
  /** More classes, for its place on the page. */
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Panel({ title, command, actions, children, ...rest }: PanelProps): JSX.Element {
  const id = useId();
  return (
    <section class={`panel ${rest.class ?? ""}`} aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {actions}
      </header>
      {children}
      {command !== undefined && <Command text={command} />}
    </section>
  );
}
