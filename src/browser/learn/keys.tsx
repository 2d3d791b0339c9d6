/**
 * Single keys for what the buttons do, and the list of them. They can be switched off, for whoever
 * speaks to the computer, or has keys of their own.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Deed, healing, nodeDeeds, perform, proposing } from "./deeds.ts";
import type { LearnSession } from "./learn_session.ts";
import type { OpenSession } from "./use_session.ts";

const deeds: readonly Deed[] = [...nodeDeeds, healing, proposing];

/** What a key does to the session; undefined for a key that does nothing. */
function effectOf(key: string): ((session: LearnSession) => void) | undefined {
  const deed = deeds.find((deed) => deed.key === key.toUpperCase());
  if (deed !== undefined) return (session) => perform(deed, session);
  if (/^[1-9]$/.test(key)) {
    return (session) => {
      const isThere = session.facts.picture.nodes.some(({ id }) => id === Number(key));
      if (isThere) session.chosen = Number(key);
    };
  }
  if (key === "ArrowLeft") return (session) => session.step(-1);
  if (key === "ArrowRight") return (session) => session.step(1);
  if (key === " " || key.toUpperCase() === "P") {
    return (session) => session.isPlaying = !session.isPlaying;
  }
  return undefined;
}

/** Whether the key means something to the element that has the focus. */
function isTaken({ key, target }: KeyboardEvent): boolean {
  if (!(target instanceof Element)) return false;
  if (target.matches("input[type=text]")) return true;
  if (target.matches("select")) return !/^[a-z]$/i.test(key);
  // Logs that are wider than the page are scrolled.
  if (key.startsWith("Arrow")) return target.matches("input, [role=group]");
  return key === " " && target.matches("input, button, summary, a");
}

/** Listens to the keys; tells whether it does, and lets that be changed. */
export function useKeys({ change }: OpenSession): [boolean, (isOn: boolean) => void] {
  const [isOn, setOn] = useState(true);
  const newest = useRef(change);
  newest.current = change;
  // The first key counts, however soon it comes.
  useLayoutEffect(() => {
    if (!isOn) return;
    const listen = (event: KeyboardEvent) => {
      if (event.defaultPrevented || event.ctrlKey || event.altKey || event.metaKey) return;
      const effect = isTaken(event) ? undefined : effectOf(event.key);
      if (effect === undefined) return;
      event.preventDefault();
      // Whoever holds a key down steps on and on, and does anything else once.
      if (!event.repeat || event.key.startsWith("Arrow")) newest.current(effect);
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

const others = [
  ["1 to 9", "Choose a node"],
  ["P or space", "Play, pause"],
  ["← →", "Step back and forward"],
] as const;

/** What to draw. */
export interface KeyListProps {
  readonly isOn: boolean;
  readonly setOn: (isOn: boolean) => void;
}

/** The list of the keys. */
export function KeyList({ isOn, setOn }: KeyListProps): JSX.Element {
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
        {[...others, ...deeds.map(({ key, summary }) => [key, summary] as const)].map((
          [key, summary],
        ) => (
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
