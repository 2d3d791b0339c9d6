/**
 * Single-key keyboard shortcuts, and the list that documents them. Users can turn the shortcuts
 * off, because they can conflict with voice control or with the user's own key bindings.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** True if the focused element handles this key itself. */
function isHandledByTarget({ key, target }: KeyboardEvent): boolean {
  if (!(target instanceof Element)) return false;
  if (target.matches("input[type=text]")) return true;
  if (target.matches("select")) return !/^[a-z]$/i.test(key);
  // Arrow keys scroll the log table (`role=group`) when it is wider than the page.
  if (key.startsWith("Arrow")) return target.matches("input, [role=group]");
  return key === " " && target.matches("input, button, summary, a");
}

/** Returns the action for a key, or undefined if the key is not a shortcut. */
export type ShortcutHandlers = (key: string) => (() => void) | undefined;

/** Returns whether the shortcuts are enabled, and a function that changes this. */
export function useShortcuts(effectOf: ShortcutHandlers): [boolean, (isOn: boolean) => void] {
  const [isOn, setOn] = useState(true);
  const newest = useRef(effectOf);
  newest.current = effectOf;
  // A layout effect runs before the first paint, so an early key press is not lost.
  useLayoutEffect(() => {
    if (!isOn) return;
    const listen = (event: KeyboardEvent) => {
      if (event.defaultPrevented || event.ctrlKey || event.altKey || event.metaKey) return;
      const effect = isHandledByTarget(event) ? undefined : newest.current(event.key);
      if (effect === undefined) return;
      event.preventDefault();
      if (!event.repeat || event.key.startsWith("Arrow")) effect();
    };
    // A control keeps the focus after a mouse click, but space must not repeat that click. If the
    // user has reached the control with the keyboard, space activates it as usual.
    let clicked: Element | null = null;
    const noteClick = ({ detail }: MouseEvent) => {
      const focused = document.activeElement;
      clicked = detail > 0 && !focused?.matches("input, select") ? focused : null;
    };
    const interceptSpace = (event: KeyboardEvent) => {
      if (event.key === "Tab") clicked = null;
      const effect = event.key === " " && event.target === clicked && newest.current(event.key);
      if (!effect) return;
      event.preventDefault();
      event.stopPropagation();
      if (!event.repeat) effect();
    };
    const end = new AbortController();
    const { signal } = end;
    addEventListener("click", noteClick, { signal });
    addEventListener("keydown", interceptSpace, { signal, capture: true });
    addEventListener("keydown", listen, { signal });
    return () => end.abort();
  }, [isOn]);
  return [isOn, setOn];
}

/** Hidden from screen readers, because the button declares its shortcut itself. */
export function Key({ name }: { readonly name: string }): JSX.Element {
  return <kbd aria-hidden="true">{name}</kbd>;
}

export interface ShortcutListProps {
  readonly keys: readonly (readonly [key: string, summary: string])[];
  readonly isOn: boolean;
  readonly setOn: (isOn: boolean) => void;
}

export function ShortcutList({ keys, isOn, setOn }: ShortcutListProps): JSX.Element {
  return (
    <details class="keys">
      <summary>Keys</summary>
      <label>
        <input
          type="checkbox"
          checked={isOn}
          onChange={({ currentTarget }) => setOn(currentTarget.checked)}
        />{" "}
        Use these keys
      </label>
      <dl>
        {keys.map(([key, summary]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{summary}</dd>
          </div>
        ))}
      </dl>
    </details>
  );
}
