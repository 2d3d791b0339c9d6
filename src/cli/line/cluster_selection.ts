/**
 * The settings that select a cluster: its endpoints, its name and the paths of the credentials.
 * Suggested commands and child processes receive them, so that they reach the same cluster as the
 * running command.
 *
 * @module
 */
import type { SettingField } from "../flags/settings.ts";
import type { CommandContext } from "../command.ts";
import { INHERITED_CONFIG_VARIABLE } from "../settings/conflicting_sources.ts";

const CREDENTIAL_PATH = /^(?:tls-.*|secret-file)$/;

export interface SelectionSetting {
  readonly field: SettingField;
  readonly value: string;
}

type SelectionContext = Pick<CommandContext, "resolvedGlobals" | "host">;

/** Omits defaults. The paths are absolute, so that they work from any directory. */
export function clusterSelection({ resolvedGlobals, host }: SelectionContext): SelectionSetting[] {
  return resolvedGlobals.flatMap(({ field, raw, source }) => {
    if (source === "default" || source === "unset") return [];
    const value = String(raw);
    if (CREDENTIAL_PATH.test(field.flag)) return { field, value: host.files.absolutePath(value) };
    return field.flag === "endpoints" || field.flag === "cluster" ? { field, value } : [];
  });
}

/** Returns the variables to add to the environment of the command after `--`. */
export function inheritedVariables(context: SelectionContext): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const { field, value } of clusterSelection(context)) variables[field.environment!] = value;
  // `--config` has replaced the file in this variable, which may describe another cluster. An empty
  // variable counts as not set.
  const hasConfigFlag = context.resolvedGlobals
    .some(({ field, source }) => field.flag === "config" && source === "flag");
  if (hasConfigFlag) variables["RAFT_CONFIG"] = "";
  variables[INHERITED_CONFIG_VARIABLE] = variables["RAFT_CONFIG"] ??
    context.host.environment["RAFT_CONFIG"] ?? "";
  return variables;
}
