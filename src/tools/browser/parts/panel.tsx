/**
 * A page section with a heading and, optionally, the equivalent CLI command.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useId } from "preact/hooks";
import { Command } from "./command.tsx";
import "./panel.css";

export interface PanelProps {
  readonly title: string;
  readonly command?: string;
  /** Buttons shown next to the heading. */
  readonly actions?: ComponentChildren;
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
