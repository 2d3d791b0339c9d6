/**
 * Text for people at a terminal: colours, lines broken at its edge, and columns.
 *
 * @module
 */
import type { OutputStream } from "../../../base/runtime/process.ts";

/** How text is decorated. */
export interface Style {
  readonly isColored: boolean;
  /** The columns of the terminal that the text goes to; Infinity for a pipe or a file. */
  readonly width: number;
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

function decorate(isColored: boolean, code: number): (text: string) => string {
  if (!isColored) return (text) => text;
  const end = code <= 2 ? 22 : 39;
  return (text) => `\x1b[${code}m${text}\x1b[${end}m`;
}

/** A style with or without colour, for so many columns. */
export function createStyle(isColored: boolean, width = Infinity): Style {
  return {
    isColored,
    width,
    bold: decorate(isColored, 1),
    dim: decorate(isColored, 2),
    red: decorate(isColored, 31),
    green: decorate(isColored, 32),
    yellow: decorate(isColored, 33),
    cyan: decorate(isColored, 36),
  };
}

/** What decides about colour. */
export interface ColorChoice {
  readonly color: "auto" | "always" | "never";
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The style for a stream: the flag decides, then NO_COLOR and FORCE_COLOR, then the terminal. */
export function styleFor(stream: OutputStream, choice: ColorChoice): Style {
  return createStyle(isColored(stream, choice), stream.isTerminal ? stream.columns : Infinity);
}

function isColored(stream: OutputStream, { color, environment }: ColorChoice): boolean {
  if (color !== "auto") return color === "always";
  if (environment["NO_COLOR"]) return false;
  if (environment["FORCE_COLOR"]) return environment["FORCE_COLOR"] !== "0";
  return stream.isTerminal && environment["TERM"] !== "dumb";
}

// Lines are broken between words. A command that must be broken goes on behind a backslash, so that
// it can be copied as it stands.

/** How to break a line. */
export interface WrapOptions {
  /** The columns that there are; Infinity breaks nothing. */
  readonly width: number;
  /** What stands before the line already. */
  readonly used?: number;
  /** The spaces in front of the lines that follow. */
  readonly indent: number;
}

/** What stands before a command: the spaces of a line of its own, or a sentence and its colon. */
const BEFORE_COMMAND = /^(?: {2,}|.*: )(?=(?:chown|export|raft) )/;

/** The words of a shell, with what is quoted in one piece. */
const SHELL_WORDS = /(?:'[^']*'|"[^"]*"|[^\s'"]|['"])+/g;

/** Breaks a line of prose; a word that is longer than a line stays whole. */
export function wrapText(line: string, options: WrapOptions): string {
  return wrap(line, { ...options, commandAt: Infinity });
}

/** Breaks a line that is a command to copy. */
export function wrapCommand(line: string, options: WrapOptions): string {
  return wrap(line, { ...options, commandAt: 0 });
}

/** Breaks a line of a message, which may end with a command to copy. */
export function wrapMessage(line: string, options: WrapOptions): string {
  const commandAt = BEFORE_COMMAND.exec(line)?.[0].length ?? Infinity;
  return wrap(line, { ...options, commandAt });
}

function wrap(
  line: string,
  { width, used = 0, indent, commandAt }: WrapOptions & { readonly commandAt: number },
): string {
  if (used + columnsOf(line) <= width) return line;
  const lines: string[] = [];
  let current = /^\s*/.exec(line)![0];
  let room = width - used;
  const place = (word: string, isInCommand: boolean, isLast: boolean): void => {
    const isFirst = current.trim() === "";
    // With the space before the word, and " \\" behind it where the command goes on.
    const needed = columnsOf(current) + 1 + columnsOf(word) + (isInCommand && !isLast ? 2 : 0);
    if (isFirst || needed <= room) {
      current += isFirst ? word : ` ${word}`;
      return;
    }
    lines.push(isInCommand ? `${current} \\` : current);
    current = `${" ".repeat(isInCommand ? indent + 2 : indent)}${word}`;
    room = width;
  };
  for (const word of line.slice(0, commandAt).match(/\S+/g) ?? []) place(word, false, false);
  const command = line.slice(commandAt).match(SHELL_WORDS) ?? [];
  // The command itself may begin on the next line.
  command.forEach((word, i) => place(word, i > 0, i === command.length - 1));
  return [...lines, current].join("\n");
}

/** The column in which the texts behind labels begin. */
const LABELED_COLUMN = 10;

/** Texts behind their labels, one a line; what the terminal has no room for goes on below. */
export function labeledLines(
  rows: readonly (readonly [label: string, text: string])[],
  { width }: Style,
): string {
  const place = { width, used: LABELED_COLUMN, indent: LABELED_COLUMN };
  return rows
    .map(([label, text]) => label.padEnd(LABELED_COLUMN) + wrapMessage(text, place))
    .join("\n");
}

/** How many columns a text takes, as far as its characters take one each; colours take none. */
export function columnsOf(text: string): number {
  // deno-lint-ignore no-control-regex
  return [...text.replace(/\x1b\[\d+m/g, "")].length;
}

/**
 * Columns of text, aligned; the last one is not padded.
 *
 * @param rows The cells; the first row is the heading where there is one.
 */
export function alignColumns(rows: readonly (readonly string[])[]): string {
  const widths: number[] = [];
  for (const row of rows) {
    row.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, cell.length);
    });
  }
  return rows.map((row) =>
    row
      .map((cell, column) => column === row.length - 1 ? cell : cell.padEnd(widths[column]!))
      .join("  ")
      .trimEnd()
  ).join("\n");
}
