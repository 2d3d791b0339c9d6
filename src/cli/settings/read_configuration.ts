/**
 * Reads and checks the JSON configuration file.
 *
 * @module
 */
import {
  configurableFields,
  configurableGroups,
  hasValidType,
} from "../flags/configuration_file.ts";
import { nearestMatch } from "../../base/text/nearest_match.ts";
import { fieldsOf } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { UserFiles } from "../../base/runtime/process.ts";
import { describeJsonFault } from "../../base/text/json_fault.ts";
import { type DuplicateKey, findDuplicateKeys } from "../../base/text/json_source.ts";
import { readTextFile } from "../read_text_file.ts";
import {
  type ConfigurationFile,
  resolveSettings,
  type SettingSources,
} from "./resolve_settings.ts";

/**
 * Rejects unknown keys. Values are validated only when they are used, or by `raft config check`.
 */
export async function readConfigurationFile(
  files: Pick<UserFiles, "read">,
  path: string,
): Promise<ConfigurationFile> {
  return parseConfigurationFile(path, await readTextFile(files, path));
}

/** Rejects unknown keys. `path` is used only in messages. */
export function parseConfigurationFile(path: string, content: string): ConfigurationFile {
  let values: unknown;
  try {
    values = JSON.parse(content);
  } catch (error) {
    const reason = describeJsonFault(content, error);
    throw new UsageError(`Cannot read "${path}" as JSON: ${reason}`, {
      fix: ["for the format, run raft config schema; for an example: raft config show -o json"],
      cause: error,
    });
  }
  if (typeof values !== "object" || values === null || Array.isArray(values)) {
    throw new UsageError(`Cannot use "${path}" as a configuration file: expected a JSON object`);
  }
  const known = configurableFields().map(({ fileKey }) => fileKey);
  for (const key of Object.keys(values)) {
    if (known.includes(key) || key === "$schema") continue;
    const near = nearestMatch(key, known);
    throw new UsageError(`${path}: unknown setting "${key}"`, {
      fix: [
        near === undefined
          ? "list the valid settings: raft config schema"
          : `did you mean "${near}"?`,
      ],
    });
  }
  // Treat null as unset, because `raft config show` prints unset settings as null.
  const set = Object.entries(values).filter(([, value]) => value !== null);
  return {
    path,
    values: Object.fromEntries(set),
    duplicates: findDuplicateKeys(content),
    hasValidType,
  };
}

export function describeDuplicate({ key, previousLine, line }: DuplicateKey): string {
  const lines = previousLine === line ? `line ${line}` : `lines ${previousLine} and ${line}`;
  return `the key ${JSON.stringify(key)} is set twice (${lines})`;
}

/**
 * Validates every value and rejects duplicate keys.
 *
 * @returns The keys that the file sets.
 */
export function checkConfigurationFile(file: ConfigurationFile): string[] {
  const [duplicate, ...others] = file.duplicates.map(describeDuplicate);
  if (duplicate !== undefined) {
    throw new UsageError(`${file.path}: ${duplicate}`, {
      why: others,
      fix: ["remove the duplicate keys; a node uses the last value of each key"],
    });
  }
  const sources: SettingSources = { flags: {}, environment: {}, file };
  const keys: string[] = [];
  for (const group of configurableGroups(Object.keys(file.values))) {
    resolveSettings(group, sources);
    keys.push(...fieldsOf(group).map(({ fileKey }) => fileKey));
  }
  return keys;
}
