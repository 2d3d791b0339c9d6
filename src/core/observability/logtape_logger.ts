/**
 * Log lines by `@logtape/logtape`: text for people, or one JSON object a line.
 *
 * @module
 */
import { configureSync, getLogger, type LogRecord } from "@logtape/logtape";
import { LOG_CHARACTERS_WAITING_MAX } from "../../base/limits.ts";
import type { LogFields, Logger, LogLevel } from "./logger.ts";

/** How lines are written. */
export interface LogtapeLoggerOptions {
  readonly level: LogLevel;
  readonly format: "text" | "json";
  readonly isColored: boolean;
  /** Takes each line, its line end included. */
  readonly write: (line: string) => void;
}

/** A logger whose level can be changed while it is in use. */
export interface LogtapeLogger extends Logger {
  /** From now on lines below `level` are dropped. */
  setLevel(level: LogLevel): void;
}

const CATEGORY = "raft";

/** The names of the levels in the library. */
const libraryLevels = { debug: "debug", info: "info", warn: "warning", error: "error" } as const;

const levelWords: Readonly<Record<LogRecord["level"], LogLevel>> = {
  trace: "debug",
  debug: "debug",
  info: "info",
  warning: "warn",
  error: "error",
  fatal: "error",
};

const levelColors: Readonly<Record<LogLevel, number>> = { debug: 2, info: 36, warn: 33, error: 31 };

/** What JSON cannot say, as text. */
function plain(value: unknown): unknown {
  if (typeof value === "bigint") return Number(value);
  if (value instanceof Error) return value.message;
  return value;
}

/** A field behind the message: bare where it is one word, as JSON where it is not. */
function formatField([name, value]: readonly [string, unknown]): string {
  const simple = plain(value);
  if (typeof simple === "string") {
    return `${name}=${/^[^\s"=]+$/.test(simple) ? simple : JSON.stringify(simple)}`;
  }
  return `${name}=${JSON.stringify(simple)}`;
}

/** `06:17:02.123 INFO  Connected to a peer  peer=2` */
function formatText(record: LogRecord, isColored: boolean): string {
  const time = new Date(record.timestamp).toISOString().slice(11, 23);
  const level = levelWords[record.level];
  const word = level.toUpperCase().padEnd(5);
  const colored = isColored ? `\x1b[${levelColors[level]}m${word}\x1b[0m` : word;
  const fields = Object.entries(record.properties).map(formatField).join(" ");
  return `${time} ${colored} ${String(record.rawMessage)}${fields === "" ? "" : `  ${fields}`}\n`;
}

/** A field with the name of one of the record's own keys gets the prefix `fields.`. */
function formatJson(record: LogRecord): string {
  const own = {
    time: new Date(record.timestamp).toISOString(),
    level: levelWords[record.level],
    message: String(record.rawMessage),
  };
  const fields = Object.entries(record.properties)
    .map(([name, value]) => [Object.hasOwn(own, name) ? `fields.${name}` : name, plain(value)]);
  return `${JSON.stringify({ ...own, ...Object.fromEntries(fields) })}\n`;
}

/** Creates the logger of this process; a second one replaces the first. */
export function createLogtapeLogger(options: LogtapeLoggerOptions): LogtapeLogger {
  const sink = (record: LogRecord): void => {
    options.write(
      options.format === "json" ? formatJson(record) : formatText(record, options.isColored),
    );
  };
  const setLevel = (level: LogLevel): void => {
    configureSync({
      reset: true,
      sinks: { lines: sink },
      loggers: [
        { category: CATEGORY, lowestLevel: libraryLevels[level], sinks: ["lines"] },
        // The library's own talk about itself.
        { category: ["logtape", "meta"], lowestLevel: "error", sinks: [] },
      ],
    });
  };
  setLevel(options.level);
  const logger = getLogger(CATEGORY);
  return {
    debug: (message, fields: LogFields = {}) => logger.debug(message, { ...fields }),
    info: (message, fields: LogFields = {}) => logger.info(message, { ...fields }),
    warn: (message, fields: LogFields = {}) => logger.warn(message, { ...fields }),
    error: (message, fields: LogFields = {}) => logger.error(message, { ...fields }),
    setLevel,
  };
}

/** What an output works with. */
export interface LogOutputOptions {
  /** Writes a line; resolves when the reader's side has taken it. */
  readonly write: (line: string) => Promise<void>;
  /** Lines are taken again, and so many were left out before. */
  readonly lost: (count: number) => void;
}

/**
 * Writes lines for as long as somebody reads them.
 *
 * Where a node's log lines go, which somebody reads: a service manager, a container runtime, a
 * terminal. A reader that has stopped must neither hold the node up nor fill its memory, so lines
 * wait up to a limit, and those beyond it are counted and left out.
 */
export class LogOutput {
  readonly #options: LogOutputOptions;
  #waitingCharacters = 0;
  #lostCount = 0;

  /** Creates an output on which nothing waits. */
  constructor(options: LogOutputOptions) {
    this.#options = options;
  }

  /** Takes a line, or leaves it out where too many wait; never blocks, never throws. */
  write(line: string): void {
    // What was left out is told first, and that needs a reader.
    if (this.#lostCount > 0 || this.#waitingCharacters >= LOG_CHARACTERS_WAITING_MAX) {
      this.#lostCount += 1;
      return;
    }
    this.#waitingCharacters += line.length;
    const taken = (): void => this.#taken(line.length);
    // A log that cannot be written is no reason to stop a node.
    this.#options.write(line).then(taken, taken);
  }

  #taken(characters: number): void {
    this.#waitingCharacters -= characters;
    if (this.#lostCount === 0 || this.#waitingCharacters > 0) return;
    const count = this.#lostCount;
    this.#lostCount = 0;
    this.#options.lost(count);
  }
}
