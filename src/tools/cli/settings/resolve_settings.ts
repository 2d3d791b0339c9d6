/**
 * Resolves the value of each setting. The order of precedence is always: flag, environment
 * variable, configuration file, default.
 *
 * @module
 */
import { configurableFields, configurableGroups } from "../../../core/config/configuration_file.ts";
import { nearestMatch } from "../../../core/config/nearest_match.ts";
import {
  checkSettings,
  fieldsOf,
  placeholderOf,
  type SettingField,
  type Settings,
  type SettingShape,
  type SettingValues,
} from "../../../core/config/settings.ts";
import { CREDENTIAL_VARIABLES } from "../../../core/config/store_settings.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import type { UserFiles } from "../../../base/runtime/process.ts";
import { describeJsonFault } from "../errors/json_fault.ts";
import { type DuplicateKey, findDuplicateKeys } from "../json_source.ts";
import { usageLine } from "./usage_line.ts";

export type SettingSource = "flag" | "environment" | "file" | "default" | "unset";

export interface ResolvedField {
  readonly field: SettingField;
  /** The unvalidated value. Undefined if the setting is not set and has no default. */
  readonly raw: unknown;
  readonly source: SettingSource;
}

export interface ConfigurationFile {
  readonly path: string;
  readonly values: Readonly<Record<string, unknown>>;
  /** Keys that occur more than once. `values` has the last value of each. */
  readonly duplicates: readonly DuplicateKey[];
}

export interface SettingSources {
  /** The raw flag values, keyed by the property name of the setting. */
  readonly flags: Readonly<Record<string, unknown>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file: ConfigurationFile | null;
  /** The expanded `~` paths, keyed by setting key. See home_paths.ts. */
  readonly paths?: ReadonlyMap<string, string>;
}

/** This remains when a shell reads a variable from a file with Windows line endings. */
const WINDOWS_LINE_END = /\r+$/;

/** Removes trailing carriage returns. Returns undefined if the variable is unset or empty. */
export function readVariable(
  environment: SettingSources["environment"],
  name: string,
): string | undefined {
  return environment[name]?.replace(WINDOWS_LINE_END, "") || undefined;
}

function resolveField(field: SettingField, sources: SettingSources): ResolvedField {
  const flag = sources.flags[field.key];
  if (flag !== undefined) return { field, raw: flag, source: "flag" };
  const { environment: name, isVerbatim = false } = field;
  const variable = name === null ? undefined : readVariable(sources.environment, name);
  if (name !== null && variable !== undefined) {
    // Keep a trailing carriage return in a verbatim setting, because an existing data directory or
    // cluster may have it in its name.
    const raw = isVerbatim ? sources.environment[name] : variable;
    return { field, raw, source: "environment" };
  }
  const inFile = field.isConfigurable ? sources.file?.values[field.fileKey] : undefined;
  if (inFile !== undefined) {
    return { field, raw: Array.isArray(inFile) ? inFile.join(",") : inFile, source: "file" };
  }
  const { defaultText } = field;
  return { field, raw: defaultText, source: defaultText === undefined ? "unset" : "default" };
}

export function resolveFields(group: Settings, sources: SettingSources): ResolvedField[] {
  return fieldsOf(group).map((field) => {
    const written = resolveField(field, sources);
    const path = sources.paths?.get(field.key);
    return path === undefined ? written : { ...written, raw: path };
  });
}

/** Returns the variable, file key or flag that supplied the value, for error messages. */
function nameIn({ field, source }: ResolvedField, file: ConfigurationFile | null): string {
  if (source === "environment") return field.environment ?? field.flag;
  if (source === "file") return `${file?.path ?? "configuration"}: ${field.fileKey}`;
  return `--${field.flag}`;
}

export function resolveSettings<S extends SettingShape>(
  group: Settings<S>,
  sources: SettingSources,
): SettingValues<S> {
  const resolved = resolveFields(group, sources);
  const raw: Record<string, unknown> = {};
  const names = new Map<string, string>();
  for (const one of resolved) {
    if (one.raw !== undefined) raw[one.field.key] = one.raw;
    names.set(one.field.key, nameIn(one, sources.file));
  }
  try {
    return checkSettings({ group, raw, nameOf: ({ key, flag }) => names.get(key) ?? `--${flag}` });
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const quoted = resolved.find((one) =>
      one.source === "environment" && /^(["']).*\1$/.test(String(one.raw)) &&
      one.field.key === error.settingKey
    );
    if (quoted === undefined) throw error;
    const { message, why, fix } = error;
    const unquoted =
      "remove the quotes from the variable: a Docker env file keeps them in the value";
    throw new UsageError(message, { why, fix: [unquoted, ...fix], cause: error });
  }
}

export function checkArguments(
  owner: { readonly name: string; readonly arguments: Settings; readonly options: Settings },
  raw: Readonly<Record<string, unknown>>,
): SettingValues<SettingShape> {
  const usage = [`usage: ${usageLine(owner)}`, `see: raft help ${owner.name}`];
  for (const field of fieldsOf(owner.arguments)) {
    if (!field.isRequired || raw[field.key] !== undefined) continue;
    throw new UsageError(`${placeholderOf(field)} is missing`, { fix: usage });
  }
  try {
    return checkSettings({ group: owner.arguments, raw, nameOf: placeholderOf });
  } catch (error) {
    if (!(error instanceof UsageError) || error.fix.length > 0) throw error;
    // Add the usage line, because the value may be in the position of a different argument.
    throw new UsageError(error.message, { why: error.why, fix: usage, cause: error });
  }
}

/** Prefixes of the environment variables that raft sets for its child processes. */
const CHILD_VARIABLES = ["RAFT_CHILD_", "RAFT_ELECT_", "RAFT_LOCK_", "RAFT_ONCE_", "RAFT_WATCH_"];

/**
 * Returns a warning for each verbatim setting whose variable ends with an invisible carriage
 * return.
 */
export function crlfWarnings(environment: SettingSources["environment"]): string[] {
  const names = configurableFields()
    .flatMap(({ environment: name, isVerbatim }) => isVerbatim && name !== null ? [name] : []);
  return [...new Set(names)]
    .filter((name) => {
      const value = readVariable(environment, name);
      return value !== undefined && value !== environment[name];
    })
    .map((name) =>
      `warning: ${name} ends with a carriage return, which is used as part of the value: if it ` +
      "comes from a file with Windows line endings, convert the file to Unix line endings"
    );
}

/**
 * Matches the suffixes of the variables that Kubernetes and Docker links create for a service,
 * which may be named `raft`. No setting may use such a name.
 */
const SERVICE_VARIABLE = new RegExp(
  "^_(?:SERVICE_HOST|SERVICE_PORT(?:_\\w+)?|NAME|ENV_\\w+|" +
    "PORT(?:_\\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?)?)$",
);

/** True if Kubernetes or Docker created the variable to describe a service. */
export function isServiceVariable(
  name: string,
  environment: SettingSources["environment"],
): boolean {
  return [...name.matchAll(/_/g)].some(({ index }) => {
    const service = name.slice(0, index);
    const isService = environment[`${service}_SERVICE_HOST`] !== undefined ||
      /^(?:tcp|udp|sctp):\/\//.test(environment[`${service}_PORT`] ?? "");
    return isService && SERVICE_VARIABLE.test(name.slice(index));
  });
}

/** Returns a warning for each unknown `RAFT_…` variable. */
export function unknownVariables(
  environment: Readonly<Record<string, string | undefined>>,
): string[] {
  const known = new Set(["RAFT_CONFIG", ...CREDENTIAL_VARIABLES]);
  for (const { environment: name } of configurableFields()) {
    if (name !== null) known.add(name);
  }
  return Object.keys(environment)
    .filter((name) => name.startsWith("RAFT_") && !known.has(name))
    .filter((name) => !CHILD_VARIABLES.some((prefix) => name.startsWith(prefix)))
    .filter((name) => !isServiceVariable(name, environment))
    .map((name) => {
      const near = nearestMatch(name, known);
      const hint = near === undefined ? "see raft config show --explain" : `did you mean ${near}?`;
      return `warning: ${name} is not a known setting and is ignored: ${hint}`;
    });
}

/**
 * Rejects unknown keys. Values are validated only when they are used, or by `raft config check`.
 */
export async function readConfigurationFile(
  files: Pick<UserFiles, "read">,
  path: string,
): Promise<ConfigurationFile> {
  return parseConfigurationFile(path, await readTextFile(files, path));
}

export async function readTextFile(files: Pick<UserFiles, "read">, path: string): Promise<string> {
  const bytes = await files.read(path);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new UsageError(`${path} is not UTF-8`, { fix: ["save it in UTF-8"], cause });
  }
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
  return { path, values: Object.fromEntries(set), duplicates: findDuplicateKeys(content) };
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
