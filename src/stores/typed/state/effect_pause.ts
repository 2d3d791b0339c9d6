/**
 * Decides which effects an operator has paused. An _effect_ is a named action of a typed state
 * machine outside the cluster, such as sending an email. The last request to pause or resume an
 * effect decides, whether it names that effect or all effects.
 *
 * @module
 */
import type { EffectPause } from "../../../core/state_machine/machine_agenda.ts";

export const NO_PAUSE: EffectPause = { isAll: false, names: [] };

/**
 * True if the effect `name` is paused. `names` lists the paused effects. While all effects are
 * paused, it lists the exceptions instead.
 */
export function isPaused({ isAll, names }: EffectPause, name: string): boolean {
  const isListed = names.includes(name);
  return isAll ? !isListed : isListed;
}

/** Pauses or resumes one effect, or all effects if there is no name. */
export function withPaused(pause: EffectPause, pauses: boolean, name?: string): EffectPause {
  if (name === undefined) return { isAll: pauses, names: [] };
  const others = pause.names.filter((other) => other !== name);
  const mustBeListed = pause.isAll ? !pauses : pauses;
  return { isAll: pause.isAll, names: mustBeListed ? [...others, name] : others };
}

/** Returns null if no effect is paused. */
export function describePause({ isAll, names }: EffectPause): string | null {
  if (names.length === 0) return isAll ? "all effects are paused" : null;
  const list = names.map((name) => JSON.stringify(name)).join(", ");
  if (isAll) return `all effects except ${list} are paused`;
  return names.length === 1 ? `the effect ${list} is paused` : `the effects ${list} are paused`;
}
