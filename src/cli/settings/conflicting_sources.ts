/**
 * Detects that an environment variable and the file of `--config` select different clusters. The
 * variable would take precedence, although the user has just named the file. The same holds if the
 * command after `--` has inherited the variable, and then names its own file in `RAFT_CONFIG`.
 *
 * @module
 */
import { globalSettings } from "../flags/global_settings.ts";
import { fieldsOf, settings } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { resolveSettings, type SettingSources } from "./resolve_settings.ts";

/**
 * Marks the endpoints and the cluster name in the environment as inherited. Its value is the
 * `RAFT_CONFIG` that the command received with them, and may be empty.
 */
export const INHERITED_CONFIG_VARIABLE = "RAFT_CHILD_CONFIG";

const { endpoints, cluster } = globalSettings.shape;
const selection = settings({ endpoints, cluster });

function isFileNewerThanVariables({ flags, environment }: SettingSources): boolean {
  const inherited = environment[INHERITED_CONFIG_VARIABLE];
  const hasOwnFile = inherited !== undefined &&
    inherited !== environment["RAFT_CONFIG"];
  return flags["config"] !== undefined || hasOwnFile;
}

/**
 * Throws a {@linkcode UsageError} if the variable of the `checked` setting has a value that the file
 * contradicts. A flag for that setting overrides both, so they may then differ.
 */
export function refuseConflictingSources(
  sources: SettingSources,
  checked: "cluster" | "endpoints",
): void {
  const { file } = sources;
  if (file === null || !isFileNewerThanVariables(sources)) return;
  const used = resolveSettings(selection, sources);
  const withoutVariables = resolveSettings(selection, { ...sources, environment: {} });
  for (const { key, flag, fileKey, environment: variable } of fieldsOf(selection)) {
    if (key !== checked || file.values[fileKey] === undefined) continue;
    const setting = key as keyof typeof used;
    const usedValues = [used[setting]].flat();
    const fileValues = [withoutVariables[setting]].flat();
    if (usedValues.every((value) => fileValues.includes(value))) continue;
    throw new UsageError(`${variable} and ${file.path} disagree on the ${flag}`, {
      why: [`${variable} has ${usedValues.join()}`, `${file.path} has ${fileValues.join()}`],
      fix: [`to use the file: unset ${variable}`, `or override both with --${flag}`],
    });
  }
}
