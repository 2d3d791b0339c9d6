/**
 * Reminds the operator of the settings that a new server does not receive from its cluster. Only
 * the leader writes backups, so a server without them looks healthy until it is elected.
 *
 * @module
 */
import { isAddNodeStep, isWitnessStep } from "./legacy_text.ts";

export const COPY_SETTINGS_FIX =
  "copy the cluster's API and backup settings, such as --api and --backup, to each new server";

/** Appends the reminder if one of the steps adds or replaces a server. */
export function withSettingsReminder(steps: readonly string[]): readonly string[] {
  const addsNode = steps.some(isAddNodeStep);
  // A witness serves no API and writes no backups.
  const isWitness = steps.some(isWitnessStep);
  if (!addsNode || isWitness || steps.includes(COPY_SETTINGS_FIX)) return steps;
  return [...steps, COPY_SETTINGS_FIX];
}
