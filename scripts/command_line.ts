/**
 * Command line parsing for the scripts below this folder. `--help` prints the script's opening
 * comment. A usage error prints one line and exits with code 2.
 */
import { readFileSync } from "node:fs";
import { parse } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs, type ParseArgsConfig } from "node:util";
import { parseDuration } from "../src/base/text/units.ts";

type Options = NonNullable<ParseArgsConfig["options"]>;
type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>["values"];
/** Parsed option values that may include the option `N`. */
type Given<N extends string> = { readonly [name in N]?: unknown };

/** Exits with a usage error. `message` should state the problem and the expected input. */
export function refuse(message: string): never {
  const line = message.replaceAll("\n", " ");
  console.error(`${parse(process.argv[1] ?? "").name}: ${line} (see --help)`);
  process.exit(2);
}

function leadingComment(source: string): string {
  const lines = source.slice(0, source.indexOf("*/")).split("\n").slice(1, -1);
  return lines.map((line) => line.replace(/^ \* ?/, "")).join("\n");
}

/** Prints the help text and exits if `--help` was given. */
function handleHelp(scriptUrl: string): void {
  if (!process.argv.includes("--help")) return;
  console.log(leadingComment(readFileSync(fileURLToPath(scriptUrl), "utf8")));
  process.exit(0);
}

/** Calls `read` and turns a `parseArgs` error into a usage error. */
function readOrRefuse<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof TypeError) refuse(error.message);
    throw error;
  }
}

/** Parses the options. Pass the script's `import.meta.url` as `scriptUrl`. */
export function readOptions<const T extends Options>(scriptUrl: string, options: T): Values<T> {
  handleHelp(scriptUrl);
  return readOrRefuse(() => parseArgs({ options }).values);
}

/** Like {@linkcode readOptions}, for a script that also has positional arguments. */
export function readOptionsAndArgs<const T extends Options>(
  scriptUrl: string,
  options: T,
): { readonly values: Values<T>; readonly positionals: readonly string[] } {
  handleHelp(scriptUrl);
  return readOrRefuse(() => parseArgs({ options, allowPositionals: true }));
}

/** Returns the positional arguments of a script that has no options. */
export function readArgs(scriptUrl: string): readonly string[] {
  handleHelp(scriptUrl);
  return readOrRefuse(() => parseArgs({ allowPositionals: true }).positionals);
}

export function readPositive<N extends string>(values: Given<N>, name: N): number {
  const number = Number(values[name]);
  if (number > 0 && Number.isFinite(number)) return number;
  refuse(`--${name}: expected a number above 0, not "${values[name]}"`);
}

/** Parses an option as an integer that is at least `least`. */
export function readWholeNumber<N extends string>(values: Given<N>, name: N, least = 1): number {
  const number = Number(values[name]);
  if (number >= least && Number.isSafeInteger(number)) return number;
  refuse(`--${name}: expected a whole number above ${least - 1}, not "${values[name]}"`);
}

export function readOptionalNumber<N extends string>(
  values: Given<N>,
  name: N,
  least = 1,
): number | undefined {
  return values[name] === undefined ? undefined : readWholeNumber(values, name, least);
}

/** Parses a comma-separated list of names. Returns each name with its entry in `choices`. */
export function readChoices<N extends string, T>(
  values: Given<N>,
  name: N,
  choices: Readonly<Record<string, T>>,
): [string, T][] {
  return String(values[name]).split(",").map((choice) => [
    choice,
    choices[choice] ?? refuse(`--${name}: expected ${Object.keys(choices)}, not "${choice}"`),
  ]);
}

/** Parses a duration option, such as 30s, into milliseconds. */
export function readDuration<N extends string>(values: Given<N>, name: N): number {
  try {
    return parseDuration(String(values[name]));
  } catch (error) {
    refuse(`--${name}: ${(error as Error).message}`);
  }
}
