/**
 * Single keys for what the buttons do, and the list of them. They can be switched off, for whoever
 * speaks to the computer, or has keys of their own.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** Whether the key means something to the element that has the focus. */
function isTaken({ key, target }: KeyboardEvent): boolean {
  if (!(target instanceof Element)) return false;
  if (target.matches("input[type=text]")) return true;
  if (target.matches("select")) return !/^[a-z]$/i.test(key);
  // Logs that are wider than the page are scrolled.
  if (key.startsWith("Arrow")) return target.matches("input, [role=group]");
  return key === " " && target.matches("input, button, summary, a");
}

/** What a key does; undefined for a key that does nothing. */
export type KeyEffects = (key: string) => (() => void) | undefined;

/** Listens to the keys; tells whether it does, and lets that be changed. */
export function useKeys(effectOf: KeyEffects): [boolean, (isOn: boolean) => void] {
  const [isOn, setOn] = useState(true);
  const newest = useRef(effectOf);
  newest.current = effectOf;
  // The first key counts, however soon it comes.
  useLayoutEffect(() => {
    if (!isOn) return;
    const listen = (event: KeyboardEvent) => {
      if (event.defaultPrevented || event.ctrlKey || event.altKey || event.metaKey) return;
      const effect = isTaken(event) ? undefined : newest.current(event.key);
      if (effect === undefined) return;
      event.preventDefault();
      // Whoever holds a key down steps on and on, and does anything else once.
      if (!event.repeat || event.key.startsWith("Arrow")) effect();
    };
    addEventListener("keydown", listen);
    return () => removeEventListener("keydown", listen);
  }, [isOn]);
  return [isOn, setOn];
}

/** A key on its button, for the eye; screen readers are told by the button itself. */
export function Key({ name }: { readonly name: string }): JSX.Element {
  return <kbd aria-hidden="true">{name}</kbd>;
}

/** What to draw. */
export interface KeyListProps {
  readonly keys: readonly (readonly [key: string, summary: string])[];
  readonly isOn: boolean;
  readonly setOn: (isOn: boolean) => void;
}

/** The list of the keys. */
export function KeyList({ keys, isOn, setOn }: KeyListProps): JSX.Element {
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
