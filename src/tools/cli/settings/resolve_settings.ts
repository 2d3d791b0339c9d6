/**
 * The resolution of settings: a value comes from flag, environment, configuration file, default, in
 * this order, always.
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

/** Where a value comes from. */
export type SettingSource = "flag" | "environment" | "file" | "default" | "unset";

/** A setting, what the user wrote for it, and where. */
export interface ResolvedField {
  readonly field: SettingField;
  /** What was written; undefined where nobody set it. */
  readonly raw: unknown;
  readonly source: SettingSource;
}

/** The settings of a configuration file by their keys. */
export interface ConfigurationFile {
  readonly path: string;
  readonly values: Readonly<Record<string, unknown>>;
  /** Keys that occur more than once. `values` has the last value of each. */
  readonly duplicates: readonly DuplicateKey[];
}

/** The places that values come from. */
export interface SettingSources {
  /** Property name to raw value. */
  readonly flags: Readonly<Record<string, unknown>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file: ConfigurationFile | null;
  /** What the paths mean that begin with `~`, by the keys of their settings: see home_paths.ts. */
  readonly paths?: ReadonlyMap<string, string>;
}

/** What ends a variable that a shell has read from a file of Windows. */
const WINDOWS_LINE_END = /\r+$/;

/** What a variable of the environment says; undefined where it is empty. */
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
    // A data directory or a cluster may have been made with such a name.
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

/** The settings of a group, each with its raw value and its source. */
export function resolveFields(group: Settings, sources: SettingSources): ResolvedField[] {
  return fieldsOf(group).map((field) => {
    const written = resolveField(field, sources);
    const path = sources.paths?.get(field.key);
    return path === undefined ? written : { ...written, raw: path };
  });
}

/** How a message calls a setting, by where its value was written. */
function nameIn({ field, source }: ResolvedField, file: ConfigurationFile | null): string {
  if (source === "environment") return field.environment ?? field.flag;
  if (source === "file") return `${file?.path ?? "configuration"}: ${field.fileKey}`;
  return `--${field.flag}`;
}

/** Resolves and checks a group of settings; throws a {@linkcode UsageError}. */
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

/** Checks the arguments of a command; throws a {@linkcode UsageError}. */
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
    // It may stand in the place of another one.
    throw new UsageError(error.message, { why: error.why, fix: usage, cause: error });
  }
}

/** The beginnings of variables that raft sets for the programs it starts. */
const CHILD_VARIABLES = ["RAFT_CHILD_", "RAFT_ELECT_", "RAFT_LOCK_", "RAFT_ONCE_", "RAFT_WATCH_"];

/** A line for each variable that ends with a sign which counts and nobody sees. */
export function unseenEnds(environment: SettingSources["environment"]): string[] {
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
 * What Kubernetes, and a link of Docker, make of a service such as `raft` or `raft-client`: its
 * name, and one of these ends. No setting may have such a name.
 */
const SERVICE_VARIABLE = new RegExp(
  "^_(?:SERVICE_HOST|SERVICE_PORT(?:_\\w+)?|NAME|ENV_\\w+|" +
    "PORT(?:_\\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?)?)$",
);

/** Whether a variable tells of a service beside this container, and was not meant for raft. */
export function isOfService(name: string, environment: SettingSources["environment"]): boolean {
  return [...name.matchAll(/_/g)].some(({ index }) => {
    const service = name.slice(0, index);
    const isService = environment[`${service}_SERVICE_HOST`] !== undefined ||
      /^(?:tcp|udp|sctp):\/\//.test(environment[`${service}_PORT`] ?? "");
    return isService && SERVICE_VARIABLE.test(name.slice(index));
  });
}

/** A line for each `RAFT_…` variable that nothing reads, with the nearest that exists. */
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
    .filter((name) => !isOfService(name, environment))
    .map((name) => {
      const near = nearestMatch(name, known);
      const hint = near === undefined ? "see raft config show --explain" : `did you mean ${near}?`;
      return `warning: ${name} is not a known setting and is ignored: ${hint}`;
    });
}

/**
 * Reads a configuration file: an object of known keys. The values are checked when they are used;
 * `raft config check` checks them all.
 *
 * @param files Where it is.
 * @param path Its name.
 */
export async function readConfigurationFile(
  files: Pick<UserFiles, "read">,
  path: string,
): Promise<ConfigurationFile> {
  return parseConfigurationFile(path, await readTextFile(files, path));
}

/** What a file holds that people have written; refuses one that is not UTF-8. */
export async function readTextFile(files: Pick<UserFiles, "read">, path: string): Promise<string> {
  const bytes = await files.read(path);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new UsageError(`${path} is not UTF-8`, { fix: ["save it in UTF-8"], cause });
  }
}

/**
 * Understands the text of a configuration file.
 *
 * @param path For messages.
 * @param content The text of the file.
 */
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
  // What is null is not set, as in the document of `raft config show`.
  const set = Object.entries(values).filter(([, value]) => value !== null);
  return { path, values: Object.fromEntries(set), duplicates: findDuplicateKeys(content) };
}

/** Names a duplicate key and its lines, for a message. */
export function describeDuplicate({ key, previousLine, line }: DuplicateKey): string {
  const lines = previousLine === line ? `line ${line}` : `lines ${previousLine} and ${line}`;
  return `the key ${JSON.stringify(key)} is set twice (${lines})`;
}

/**
 * Checks every value of a configuration file; throws a {@linkcode UsageError} for the first that
 * cannot be used, and for duplicate keys.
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
