/**
 * A notice that a person should know, set apart from the rest.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import "./notice.css";

const signs = { alarm: "!", note: "i", good: "✓" } as const;

interface NoticeProps {
  /** An alarm is to be acted upon, a note is to be known, and what is good is solved. */
  readonly kind: keyof typeof signs;
  readonly children: ComponentChildren;
}

export function Notice({ kind, children }: NoticeProps): JSX.Element {
  return (
    <div class={`notice ${kind}`}>
      <span class="sign" aria-hidden="true">{signs[kind]}</span>
      <div>{children}</div>
    </div>
  );
}
