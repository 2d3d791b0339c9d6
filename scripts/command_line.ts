/**
 * The command lines of the scripts beside this file. `--help` prints the comment that a script
 * begins with; what is wrong in a command line is told in one line, and the script ends with 2.
 */
import { readFileSync } from "node:fs";
import { parse } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs, type ParseArgsConfig } from "node:util";
import { parseDuration } from "../src/core/config/units.ts";

type Options = NonNullable<ParseArgsConfig["options"]>;
type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>["values"];
/** Values of options, one of them the one asked for. */
type Given<N extends string> = { readonly [name in N]?: unknown };

/** Ends the script because of its command line: `message` says what is wrong and what is wanted. */
export function refuse(message: string): never {
  const line = message.replaceAll("\n", " ");
  console.error(`${parse(process.argv[1] ?? "").name}: ${line} (see --help)`);
  process.exit(2);
}

/** The text of the comment that a source file begins with. */
function leadingComment(source: string): string {
  const lines = source.slice(0, source.indexOf("*/")).split("\n").slice(1, -1);
  return lines.map((line) => line.replace(/^ \* ?/, "")).join("\n");
}

/** Explains the script at `scriptUrl` and ends, where that is asked for. */
function explain(scriptUrl: string): void {
  if (!process.argv.includes("--help")) return;
  console.log(leadingComment(readFileSync(fileURLToPath(scriptUrl), "utf8")));
  process.exit(0);
}

/** What `read` makes of the command line; refuses what it does not take. */
function readOrRefuse<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof TypeError) refuse(error.message);
    throw error;
  }
}

/** The options given to the script at `scriptUrl`, which is its `import.meta.url`. */
export function readOptions<const T extends Options>(scriptUrl: string, options: T): Values<T> {
  explain(scriptUrl);
  return readOrRefuse(() => parseArgs({ options }).values);
}

/** The words given to a script that has no options. */
export function readWords(scriptUrl: string): readonly string[] {
  explain(scriptUrl);
  return readOrRefuse(() => parseArgs({ allowPositionals: true }).positionals);
}

/** The number above 0 that is the value of an option. */
export function readPositive<N extends string>(values: Given<N>, name: N): number {
  const number = Number(values[name]);
  if (number > 0 && Number.isFinite(number)) return number;
  refuse(`--${name}: want a number above 0, not "${values[name]}"`);
}

/** The whole number, `least` or more, that is the value of an option. */
export function readWholeNumber<N extends string>(values: Given<N>, name: N, least = 1): number {
  const number = Number(values[name]);
  if (number >= least && Number.isSafeInteger(number)) return number;
  refuse(`--${name}: want a whole number above ${least - 1}, not "${values[name]}"`);
}

/** The same where the option may be left out. */
export function readOptionalNumber<N extends string>(
  values: Given<N>,
  name: N,
  least = 1,
): number | undefined {
  return values[name] === undefined ? undefined : readWholeNumber(values, name, least);
}

/** The time that is the value of an option, such as 30s, in milliseconds. */
export function readDuration<N extends string>(values: Given<N>, name: N): number {
  try {
    return parseDuration(String(values[name]));
  } catch (error) {
    refuse(`--${name}: ${(error as Error).message}`);
  }
}
