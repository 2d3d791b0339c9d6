/**
 * Every setting and its schema: flags, arguments, environment and configuration file. This is the
 * only file that knows zod; commands declare their options with the functions below.
 *
 * A value comes from the first of: flag, environment variable, configuration file, default.
 *
 * @module
 */
import * as z from "zod/mini";
import { hasLostBytes } from "../../base/runtime/escaped_text.ts";
import { type Address, INTEGER_MAX } from "../../base/types.ts";
import {
  ADDRESS_FORMS,
  normalAddress,
  parseAddressList,
  parseHostList,
  parsePeers,
  type Peer,
} from "./address.ts";
import { type KeepRule, parseKeepRule } from "./keep_rule.ts";
import { nearestMatch } from "./nearest_match.ts";
import {
  DURATION_FORMS,
  parseDuration,
  parseSize,
  type QuantityRange,
  SIZE_FORMS,
} from "./units.ts";
import { UsageError } from "./usage_error.ts";

/** What people are told about a setting, and how they set it. */
export interface SettingMetadata {
  /** What it does, in a few words. */
  readonly summary: string;
  /** The word that stands for its value in help, such as `DUR`; a switch has none. */
  readonly placeholder?: string;
  /** The flag without its dashes, where it is not the property's name. */
  readonly flag?: string;
  /** The one-letter flag. */
  readonly short?: string;
  /** Whether `RAFT_…` and the configuration file may set it too. */
  readonly isConfigurable?: boolean;
  /** Whether every sign of the value counts, such as one that nobody sees at its end. */
  readonly isVerbatim?: boolean;
  /** Understood, and not shown in help. */
  readonly isHidden?: boolean;
  /** The values that TAB offers. */
  readonly choices?: readonly string[];
  /** Whether giving the flag again adds to the list instead of replacing the value. */
  readonly isList?: boolean;
  /** For the last argument: it takes every word that is left. */
  readonly isRest?: boolean;
  /** For the last argument: it takes the words behind `--`, and only those. */
  readonly isProgram?: boolean;
  /** What holds where nobody sets it, as a user would write it. */
  readonly defaultText?: string;
  /** Told in help where the default is not a constant. */
  readonly defaultNote?: string;
}

/** What a builder adds to what the caller says. */
interface StoredMetadata extends SettingMetadata {
  readonly isSwitch: boolean;
  readonly isRequired: boolean;
}

/** A setting that becomes a `T`. */
export interface Setting<T> {
  readonly metadata: StoredMetadata;
  /**
   * Makes what checks it. Only what somebody has set is checked: the schemas of all settings would
   * take a command longer than its request.
   */
  readonly schema: () => z.ZodMiniType<T, unknown>;
}

/** Settings by property name. */
export type SettingShape = Readonly<Record<string, Setting<unknown>>>;

/** Several settings: the options or the arguments of a command. */
export interface Settings<S extends SettingShape = SettingShape> {
  readonly shape: S;
}

/** What several settings become. */
export type SettingValues<S extends SettingShape> = {
  readonly [K in keyof S]: S[K] extends Setting<infer T> ? T : never;
};

/** A setting as the parser, help and completion see it. */
export interface SettingField extends StoredMetadata {
  /** The property of the values. */
  readonly key: string;
  /** The flag without its dashes. */
  readonly flag: string;
  /** `RAFT_…`, where the environment may set it. */
  readonly environment: string | null;
  /** The key in the configuration file. */
  readonly fileKey: string;
}

/** Makes a schema. */
type MakeSchema<T> = Setting<T>["schema"];

function setting<T>(schema: MakeSchema<T>, metadata: SettingMetadata): Setting<T> {
  return { schema, metadata: { ...metadata, isSwitch: false, isRequired: true } };
}

/** Runs a parser of text inside a schema: its UsageError becomes the issue. */
function parsed<T>(parse: (text: string) => T, description: string): MakeSchema<T> {
  return () => {
    const input = z.union([z.string(), z.number()]).check(z.meta({ examples: [description] }));
    const parser = z.transform((value: string | number, context): T => {
      try {
        return parse(String(value));
      } catch (error) {
        if (!(error instanceof UsageError)) throw error;
        context.issues.push({
          code: "custom",
          input: value,
          message: error.message,
          params: { why: error.why, fix: error.fix },
        });
        return z.NEVER;
      }
    });
    return z.pipe(input, parser);
  };
}

/** A name, of a file say: not empty, and UTF-8. */
function parseName(value: string): string {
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

/** What a user has typed, byte for byte where it is not UTF-8: see escaped_text.ts. */
function parseData(value: string): string {
  if (!hasLostBytes(value)) return value;
  throw new UsageError(`Cannot use "${value.toWellFormed()}": it is not UTF-8`, {
    why: ["this platform does not pass the raw bytes of arguments to raft"],
    fix: [
      "pass a binary value on standard input: printf … | raft put KEY -",
      "import a binary key as base64, with the keyEncoding field: raft help import",
    ],
  });
}

/** A text that names something. */
export function text(metadata: SettingMetadata): Setting<string> {
  return setting(parsed(parseName, "text"), { isVerbatim: true, ...metadata });
}

/** A key, a value, or the beginning of one: any bytes, also none. */
export function data(metadata: SettingMetadata): Setting<string> {
  return setting(parsed(parseData, "text"), metadata);
}

/** For the last argument: every word that is left, one by one. */
export function texts(metadata: SettingMetadata): Setting<readonly string[]> {
  const schema: MakeSchema<readonly string[]> = () => z.array(parsed(parseName, "text")());
  return setting(schema, { ...metadata, isRest: true, isList: true });
}

/** A flag that may be given several times, or not at all: each value as it is. */
export function repeated(metadata: SettingMetadata): Setting<readonly string[] | undefined> {
  const schema: MakeSchema<readonly string[]> = () => z.array(z.string());
  return optional(setting(schema, { ...metadata, isList: true, isVerbatim: true }));
}

/** A word for another program, which may be empty. */
function parseProgramWord(value: string): string {
  if (value.isWellFormed()) return value;
  throw new UsageError(`Cannot pass "${value.toWellFormed()}" to the command: it is not UTF-8`, {
    fix: ["put the command in a script, and run the script"],
  });
}

/** For the last argument: a program to run and its arguments, which stand behind `--`. */
export function program(metadata: SettingMetadata): Setting<readonly string[] | undefined> {
  const schema: MakeSchema<readonly string[]> = () => z.array(parsed(parseProgramWord, "text")());
  const described = { placeholder: "CMD", isProgram: true, isRest: true, isList: true };
  return optional(setting(schema, { ...described, ...metadata }));
}

/** A switch: true where the flag is given. */
export function toggle(metadata: SettingMetadata): Setting<boolean> {
  const schema: MakeSchema<boolean> = () => {
    const words = z.enum(["true", "false", "1", "0", ""]);
    const isOn = (value: boolean | z.infer<typeof words>): boolean =>
      value === true || value === "true" || value === "1";
    return z.pipe(z.union([z.boolean(), words]), z.transform(isOn));
  };
  return { schema, metadata: { ...metadata, isSwitch: true, isRequired: false } };
}

/** The bounds of {@linkcode integer}. */
export interface IntegerMetadata extends SettingMetadata {
  readonly min?: number;
  readonly max?: number;
}

/** An integer between `min` (0 unless told) and `max`. */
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
  return setting(parsed(parse, `${Math.max(min, 1)}`), rest);
}

/** A duration in milliseconds. */
export function duration(metadata: IntegerMetadata): Setting<number> {
  const parse = (value: string): number => parseDuration(value, metadata);
  return setting(parsed(parse, DURATION_FORMS), { placeholder: "DUR", ...metadata });
}

/** A size in bytes. */
export function size(metadata: SettingMetadata & QuantityRange): Setting<number> {
  const parse = (value: string): number => parseSize(value, metadata);
  return setting(parsed(parse, SIZE_FORMS), { placeholder: "SIZE", ...metadata });
}

/** A size within its range, or 0. */
export function sizeOrZero(metadata: SettingMetadata & QuantityRange): Setting<number> {
  const parse = (value: string): number =>
    parseSize(value, parseFloat(value) === 0 ? {} : metadata);
  return setting(parsed(parse, SIZE_FORMS), { placeholder: "SIZE", ...metadata });
}

/** A size that may be without a bound: `none`, which is 0. */
export function sizeOrNone(metadata: SettingMetadata): Setting<number> {
  const parse = (value: string): number => {
    if (value === "none") return 0;
    // What is below zero means "no bound" elsewhere.
    const bytes = /^-\d/.test(value) ? 0 : parseSize(value);
    if (bytes > 0) return bytes;
    throw new UsageError(`Cannot use "${value}" as a limit: it must be greater than 0`, {
      fix: ["to remove the limit, use the value none"],
    });
  };
  return setting(parsed(parse, `${SIZE_FORMS}, or none`), {
    placeholder: "SIZE|none",
    ...metadata,
  });
}

/** A count of bytes: a bare number, or a size with its unit. */
export function byteCount(metadata: IntegerMetadata): Setting<number> {
  const { min = 0, max = INTEGER_MAX, ...rest } = metadata;
  const parse = (value: string): number => {
    const bytes = /^\d+$/.test(value.trim()) ? Number(value) : parseSize(value);
    if (bytes >= min && bytes <= max) return bytes;
    throw new UsageError(`Cannot use "${value}" as a number of bytes: expected ${min} to ${max}`);
  };
  return setting(parsed(parse, SIZE_FORMS), { placeholder: "BYTES", ...rest });
}

/** One of the choices. */
export function choice<const T extends string>(
  choices: readonly T[],
  metadata: SettingMetadata,
): Setting<T> {
  const parse = (value: string): T => {
    const found = choices.find((candidate) => candidate === value);
    if (found !== undefined) return found;
    const near = nearestMatch(value, choices);
    throw new UsageError(`Cannot use "${value}" here: expected one of ${choices.join(", ")}`, {
      fix: near === undefined ? [] : [`did you mean ${near}?`],
    });
  };
  const schema = parsed(parse, choices.join("|"));
  return setting(schema, { placeholder: choices.join("|"), ...metadata, choices });
}

/** `HOST:PORT`. */
export function address(metadata: SettingMetadata): Setting<Address> {
  return setting(parsed(normalAddress, ADDRESS_FORMS), { placeholder: "HOST:PORT", ...metadata });
}

/** Several `HOST:PORT` with commas between. */
export function addressList(metadata: SettingMetadata): Setting<Address[]> {
  const described = { placeholder: "HOST:PORT,…", isList: true, ...metadata };
  return setting(parsed(parseAddressList, ADDRESS_FORMS), described);
}

/** Hosts that a certificate is for, with commas between. */
export function hostList(metadata: SettingMetadata): Setting<string[]> {
  const described = { placeholder: "HOST,…", isList: true, ...metadata };
  return setting(parsed(parseHostList, "node-1.example,10.0.0.1"), described);
}

/** `ID=HOST:PORT` with commas between. */
export function peerList(metadata: SettingMetadata): Setting<Peer[]> {
  const described = { isList: true, ...metadata };
  return setting(parsed(parsePeers, "1=10.0.0.1:7238,2=10.0.0.2:7238"), described);
}

/** Which backups are kept: spans with commas between. */
export function keepRule(metadata: SettingMetadata): Setting<KeepRule> {
  const described = { placeholder: "SPAN,…", isList: true, ...metadata };
  return setting(parsed(parseKeepRule, "24h,7d,4w"), described);
}

/** How fresh a read must be. */
export interface ReadConsistency {
  readonly level: "linearizable" | "lease" | "stale";
  /** For a stale read the oldest contact with the leader that is good enough; 0 for any. */
  readonly maxAgeMs: number;
}

/** 0 stands for any age, so nobody may mean it. */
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

/** `linearizable`, `lease` or `stale[:MAX_AGE]`. */
export function consistency(metadata: SettingMetadata): Setting<ReadConsistency> {
  const choices = ["linearizable", "lease", "stale"];
  const described = { placeholder: "linearizable|lease|stale[:MAX_AGE]", choices, ...metadata };
  return setting(parsed(parseConsistency, "stale:500ms"), described);
}

/** The same setting, and undefined where nobody sets it. */
export function optional<T>({ schema, metadata }: Setting<T>): Setting<T | undefined> {
  return { schema, metadata: { ...metadata, isRequired: false } };
}

/** Several settings together. */
export function settings<S extends SettingShape>(shape: S): Settings<S> {
  return { shape };
}

/** What {@linkcode fieldsOf} has made: a command line asks for the same fields many times. */
const knownFields = new WeakMap<Settings, readonly SettingField[]>();

/** The settings one by one, in the order of their declaration. */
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

/** The settings that help and completion show. */
export function shownFields(group: Settings): SettingField[] {
  return fieldsOf(group).filter(({ isHidden }) => !isHidden);
}

/** The word that stands for an argument in help and messages: `KEY`. */
export function placeholderOf({ placeholder, key }: SettingField): string {
  return placeholder ?? key.toUpperCase();
}

/** What the user set, before it is checked: property name to raw value. */
export type RawValues = Readonly<Record<string, unknown>>;

/** How messages call a setting. */
export type NameOf = (field: SettingField) => string;

/** What is wrong with a value; of our own parsers with advice. */
interface Issue {
  /** `custom` where one of our own parsers refuses. */
  readonly code: string;
  readonly message: string;
  readonly params?: { readonly why?: readonly string[]; readonly fix?: readonly string[] };
}

/**
 * Checks raw values and turns them into what the program works with; throws a
 * {@linkcode UsageError} for the first that does not fit.
 *
 * @param group The settings.
 * @param raw Their raw values, each a string but for switches.
 * @param nameOf How the message calls a setting, such as `--timeout`.
 */
export function checkSettings<S extends SettingShape>(
  { group, raw, nameOf }: { group: Settings<S>; raw: RawValues; nameOf: NameOf },
): SettingValues<S> {
  const fields = fieldsOf(group);
  for (const field of fields) {
    if (field.isRequired && raw[field.key] === undefined) throw missing(field, nameOf(field));
  }
  const values = fields.map((field) => {
    const value = raw[field.key];
    if (value === undefined) return [field.key, field.isSwitch ? false : undefined];
    const result = group.shape[field.key]!.schema().safeParse(value, { jitless: true });
    if (result.success) return [field.key, result.data];
    const { code, message, params = {} } = result.error.issues[0] as Issue;
    const reason = code === "custom" ? message : `Cannot use ${JSON.stringify(value)} here: ` +
      `expected ${field.placeholder ?? "true or false"}`;
    throw new UsageError(`${nameOf(field)}: ${reason}`, { ...params, settingKey: field.key });
  });
  return Object.fromEntries(values) as SettingValues<S>;
}

function missing(field: SettingField, name: string): UsageError {
  const value = field.placeholder === undefined ? "" : ` ${field.placeholder}`;
  const example = value === "" ? "" : `: ${field.summary}`;
  const variable = field.environment === null ? "" : ` or set ${field.environment}`;
  return new UsageError(`${name} is missing`, {
    fix: [`add ${name}${value}${variable}${example}`],
  });
}

/** The JSON schema of one setting as a user writes it in a file. */
export function jsonSchemaOf({ schema, metadata }: Setting<unknown>): Record<string, unknown> {
  const { $schema: _, ...json } = z.toJSONSchema(schema(), { io: "input" });
  return { description: metadata.summary, ...json };
}

/** Lets environment variables and the configuration file set every setting of `shape`. */
export function configurable<S extends SettingShape>(shape: S): S {
  const entries = Object.entries(shape).map((
    [key, { schema, metadata }],
  ) => [key, { schema, metadata: { ...metadata, isConfigurable: true } }]);
  return Object.fromEntries(entries) as S;
}
