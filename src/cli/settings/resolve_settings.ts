/**
 * Resolves the value of each setting. The order of precedence is always: flag, environment
 * variable, configuration file, default.
 *
 * @module
 */
import { SECRET_VARIABLE } from "../../base/secret_names.ts";
import { globalSettings } from "../flags/global_settings.ts";
import {
  checkSettings,
  fieldsOf,
  placeholderOf,
  type SettingField,
  type Settings,
  type SettingShape,
  type SettingValues,
} from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { DuplicateKey } from "../../base/text/json_source.ts";
import { usageLine } from "./usage_line.ts";

export type SettingSource = "flag" | "environment" | "file" | "default" | "unset";

export interface ResolvedField {
  readonly field: SettingField;
  /** The unvalidated value. Undefined if the setting is not set and has no default. */
  readonly raw: unknown;
  readonly source: SettingSource;
  /** True if the schema of the configuration file rejects the type of `raw`. */
  readonly hasWrongType?: boolean;
}

export interface ConfigurationFile {
  readonly path: string;
  readonly values: Readonly<Record<string, unknown>>;
  /** Keys that occur more than once. `values` has the last value of each. */
  readonly duplicates: readonly DuplicateKey[];
  /** It comes with the file, so that a command without one does not load the schema. */
  hasValidType(field: SettingField, raw: unknown): boolean;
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

/**
 * Returns an environment variable without trailing carriage returns, or undefined if it is unset or
 * empty.
 */
export function readVariable(
  environment: SettingSources["environment"],
  name: string,
): string | undefined {
  return environment[name]?.replace(WINDOWS_LINE_END, "") || undefined;
}

function resolveField(field: SettingField, sources: SettingSources): ResolvedField {
  const flag = sources.flags[field.key];
  if (flag === null) return { field, raw: undefined, source: "unset" };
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
    // An array with an object stays unchanged, so that the validation rejects it.
    const isList = Array.isArray(inFile) && !inFile.some((item) => item instanceof Object);
    const raw = isList ? inFile.join(",") : inFile;
    return { field, raw, source: "file", hasWrongType: !sources.file!.hasValidType(field, raw) };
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
function settingNameInSource(
  { field, source }: ResolvedField,
  file: ConfigurationFile | null,
): string {
  if (source === "environment") return field.environment ?? field.flag;
  if (source === "file") return `${file?.path ?? "configuration"}: ${field.fileKey}`;
  return `--${field.flag}`;
}

export function wrongTypeKeysOf(resolved: readonly ResolvedField[]): string[] {
  return resolved.filter(({ hasWrongType }) => hasWrongType).map(({ field }) => field.key);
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
    names.set(one.field.key, settingNameInSource(one, sources.file));
  }
  const nameOf = ({ key, flag }: SettingField): string => names.get(key) ?? `--${flag}`;
  try {
    return checkSettings({ group, raw, nameOf, wrongTypeKeys: wrongTypeKeysOf(resolved) });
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

/** Validates a command's positional arguments, and returns their values. */
export function checkArguments(
  owner: { readonly name: string; readonly arguments: Settings; readonly options: Settings },
  raw: Readonly<Record<string, unknown>>,
): SettingValues<SettingShape> {
  const usage = [`usage: ${usageLine(owner)}`, `see: raft help ${owner.name}`];
  for (const field of fieldsOf(owner.arguments)) {
    if (!field.isRequired || raw[field.key] !== undefined) continue;
    throw new UsageError(`The argument ${placeholderOf(field)} is missing`, { fix: usage });
  }
  try {
    return checkSettings({ group: owner.arguments, raw, nameOf: placeholderOf });
  } catch (error) {
    if (!(error instanceof UsageError) || error.fix.length > 0) throw error;
    // Add the usage line, because the value may be in the position of a different argument.
    throw new UsageError(error.message, { why: error.why, fix: usage, cause: error });
  }
}

/**
 * True if the environment must be checked for mistakes. False if every `RAFT_…` variable is a
 * global setting without a trailing carriage return. Then variable_warnings.ts would find nothing.
 */
export function mayNeedWarnings(environment: SettingSources["environment"]): boolean {
  const known = [SECRET_VARIABLE, ...fieldsOf(globalSettings).map((field) => field.environment)];
  return Object.keys(environment).some((name) =>
    name.startsWith("RAFT_") && (!known.includes(name) || environment[name]?.endsWith("\r"))
  );
}
