/**
 * The keyboard shortcuts of the tutorial.
 *
 * @module
 */
import type { ShortcutHandlers, ShortcutListProps } from "../parts/keys.tsx";
import { healAction, nodeActions, perform, sendAction, type UserAction } from "./user_actions.ts";
import type { LearnSession } from "./learn_session.ts";
import type { OpenSession } from "./use_session.ts";

const actions: readonly UserAction[] = [...nodeActions, healAction, sendAction];

function handlerForKey(key: string): ((session: LearnSession) => void) | undefined {
  const action = actions.find((action) => action.key === key.toUpperCase());
  if (action !== undefined) return (session) => perform(action, session);
  if (/^[1-9]$/.test(key)) {
    return (session) => {
      const exists = session.facts.picture.nodes.some(({ id }) => id === Number(key));
      if (exists) session.selectedNodeId = Number(key);
    };
  }
  if (key === "ArrowLeft") return (session) => session.step(-1);
  if (key === "ArrowRight") return (session) => session.step(1);
  if (key === " " || key.toUpperCase() === "P") {
    return (session) => session.isPlaying = !session.isPlaying;
  }
  return undefined;
}

export function shortcutHandlers({ updateSession }: OpenSession): ShortcutHandlers {
  return (key) => {
    const effect = handlerForKey(key);
    return effect && (() => updateSession(effect));
  };
}

export const learnKeys: ShortcutListProps["keys"] = [
  ["1 to 9", "Select a node"],
  ["P or space", "Play, pause"],
  ["← →", "Step back and forward"],
  ...actions.map(({ key, summary }) => [key, summary] as const),
];
