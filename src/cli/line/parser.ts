/**
 * Parses a command line into a command and the raw values of its flags and arguments.
 *
 * @module
 */
import { globalSettings } from "../flags/global_settings.ts";
import { nearestMatch } from "../../base/text/nearest_match.ts";
import {
  checkSettings,
  fieldsOf,
  type SettingField,
  type Settings,
  settings,
  type SettingShape,
  type SettingValues,
  toggle,
} from "../flags/settings.ts";
import { seeHelp, UsageError } from "../../base/usage_error.ts";
import type { Catalogue, Command } from "../command.ts";
import { applyDataFlag, dataFlagOf } from "./data_flag.ts";
import { rejectFlagAsValue } from "./missing_value.ts";
import { commonMistakeAdvice, pasteAdvice } from "./common_mistakes.ts";
import { usageLine } from "../settings/usage_line.ts";
import { type RawFlags, repeatedFlagError, type SplitArgs, splitArgs } from "./split_args.ts";

export interface ParsedLine {
  /** The command to run, or null if the user requested help. */
  readonly command: Command | null;
  /** The command or topic for which the user requested help. Empty for the overview. */
  readonly helpTopic: readonly string[];
  readonly globalFlags: RawFlags;
  readonly optionFlags: RawFlags;
  readonly argumentValues: RawFlags;
  /** True if the last argument follows `--`. */
  readonly followsDashes: boolean;
}

const versionSettings = settings({ version: toggle({ short: "V", summary: "Show the version" }) });

/** Joins the flags of two parts of a command line, such as before and after the command name. */
function joinFlags(earlier: RawFlags, later: RawFlags, known: readonly SettingField[]): RawFlags {
  for (const { key, flag, isList } of known) {
    const isRepeated = key in earlier && key in later && earlier[key] !== later[key];
    if (isRepeated && !isList) throw repeatedFlagError(flag);
  }
  return { ...earlier, ...later };
}

/** Parses and validates an argument list that has no command name. */
export function readFlags<S extends SettingShape>(
  words: readonly string[],
  group: Settings<S>,
): { readonly operands: readonly string[]; readonly options: SettingValues<S> } {
  const known = fieldsOf(group);
  rejectFlagAsValue(words, known);
  const { flags, operands, unknown } = splitArgs(words, known);
  if (unknown !== null) throw unknownFlagError(unknown, "", known);
  const options = checkSettings({ group, raw: flags, nameOf: ({ flag }) => `--${flag}` });
  return { operands, options };
}

/** Maps flag names from other tools to the raft flags to suggest, in order of preference. */
const OTHER_FLAGS = new Map<string, readonly string[]>([
  ...["--port", "--host", "--bind", "--addr", "--address"].map((flag) =>
    [flag, ["--listen", "--endpoints"]] as const
  ),
  ...["--server", "--servers"].map((flag) => [flag, ["--endpoints"]] as const),
  ...["--data-dir", "--dir"].map((flag) => [flag, ["--data"]] as const),
  ...["--name", "--node", "--node-id"].map((flag) => [flag, ["--id"]] as const),
  ["--http-port", ["--http"]],
]);

function suggestFlag(flag: string, known: readonly SettingField[]): string | undefined {
  for (const other of OTHER_FLAGS.get(flag) ?? []) {
    const field = known.find((candidate) => `--${candidate.flag}` === other);
    if (field !== undefined) return `${other} ${field.placeholder}`;
  }
  // Compare without the leading dashes, which would make unrelated short names look similar.
  const shown = known.filter((field) => !field.isHidden);
  const near = nearestMatch(flag.replace(/^-+/, ""), shown.map((field) => field.flag));
  return near === undefined ? undefined : `--${near}`;
}

/**
 * Returns the usage line if the unknown flag names a positional argument, as `--key` names `KEY`.
 */
function positionalUsageHint(flag: string, command: Command): string | undefined {
  const names = (word: string) => [word, ...(OTHER_FLAGS.get(word) ?? [])];
  const isArgument = fieldsOf(command.arguments).some(({ placeholder, isProgram }) => {
    if (placeholder === undefined || isProgram) return false;
    return names(`--${placeholder.toLowerCase()}`).some((name) => names(flag).includes(name));
  });
  return isArgument ? usageLine(command) : undefined;
}

function unknownFlagError(
  word: string,
  name: string,
  known: readonly SettingField[],
  found?: Command,
): UsageError {
  const flag = word.split("=")[0]!;
  const switched = known.find((field) => field.isSwitch && `--${field.flag}` === flag);
  if (switched !== undefined) return new UsageError(`${flag} takes no value`);
  const where = name === "" ? "" : ` for raft ${name}`;
  const command = OTHER_NAMES.get(`${name} ${flag}`);
  const line = found === undefined || command !== undefined
    ? undefined
    : positionalUsageHint(flag, found);
  const near = command === undefined ? suggestFlag(flag, known) : `raft ${command}`;
  const fix = line !== undefined ? [`pass the value as an argument, without the flag: ${line}`] : [
    ...(near === undefined ? [] : [`did you mean ${near}?`]),
    ...(name === "" ? [] : [`if it is a value, put -- before it: raft ${name} … -- ${word}`]),
  ];
  return new UsageError(`Unknown flag "${flag}"${where}`, { fix: [...fix, seeHelp(name)] });
}

/**
 * Returns the subcommands of the group `prefix`, or the top-level commands if `prefix` is empty.
 */
export function subcommands(catalogue: Catalogue, prefix: string): string[] {
  const start = prefix === "" ? "" : `${prefix} `;
  const names = catalogue.map(({ name }) => name).filter((name) => name.startsWith(start));
  return [...new Set(names.map((name) => name.slice(start.length).split(" ")[0]!))];
}

/** Accepted aliases. Each is unambiguous and takes the same arguments as its command. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ["set", "put"],
  ["list", "ls"],
  ...["rm", "delete"].map((word) => [word, "del"] as const),
  ...["member", "lease", "access", "log"].map((group) => [`${group} list`, "ls"] as const),
  ...["rm", "del", "delete"].map((word) => [`member ${word}`, "remove"] as const),
]);

/** Maps commands from other tools to the raft command that the error message suggests. */
const OTHER_NAMES: ReadonlyMap<string, string> = new Map([
  ...["write", "store"].map((word) => [word, "put"] as const),
  ...["read", "show", "cat"].map((word) => [word, "get"] as const),
  ...["remove", "unset"].map((word) => [word, "del"] as const),
  ...["keys", "scan", "dir"].map((word) => [word, "ls"] as const),
  ...["inc", "increment", "add"].map((word) => [word, "incr"] as const),
  ...["members", "nodes", "peers"].map((word) => [word, "member ls"] as const),
  ...["run", "serve", "server", "node"].map((word) => [word, "start"] as const),
  ...["join", "bootstrap"].map((word) => [word, `start --${word}`] as const),
  ["backup", "snapshot save"],
  ["dump", "export"],
  ["init", "start --bootstrap"],
  ["restore", "snapshot restore"],
  ...["info", "cluster", "endpoint", "ps"].map((word) => [word, "status"] as const),
  ...["ping", "alarm"].map((word) => [word, "health"] as const),
  ...["monitor", "subscribe", "tail", "follow"].map((word) => [word, "watch"] as const),
  ...["compact", "compaction"].map((word) => [word, "history compact"] as const),
  ...["master", "primary"].map((word) => [word, "leader"] as const),
  ...["cert", "certs", "certificate"].map((word) => [word, "tls ca"] as const),
  ["logs", "events"],
  ["unlock", "lock show"],
  ["move-leader", "transfer"],
  ["get --prefix", "ls PREFIX --values"],
  ["ls --prefix", "ls PREFIX"],
  ["member update", "member set"],
  ["lease create", "lease grant"],
  ["lease timetolive", "lease show"],
  ["lease keep-alive", "lease keep"],
  ["lease delete", "lease revoke"],
  ["snapshot status", "snapshot inspect"],
]);

function unknownCommandError(catalogue: Catalogue, prefix: string, word: string): UsageError {
  const words = subcommands(catalogue, prefix);
  const full = prefix === "" ? "" : `${prefix} `;
  const advice = [...(prefix === "" ? commonMistakeAdvice(word) : []), ...pasteAdvice(word)];
  const near = advice.length > 0 ? undefined : nearestMatch(word, words);
  const suggestion = OTHER_NAMES.get(`${full}${word}`) ?? (near && `${full}${near}`);
  return new UsageError(`Unknown command "${full}${word}"`, {
    fix: [
      ...advice,
      ...(suggestion === undefined ? [] : [`did you mean raft ${suggestion}?`]),
      ...(prefix === "" ? [] : [`expected one of: ${words.join(", ")}`]),
      seeHelp(prefix),
    ],
  });
}

interface FoundCommand extends Pick<ParsedLine, "command" | "helpTopic"> {
  readonly flags: RawFlags;
  readonly rest: readonly string[];
}

/**
 * True if the arguments continue with a subcommand of `name`. For example, both `lock` and `lock
 * ls` are commands.
 */
function hasSubcommand(name: string, words: readonly string[], catalogue: Catalogue): boolean {
  const seconds = subcommands(catalogue, name);
  if (seconds.length === 0) return false;
  const end = words.indexOf("--");
  // No subcommand of `once` runs a command, so `raft once ls … -- CMD` runs a job named "ls".
  if (name === "once" && end >= 0) return false;
  const own = end < 0 ? words : words.slice(0, end);
  const { operands, unknown } = splitArgs(own, fieldsOf(globalSettings), true);
  return unknown === null && seconds.includes(operands[0] ?? "");
}

/** `tail` must be a suffix of `words`. */
function argsBefore(words: readonly string[], tail: readonly string[]): readonly string[] {
  return words.slice(0, words.length - tail.length);
}

/** Parses the leading global flags and the command name, which has one or two words. */
async function findCommand(words: readonly string[], catalogue: Catalogue): Promise<FoundCommand> {
  const globals = fieldsOf(globalSettings);
  const known = [...globals, ...fieldsOf(versionSettings)];
  let flags: RawFlags = {};
  let rest: readonly string[] = words;
  let prefix = "";
  for (;;) {
    const split = splitArgs(rest, known, true);
    rejectFlagAsValue(argsBefore(rest, split.operands), known);
    flags = joinFlags(flags, split.flags, known);
    const { unknown } = split;
    if (unknown !== null) {
      const name = unknown.replace(/^-+/, "");
      if (prefix !== "" || !subcommands(catalogue, "").includes(name)) {
        throw unknownFlagError(unknown, prefix, known);
      }
      throw new UsageError(`Unknown flag "${unknown}"`, { fix: [`did you mean raft ${name}?`] });
    }
    const typed = split.operands[0];
    const same = ALIASES.get(`${prefix} ${typed}`.trim()) ?? "";
    const word = subcommands(catalogue, prefix).includes(same) ? same : typed;
    // `--version` ignores all other arguments. Even the file named by `--config` is not read.
    if (flags["version"] === true) return await findCommand(["version"], catalogue);
    const helpTopic = prefix === "" ? [] : [prefix];
    if (word === undefined) {
      // Treat `raft -v` without a command as `raft version`. `--verbose` has no effect there, and
      // many programs use `-v` for their version.
      const isVersion = flags["verbose"] === true && flags["help"] !== true;
      if (prefix === "" && isVersion) {
        const { verbose: _verbose, ...others } = flags;
        return { ...await findCommand(["version"], catalogue), flags: others };
      }
      if (prefix === "" || flags["help"] === true) {
        return { command: null, helpTopic, flags, rest: [] };
      }
      const fix = [
        `expected one of: ${subcommands(catalogue, prefix).join(", ")}`,
        seeHelp(prefix),
      ];
      throw new UsageError(`Missing subcommand for raft ${prefix}`, { fix });
    }
    const name = prefix === "" ? word : `${prefix} ${word}`;
    rest = split.operands.slice(1);
    const entry = catalogue.find((candidate) => candidate.name === name);
    if (entry !== undefined && !hasSubcommand(name, rest, catalogue)) {
      return { command: await entry.load(), helpTopic, flags, rest };
    }
    if (!subcommands(catalogue, prefix).includes(word)) {
      throw unknownCommandError(catalogue, prefix, word);
    }
    prefix = name;
  }
}

/** Splits the arguments at `--` if the command can run a program. */
function splitProgram(command: Command, words: readonly string[]): {
  readonly own: readonly string[];
  readonly program: RawFlags;
} {
  const field = fieldsOf(command.arguments).find(({ isProgram }) => isProgram);
  const end = field === undefined ? -1 : words.indexOf("--");
  if (field === undefined || end < 0) return { own: words, program: {} };
  const program = words.slice(end + 1);
  if ((program[0] ?? "") === "") {
    throw new UsageError("Missing command after --", {
      fix: ["add a command or remove --; in a script, check for an empty variable"],
    });
  }
  return { own: words.slice(0, end), program: { [field.key]: program } };
}

/**
 * Parses etcdctl's form `del KEY --prefix` as `del --prefix=KEY`. KEY must precede the flag, so
 * that `del --prefix $EMPTY --dry-run` and `del $EMPTY --prefix` still fail because of the missing
 * value.
 *
 * @returns Null if the arguments do not have this form.
 * @throws {UsageError} If KEY is empty, or if the command line has a second prefix.
 */
function splitTrailingPrefix(
  words: readonly string[],
  known: readonly SettingField[],
): SplitArgs | null {
  const position = words.indexOf("--prefix");
  if (position < 0 || words[position + 1]?.startsWith("-") === false) return null;
  const before = words.slice(0, position);
  if (before.includes("--")) return null;
  rejectFlagAsValue([...before, "--prefix"], known);
  if (splitArgs(before, known).operands.length === 0) return null;
  const others = [...before, ...words.slice(position + 1)];
  rejectFlagAsValue(others, known);
  const { flags, operands: [prefix, ...excess], unknown } = splitArgs(others, known);
  if (excess.length > 0 || flags["prefix"] !== undefined) {
    throw new UsageError("raft del takes only one prefix", {
      fix: ["write raft del KEY --prefix, or raft del --prefix P"],
    });
  }
  if (prefix === "") {
    throw new UsageError("Cannot use an empty KEY with --prefix: it would delete every key", {
      fix: [
        "in a script, check for an empty variable",
        "to delete every key: raft del --prefix '' --yes",
      ],
    });
  }
  return { flags: { ...flags, prefix }, operands: [], unknown };
}

function splitCommandArgs(
  words: readonly string[],
  { command, known }: { readonly command: Command; readonly known: readonly SettingField[] },
): SplitArgs {
  const rewritten = command.name === "del" ? splitTrailingPrefix(words, known) : null;
  if (rewritten !== null) return rewritten;
  rejectFlagAsValue(words, known);
  return splitArgs(words, known);
}

/**
 * Matches `HOST:PORT` or `ID=HOST:PORT`. An unexpected argument of this form usually comes from a
 * space in a list of addresses.
 */
const ADDRESS = /^(?:\d+=)?[\w.-]+:\d+,?$/;

function assignOperands(command: Command, operands: readonly string[]): RawFlags {
  const declared = fieldsOf(command.arguments).filter(({ isProgram }) => !isProgram);
  const values: RawFlags = {};
  declared.forEach(({ key, isRest, isList }, position) => {
    if (isRest) {
      const words = operands.slice(position);
      if (words.length > 0) values[key] = isList ? words : words.join(" ");
    } else if (operands[position] !== undefined) values[key] = operands[position];
  });
  const takesAll = declared.some(({ isRest }) => isRest);
  const excess = operands[declared.length];
  if (excess !== undefined && !takesAll) {
    const runsProgram = declared.length < fieldsOf(command.arguments).length;
    const advice = operands.flatMap(pasteAdvice);
    const fix = advice.length > 0
      ? [...new Set(advice)]
      : ADDRESS.test(excess)
      ? ["separate addresses with commas and no spaces: -e HOST:PORT,HOST:PORT"]
      : runsProgram
      ? [`if it is a command to run, put -- before it: raft ${command.name} … -- ${excess}`]
      : declared.length > 0 && operands.every((word) => !word.includes(" "))
      ? ["put quotes around a value that contains spaces", seeHelp(command.name)]
      : [seeHelp(command.name)];
    const count = declared.length === 0 ? "no arguments" : `at most ${declared.length}`;
    throw new UsageError(`Unexpected argument "${excess}": raft ${command.name} takes ${count}`, {
      fix,
    });
  }
  return values;
}

/**
 * Parses the arguments after the program name. Throws a {@linkcode UsageError} for an unknown
 * command or flag.
 *
 * @param onCommand Called as soon as the command is identified, even if its arguments are then
 * rejected.
 */
export async function parseCommandLine(
  words: readonly string[],
  catalogue: Catalogue,
  onCommand: (command: Command, runsProgram: boolean) => void = () => {},
): Promise<ParsedLine> {
  const found = await findCommand(words, catalogue);
  const { command } = found;
  const noValues = { optionFlags: {}, argumentValues: {}, followsDashes: false };
  if (command === null) {
    return { command, helpTopic: found.helpTopic, globalFlags: found.flags, ...noValues };
  }
  const options = [...fieldsOf(command.options), ...dataFlagOf(command)];
  // A command's own flag overrides a global flag of the same name. For example, `--cluster` of
  // `raft start` names the cluster to bootstrap.
  const globals = fieldsOf(globalSettings).filter(({ key }) =>
    !options.some((own) => own.key === key)
  );
  const known = [...options, ...globals];
  onCommand(command, found.rest.includes("--"));
  const { own, program } = splitProgram(command, found.rest);
  // A global flag before the command name can also lack its value.
  rejectFlagAsValue(argsBefore(words, found.rest), [...fieldsOf(globalSettings), ...options]);
  const split = splitCommandArgs(own, { command, known });
  const globalFlags: RawFlags = {};
  const optionFlags: RawFlags = {};
  for (const [key, value] of Object.entries(joinFlags(found.flags, split.flags, known))) {
    if (options.some((option) => option.key === key)) optionFlags[key] = value;
    else globalFlags[key] = value;
  }
  if (globalFlags["help"] === true) {
    return { command: null, helpTopic: command.name.split(" "), globalFlags, ...noValues };
  }
  const { unknown } = split;
  if (unknown !== null) throw unknownFlagError(unknown, command.name, known, command);
  const { flags, values } = applyDataFlag(command, {
    flags: optionFlags,
    values: { ...assignOperands(command, split.operands), ...program },
  });
  const followsDashes = own.slice(0, -1).includes("--");
  return {
    command,
    helpTopic: [],
    globalFlags,
    optionFlags: flags,
    argumentValues: values,
    followsDashes,
  };
}
