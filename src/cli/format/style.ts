/**
 * Text formatting for terminals: colours and line wrapping.
 *
 * @module
 */
import type { OutputStream } from "../../base/runtime/process.ts";
import { displayWidth } from "./text_width.ts";

export interface Style {
  readonly isColored: boolean;
  /** The terminal width in columns. Infinity for a pipe or a file. */
  readonly width: number;
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

function ansiStyler(isColored: boolean, code: number): (text: string) => string {
  if (!isColored) return (text) => text;
  const end = code <= 2 ? 22 : 39;
  return (text) => `\x1b[${code}m${text}\x1b[${end}m`;
}

export function createStyle(isColored: boolean, width = Infinity): Style {
  return {
    isColored,
    width,
    bold: ansiStyler(isColored, 1),
    dim: ansiStyler(isColored, 2),
    red: ansiStyler(isColored, 31),
    green: ansiStyler(isColored, 32),
    yellow: ansiStyler(isColored, 33),
    cyan: ansiStyler(isColored, 36),
  };
}

export interface ColorChoice {
  readonly color: "auto" | "always" | "never";
  readonly environment: Readonly<Record<string, string | undefined>>;
}

export function styleFor(stream: OutputStream, choice: ColorChoice): Style {
  return createStyle(isColored(stream, choice), stream.isTerminal ? stream.columns : Infinity);
}

function isColored(stream: OutputStream, { color, environment }: ColorChoice): boolean {
  if (color !== "auto") return color === "always";
  if (environment["NO_COLOR"]) return false;
  if (environment["FORCE_COLOR"]) return environment["FORCE_COLOR"] !== "0";
  return stream.isTerminal && environment["TERM"] !== "dumb";
}

// A wrapped shell command gets a backslash at each line break, so that it can still be pasted.

export interface WrapOptions {
  /** In columns. Infinity disables wrapping. */
  readonly width: number;
  /** The columns already used on the first line. */
  readonly used?: number;
  readonly indent: number;
}

/** Matches the indentation or the sentence that precedes a shell command in a message. */
const BEFORE_COMMAND = /^(?: {2,}|.*: )(?=(?:chown|export|raft) )/;

/** Matches one shell argument, including any quoted spaces. */
const SHELL_WORDS = /(?:'[^']*'|"[^"]*"|[^\s'"]|['"])+/g;

/** Wraps prose. A word that is longer than the line is not split. */
export function wrapText(line: string, options: WrapOptions): string {
  return wrap(line, { ...options, commandAt: Infinity });
}

export function wrapCommand(line: string, options: WrapOptions): string {
  return wrap(line, { ...options, commandAt: 0 });
}

/** Wraps prose that may end with a shell command. */
export function wrapMessage(line: string, options: WrapOptions): string {
  const commandAt = BEFORE_COMMAND.exec(line)?.[0].length ?? Infinity;
  return wrap(line, { ...options, commandAt });
}

function wrap(
  line: string,
  { width, used = 0, indent, commandAt }: WrapOptions & { readonly commandAt: number },
): string {
  if (used + displayWidth(line) <= width) return line;
  const lines: string[] = [];
  let current = /^\s*/.exec(line)![0];
  let limit = width - used;
  const layout = (word: string, isInCommand: boolean, isLast: boolean): void => {
    const isFirst = current.trim() === "";
    // If the command continues, reserve two columns for a space and a backslash.
    const needed = displayWidth(current) + 1 + displayWidth(word) +
      (isInCommand && !isLast ? 2 : 0);
    if (isFirst || needed <= limit) {
      current += isFirst ? word : ` ${word}`;
      return;
    }
    lines.push(isInCommand ? `${current} \\` : current);
    current = `${" ".repeat(isInCommand ? indent + 2 : indent)}${word}`;
    limit = width;
  };
  for (const word of line.slice(0, commandAt).match(/\S+/g) ?? []) layout(word, false, false);
  const command = line.slice(commandAt).match(SHELL_WORDS) ?? [];
  // A line break before the first word of the command needs no backslash.
  command.forEach((word, i) => layout(word, i > 0, i === command.length - 1));
  return [...lines, current].join("\n");
}

const LABELED_COLUMN = 10;

export function labeledLines(
  rows: readonly (readonly [label: string, text: string])[],
  { width }: Style,
): string {
  const layout = { width, used: LABELED_COLUMN, indent: LABELED_COLUMN };
  return rows
    .map(([label, text]) => label.padEnd(LABELED_COLUMN) + wrapMessage(text, layout))
    .join("\n");
}
