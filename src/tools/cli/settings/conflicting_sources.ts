/**
 * Detects that an environment variable and the file of `--config` select different clusters. The
 * variable would take precedence, although the user has just named the file.
 *
 * @module
 */
import { globalSettings } from "../../../core/config/global_settings.ts";
import { fieldsOf, settings } from "../../../core/config/settings.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import { resolveSettings, type SettingSources } from "./resolve_settings.ts";

const { endpoints, cluster } = globalSettings.shape;
const selection = settings({ endpoints, cluster });

/**
 * Throws a {@linkcode UsageError} if a variable has a cluster name or an endpoint that the file
 * contradicts. A flag for that setting overrides both, so they may then differ.
 */
export function refuseConflictingSources(sources: SettingSources): void {
  const { flags, file } = sources;
  if (file === null || flags["config"] === undefined) return;
  const used = resolveSettings(selection, sources);
  const withoutVariables = resolveSettings(selection, { ...sources, environment: {} });
  for (const { key, flag, fileKey, environment: variable } of fieldsOf(selection)) {
    if (file.values[fileKey] === undefined) continue;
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
