/**
 * A highlighted box for an important message.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import "./notice.css";

const icons = { alarm: "!", note: "i" } as const;

export function Notice(
  { kind, children }: { readonly kind: keyof typeof icons; readonly children: ComponentChildren },
): JSX.Element {
  return (
    <div class={`notice ${kind}`}>
      <span class="sign" aria-hidden="true">{icons[kind]}</span>
      <div>{children}</div>
    </div>
  );
}
