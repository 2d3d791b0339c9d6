/**
 * Accepts `--data DIR` as an alternative to a positional `DIR` argument, which is always a data
 * directory. The flag is not a setting, so `RAFT_DATA` and the configuration file never supply the
 * argument.
 *
 * @module
 */
import { fieldsOf, repeated, type SettingField, settings } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { Command } from "../command.ts";
import { usageLine } from "../settings/usage_line.ts";

const dataSettings = settings({
  data: repeated({ placeholder: "DIR", summary: "Same as the DIR argument" }),
});

function directoryArgument(command: Command): SettingField | undefined {
  if ("data" in command.options.shape) return undefined;
  return fieldsOf(command.arguments).find(({ placeholder }) => placeholder === "DIR");
}

/**
 * Returns the flag `--data` if the command takes a data directory as an argument, or else no flag.
 */
export function dataFlagOf(command: Command): readonly SettingField[] {
  return directoryArgument(command) === undefined ? [] : fieldsOf(dataSettings);
}

/** Moves the values of `--data` from the flags to the `DIR` argument. */
export function applyDataFlag(
  command: Command,
  given: { readonly flags: Record<string, unknown>; readonly values: Record<string, unknown> },
): typeof given {
  const argument = directoryArgument(command);
  const { data, ...flags } = given.flags;
  if (argument === undefined || data === undefined) return given;
  const directories = [given.values[argument.key] ?? [], data].flat();
  if (!argument.isList && directories.length > 1) {
    throw new UsageError(
      `raft ${command.name} takes one data directory, but got ${directories.join(" and ")}`,
      { fix: ["give either DIR or --data DIR, once", `usage: ${usageLine(command)}`] },
    );
  }
  const value = argument.isList ? directories : directories[0];
  return { flags, values: { ...given.values, [argument.key]: value } };
}
