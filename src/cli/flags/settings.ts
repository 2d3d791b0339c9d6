/**
 * Builders and validation for settings. Every command loads this file, so it does not use zod.
 *
 * The order of precedence is: flag, environment variable, configuration file, default.
 *
 * @module
 */
import { hasLostBytes } from "../../base/text/escaped_text.ts";
import { type Address, INTEGER_MAX } from "../../base/types.ts";
import {
  ADDRESS_FORMS,
  normalizeAddress,
  parseAddressList,
  parseHostList,
  parsePeers,
} from "../../base/text/parse_address.ts";
import { parseRetention } from "../../base/text/retention_policy.ts";
import { nearestMatch } from "../../base/text/nearest_match.ts";
import {
  DURATION_FORMS,
  parseDuration,
  parseSize,
  type QuantityRange,
  SIZE_FORMS,
} from "../../base/text/units.ts";
import { containsSecret } from "../../base/text/without_tokens.ts";
import { UsageError } from "../../base/usage_error.ts";

export interface SettingMetadata {
  readonly summary: string;
  /** The name of the value in the help text, such as `DUR`. */
  readonly placeholder?: string;
  /** The flag name without leading dashes. Default: the property name in kebab case. */
  readonly flag?: string;
  readonly short?: string;
  /** True if a `RAFT_…` environment variable or the configuration file can also set the value. */
  readonly isConfigurable?: boolean;
  /** True if the value is neither trimmed nor split at commas. */
  readonly isVerbatim?: boolean;
  readonly isHidden?: boolean;
  /** The values that shell completion offers. */
  readonly choices?: readonly string[];
  /** True if repeating the flag appends to a list. Otherwise a second value is an error. */
  readonly isList?: boolean;
  /** True if `--flag=VALUE` is refused, so that one argument of untrusted text cannot set it. */
  readonly needsSeparateValue?: boolean;
  /** True if this last positional argument takes all remaining arguments. */
  readonly isRest?: boolean;
  /** True if this last positional argument takes only the arguments after `--`. */
  readonly isProgram?: boolean;
  /** The default value, written as a user would type it. */
  readonly defaultText?: string;
  /** Describes a default that is not a constant, for the help text. */
  readonly defaultNote?: string;
}

interface StoredMetadata extends SettingMetadata {
  readonly isSwitch: boolean;
  readonly isRequired: boolean;
}

export interface Setting<T> {
  readonly metadata: StoredMetadata;
  readonly parser: ValueParser<T>;
}

interface ValueParser<T> {
  /** Throws a `UsageError` for an invalid value. */
  readonly parse: (raw: unknown) => T;
  /** The accepted forms, for the schema of the configuration file. */
  readonly example?: string;
}

export type SettingShape = Readonly<Record<string, Setting<unknown>>>;

/** A group of settings, such as the options or the positional arguments of a command. */
export interface Settings<S extends SettingShape = SettingShape> {
  readonly shape: S;
}

export type SettingValues<S extends SettingShape> = {
  readonly [K in keyof S]: S[K] extends Setting<infer T> ? T : never;
};

/** A setting with its derived names. */
export interface SettingField extends StoredMetadata {
  readonly key: string;
  readonly flag: string;
  /** The name of the `RAFT_…` environment variable. */
  readonly environment: string | null;
  readonly fileKey: string;
}

function requiredSetting<T>(parser: ValueParser<T>, metadata: SettingMetadata): Setting<T> {
  return { parser, metadata: { ...metadata, isSwitch: false, isRequired: true } };
}

function textParser<T>(parse: (text: string) => T, example: string): ValueParser<T> {
  return { parse: (raw) => parse(String(raw)), example };
}

/** Only the command line has such lists. */
function listParser(parse: (text: string) => string): ValueParser<readonly string[]> {
  return { parse: (raw) => (raw as readonly string[]).map(parse) };
}

function parseNonEmptyText(value: string): string {
  if (value === "") {
    throw new UsageError("The value must not be empty", {
      fix: ["give a value or omit the setting; in a script, check for an empty variable"],
    });
  }
  if (value.isWellFormed()) return value;
  throw new UsageError(`Cannot use "${value.toWellFormed()}": it is not UTF-8`, {
    fix: [
      "use UTF-8; if it is a file name, rename the file or use standard input: raft … - < FILE",
    ],
  });
}

/** Accepts arbitrary bytes (see escaped_text.ts), unless the platform has lost some of them. */
function parseBinaryValue(value: string): string {
  if (!hasLostBytes(value)) return value;
  throw new UsageError(`Cannot use "${value.toWellFormed()}": it is not UTF-8`, {
    why: ["this platform does not pass the raw bytes of arguments to raft"],
    fix: [
      "pass a binary value on standard input: printf … | raft put KEY -",
      "import a binary key as base64, with the keyEncoding field: raft help import",
    ],
  });
}

/** Declares a setting that is a non-empty string, such as a name or a path. */
export function text(metadata: SettingMetadata): Setting<string> {
  return requiredSetting(textParser(parseNonEmptyText, "text"), {
    isVerbatim: true,
    ...metadata,
  });
}

function parseKeyPath(value: string): string {
  if (!containsSecret(value)) return parseNonEmptyText(value);
  throw new UsageError("The value contains a secret key: expected the path of a key file", {
    fix: ["save the key in a file, and pass the path of that file"],
  });
}

/**
 * Declares a setting that is the path of a file with secret keys. If the value is a key itself, the
 * error omits it.
 */
export function keyFile(metadata: SettingMetadata): Setting<string> {
  const parser = textParser(parseKeyPath, "text");
  return requiredSetting(parser, { placeholder: "FILE", ...metadata });
}

/**
 * Declares a setting that is a key, a value or a prefix. It accepts any bytes, and may be empty.
 */
export function data(metadata: SettingMetadata): Setting<string> {
  return requiredSetting(textParser(parseBinaryValue, "text"), metadata);
}

/** Declares a last positional argument that collects all remaining arguments as a list. */
export function texts(metadata: SettingMetadata): Setting<readonly string[]> {
  const parser = listParser(parseNonEmptyText);
  return requiredSetting(parser, { ...metadata, isRest: true, isList: true });
}

/**
 * Declares an optional flag that can be repeated. Each value is kept unchanged. A variable cannot
 * hold such a list, so a configurable setting needs a comma-separated list, such as `nameList`.
 */
export function repeated(metadata: SettingMetadata): Setting<readonly string[] | undefined> {
  const parser = listParser(String);
  return optional(requiredSetting(parser, { ...metadata, isList: true, isVerbatim: true }));
}

function parseProgramArg(value: string): string {
  if (value.isWellFormed()) return value;
  throw new UsageError(`Cannot pass "${value.toWellFormed()}" to the command: it is not UTF-8`, {
    fix: ["put the command in a script, and run the script"],
  });
}

/** Declares the command to run and its arguments, which are given after `--`. */
export function program(metadata: SettingMetadata): Setting<readonly string[] | undefined> {
  const parser = listParser(parseProgramArg);
  const described = { placeholder: "CMD", isProgram: true, isRest: true, isList: true };
  return optional(requiredSetting(parser, { ...described, ...metadata }));
}

/** Declares an optional flag that is either on or off. */
export function toggle(metadata: SettingMetadata): Setting<boolean> {
  const parser = { parse: parseSwitch };
  return { parser, metadata: { ...metadata, isSwitch: true, isRequired: false } };
}

export const SWITCH_TEXTS = ["true", "false", "1", "0", ""] as const;

function parseSwitch(raw: unknown): boolean {
  const text = String(raw);
  if (!SWITCH_TEXTS.some((known) => known === text)) throw wrongTypeError(raw);
  return text === "true" || text === "1";
}

function wrongTypeError(raw: unknown, expected = "true or false"): UsageError {
  return new UsageError(`Cannot use ${JSON.stringify(raw)} here: expected ${expected}`);
}

export interface IntegerMetadata extends SettingMetadata {
  readonly min?: number;
  readonly max?: number;
}

/** Declares a setting that is an integer from `min` to `max`. */
export function integer(metadata: IntegerMetadata): Setting<number> {
  const { min = 0, max = INTEGER_MAX, ...rest } = metadata;
  const parse = (value: string): number => {
    const number = /^[+-]?\d+$/.test(value.trim()) ? Number(value) : NaN;
    if (number >= min && number <= max) return number;
    const isLarge = max < INTEGER_MAX || number > max;
    const isBounded = min > -INTEGER_MAX;
    const wanted = isLarge ? ` from ${min} to ${max}` : isBounded ? ` ≥ ${min}` : "";
    throw new UsageError(`Cannot use "${value}" as a number: expected an integer${wanted}`);
  };
  return requiredSetting(textParser(parse, `${Math.max(min, 1)}`), rest);
}

/** Declares a setting that is a duration, such as `5s`. The parsed value is in milliseconds. */
export function duration(metadata: IntegerMetadata): Setting<number> {
  const parse = (value: string): number => parseDuration(value, metadata);
  return requiredSetting(textParser(parse, DURATION_FORMS), {
    placeholder: "DUR",
    ...metadata,
  });
}

/** Declares a setting that is a size, such as `64KiB`. The parsed value is in bytes. */
export function size(metadata: SettingMetadata & QuantityRange): Setting<number> {
  const parse = (value: string): number => parseSize(value, metadata);
  return requiredSetting(textParser(parse, SIZE_FORMS), { placeholder: "SIZE", ...metadata });
}

/** Declares a setting like `size`, which also accepts 0 if that is below `min`. */
export function sizeOrZero(metadata: SettingMetadata & QuantityRange): Setting<number> {
  const parse = (value: string): number =>
    parseSize(value, parseFloat(value) === 0 ? {} : metadata);
  return requiredSetting(textParser(parse, SIZE_FORMS), { placeholder: "SIZE", ...metadata });
}

/** Declares a setting that is a positive size, or `none` for no limit, which is parsed as 0. */
export function sizeOrNone(metadata: SettingMetadata): Setting<number> {
  const parse = (value: string): number => {
    if (value === "none") return 0;
    // Other tools use a negative value for "no limit", so show the hint about `none` for it.
    const bytes = /^-\d/.test(value) ? 0 : parseSize(value);
    if (bytes > 0) return bytes;
    throw new UsageError(`Cannot use "${value}" as a limit: it must be greater than 0`, {
      fix: ["to remove the limit, use the value none"],
    });
  };
  return requiredSetting(textParser(parse, `${SIZE_FORMS}, or none`), {
    placeholder: "SIZE|none",
    ...metadata,
  });
}

/** Declares a setting like `size`, whose unit is optional. */
export function byteCount(metadata: IntegerMetadata): Setting<number> {
  const { min = 0, max = INTEGER_MAX, ...rest } = metadata;
  const parse = (value: string): number => {
    const bytes = /^\d+$/.test(value.trim()) ? Number(value) : parseSize(value);
    if (bytes >= min && bytes <= max) return bytes;
    throw new UsageError(`Cannot use "${value}" as a number of bytes: expected ${min} to ${max}`);
  };
  return requiredSetting(textParser(parse, SIZE_FORMS), { placeholder: "BYTES", ...rest });
}

/** Declares a setting that is one of `choices`. */
export function choice<const T extends string>(
  choices: readonly T[],
  { unlisted = [], ...metadata }: SettingMetadata & {
    /** Values that still work, but that the help and the manual no longer show. */
    readonly unlisted?: readonly T[];
  },
): Setting<T> {
  const parse = (value: string): T => {
    const found = [...choices, ...unlisted].find((candidate) => candidate === value);
    if (found !== undefined) return found;
    const near = nearestMatch(value, choices);
    throw new UsageError(`Cannot use "${value}" here: expected one of ${choices.join(", ")}`, {
      fix: near === undefined ? [] : [`did you mean ${near}?`],
    });
  };
  const parser = textParser(parse, choices.join("|"));
  return requiredSetting(parser, { placeholder: choices.join("|"), ...metadata, choices });
}

/** Declares a setting that is a `HOST:PORT` address. */
export function address(metadata: SettingMetadata): Setting<Address> {
  return requiredSetting(textParser(normalizeAddress, ADDRESS_FORMS), {
    placeholder: "HOST:PORT",
    ...metadata,
  });
}

/** Returns a builder for a setting whose value is a comma-separated list. */
function listSettingBuilder<T>(
  parse: (text: string) => T,
  example: string,
  shown: { placeholder?: string },
) {
  return (metadata: SettingMetadata): Setting<T> =>
    requiredSetting(textParser(parse, example), { ...shown, isList: true, ...metadata });
}

function parseNames(value: string): readonly string[] {
  return value.split(",").map((name) => name.trim()).filter((name) => name !== "");
}

export const addressList = listSettingBuilder(parseAddressList, ADDRESS_FORMS, {
  placeholder: "HOST:PORT,…",
});
export const hostList = listSettingBuilder(parseHostList, "node-1.example,10.0.0.1", {
  placeholder: "HOST,…",
});
export const nameList = listSettingBuilder(parseNames, "a.example,b.example", {
  placeholder: "NAME,…",
});
export const peerList = listSettingBuilder(parsePeers, "1=10.0.0.1:7238,2=10.0.0.2:7238", {});
export const retention = listSettingBuilder(parseRetention, "24h,7d,4w", { placeholder: "SPAN,…" });

export interface ReadConsistency {
  readonly level: "linearizable" | "lease" | "stale";
  /** The maximum time since the node's last contact with the leader. 0 means no limit. */
  readonly maxAgeMs: number;
}

/** Rejects 0, because internally 0 means no limit. */
function parseMaxAge(value: string, age: string): number {
  const maxAgeMs = parseDuration(age);
  if (maxAgeMs >= 1) return maxAgeMs;
  throw new UsageError(`Cannot use "${value}" as a consistency level: MAX_AGE is below 1ms`, {
    fix: [
      "to read the latest data: --consistency linearizable",
      "to accept data of any age: --consistency stale; the smallest MAX_AGE is stale:1ms",
    ],
  });
}

function parseConsistency(value: string): ReadConsistency {
  const [level = "", ...rest] = value.split(":");
  const age = rest.join(":");
  if (level === "stale" && rest.length > 0) return { level, maxAgeMs: parseMaxAge(value, age) };
  if (rest.length === 0 && (level === "linearizable" || level === "lease" || level === "stale")) {
    return { level, maxAgeMs: 0 };
  }
  const near = nearestMatch(level, ["linearizable", "lease", "stale"]);
  throw new UsageError(`Cannot use "${value}" as a consistency level`, {
    fix: [
      ...(near === undefined ? [] : [`did you mean ${near}?`]),
      "expected linearizable, lease, stale, or stale:MAX_AGE such as stale:500ms",
    ],
  });
}

/** Declares a setting that is a read consistency, such as `lease` or `stale:500ms`. */
export function consistency(metadata: SettingMetadata): Setting<ReadConsistency> {
  const choices = ["linearizable", "lease", "stale"];
  const described = { placeholder: "linearizable|lease|stale[:MAX_AGE]", choices, ...metadata };
  return requiredSetting(textParser(parseConsistency, "stale:500ms"), described);
}

export function optional<T>({ parser, metadata }: Setting<T>): Setting<T | undefined> {
  return { parser, metadata: { ...metadata, isRequired: false } };
}

/** Declares a group of settings. */
export function settings<S extends SettingShape>(shape: S): Settings<S> {
  return { shape };
}

/** The CLI calls `fieldsOf` many times for the same group. */
const knownFields = new WeakMap<Settings, readonly SettingField[]>();

/** Returns the settings of a group, each with its flag, environment variable and file key. */
export function fieldsOf(group: Settings): readonly SettingField[] {
  const known = knownFields.get(group);
  if (known !== undefined) return known;
  const fields = Object.entries(group.shape).map(([key, { metadata }]) => {
    const flag = metadata.flag ?? key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const environment = `RAFT_${flag.toUpperCase().replaceAll("-", "_")}`;
    return {
      ...metadata,
      key,
      flag,
      environment: metadata.isConfigurable ? environment : null,
      fileKey: flag.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase()),
    };
  });
  knownFields.set(group, fields);
  return fields;
}

export function visibleFields(group: Settings): SettingField[] {
  return fieldsOf(group).filter(({ isHidden }) => !isHidden);
}

/** Returns the word that stands for the setting's value in help texts. */
export function placeholderOf({ placeholder, key }: SettingField): string {
  return placeholder ?? key.toUpperCase();
}

/** The unvalidated values from the user, by property name. */
export type RawValues = Readonly<Record<string, unknown>>;

export type SettingNamer = (field: SettingField) => string;

interface UncheckedSettings<S extends SettingShape> {
  readonly group: Settings<S>;
  readonly raw: RawValues;
  /** Names a setting in an error, for example as `--timeout`. */
  readonly nameOf: SettingNamer;
  /** The settings whose value has a type that the schema of the configuration file rejects. */
  readonly wrongTypeKeys?: readonly string[];
}

/**
 * Parses the raw values of a group, and throws a {@linkcode UsageError} for the first missing or
 * invalid value.
 */
export function checkSettings<S extends SettingShape>(
  { group, raw, nameOf, wrongTypeKeys = [] }: UncheckedSettings<S>,
): SettingValues<S> {
  const fields = fieldsOf(group);
  for (const field of fields) {
    if (field.isRequired && raw[field.key] === undefined) {
      throw missingSettingError(field, nameOf(field));
    }
  }
  const values = fields.map((field) => {
    const value = raw[field.key];
    if (value === undefined) return [field.key, field.isSwitch ? false : undefined];
    try {
      if (wrongTypeKeys.includes(field.key)) throw wrongTypeError(value, field.placeholder);
      return [field.key, group.shape[field.key]!.parser.parse(value)];
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      const { message, why, fix } = error;
      throw new UsageError(`${nameOf(field)}: ${message}`, { why, fix, settingKey: field.key });
    }
  });
  return Object.fromEntries(values) as SettingValues<S>;
}

function missingSettingError(field: SettingField, name: string): UsageError {
  const value = field.placeholder === undefined ? "" : ` ${field.placeholder}`;
  const example = value === "" ? "" : `: ${field.summary}`;
  const variable = field.environment === null ? "" : ` or set ${field.environment}`;
  return new UsageError(`${name} is missing`, {
    fix: [`add ${name}${value}${variable}${example}`],
  });
}

/** Allows environment variables and the configuration file to set every setting in `shape`. */
export function configurable<S extends SettingShape>(shape: S): S {
  const entries = Object.entries(shape).map((
    [key, { parser, metadata }],
  ) => [key, { parser, metadata: { ...metadata, isConfigurable: true } }]);
  return Object.fromEntries(entries) as S;
}
