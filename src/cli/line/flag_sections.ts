/**
 * Groups the flags of a command into sections for the help pages, the man page and the CLI
 * reference.
 *
 * @module
 */
import { globalSettings } from "../flags/global_settings.ts";
import { type SettingField, visibleFields } from "../flags/settings.ts";
import { startSettings } from "../flags/start_settings.ts";
import { startTopics } from "../flags/start_topics.ts";
import type { Command } from "../command.ts";
import { dataFlagOf } from "./data_flag.ts";

export interface FlagSection {
  /** The section heading, or null if the flags are not grouped. */
  readonly topic: string | null;
  readonly fields: readonly SettingField[];
}

/** Returns the visible flags of a command, without the global flags. */
export function shownFlags(command: Command): SettingField[] {
  return [...dataFlagOf(command), ...visibleFields(command.options)];
}

export function flagSections(command: Command): FlagSection[] {
  const fields = shownFlags(command);
  if (command.options !== startSettings) return fields.length > 0 ? [{ topic: null, fields }] : [];
  // The command's own flags come first, because its --cluster replaces the global one.
  const known = [...fields, ...visibleFields(globalSettings)];
  return Object.entries(startTopics).map(([topic, keys]) => ({
    topic,
    fields: keys.map((key) => known.find((field) => field.key === key)!),
  }));
}
