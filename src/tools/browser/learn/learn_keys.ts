/**
 * The keyboard shortcuts of the tutorial.
 *
 * @module
 */
import type { KeyEffects, KeyListProps } from "../parts/keys.tsx";
import { type Deed, healing, nodeDeeds, perform, proposing } from "./deeds.ts";
import type { LearnSession } from "./learn_session.ts";
import type { OpenSession } from "./use_session.ts";

const deeds: readonly Deed[] = [...nodeDeeds, healing, proposing];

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

export function keyEffectsOf({ change }: OpenSession): KeyEffects {
  return (key) => {
    const effect = effectOf(key);
    return effect && (() => change(effect));
  };
}

export const learnKeys: KeyListProps["keys"] = [
  ["1 to 9", "Select a node"],
  ["P or space", "Play, pause"],
  ["← →", "Step back and forward"],
  ...deeds.map(({ key, summary }) => [key, summary] as const),
];
