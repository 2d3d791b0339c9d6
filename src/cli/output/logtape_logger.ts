/**
 * A logger based on `@logtape/logtape`. It writes human-readable text, or one JSON object per line.
 *
 * @module
 */
import { configureSync, getLogger, type LogRecord } from "@logtape/logtape";
import { LOG_CHARACTERS_WAITING_MAX } from "../../base/limits.ts";
import type { LogFields, Logger, LogLevel } from "../../base/logger.ts";

export interface LogtapeLoggerOptions {
  readonly level: LogLevel;
  readonly format: "text" | "json";
  readonly isColored: boolean;
  /** Receives each line, including its trailing newline. */
  readonly write: (line: string) => void;
}

export interface LogtapeLogger extends Logger {
  setLevel(level: LogLevel): void;
}

const CATEGORY = "raft";

const libraryLevels = { debug: "debug", info: "info", warn: "warning", error: "error" } as const;

const levelNames: Readonly<Record<LogRecord["level"], LogLevel>> = {
  trace: "debug",
  debug: "debug",
  info: "info",
  warning: "warn",
  error: "error",
  fatal: "error",
};

const levelColors: Readonly<Record<LogLevel, number>> = { debug: 2, info: 36, warn: 33, error: 31 };

/** Converts bigints and errors, which JSON cannot represent, to numbers and messages. */
function toJsonValue(value: unknown): unknown {
  if (typeof value === "bigint") return Number(value);
  if (value instanceof Error) return value.message;
  return value;
}

function formatField([name, value]: readonly [string, unknown]): string {
  const simple = toJsonValue(value);
  if (typeof simple === "string" && /^[^\s"=\p{Cc}]+$/u.test(simple)) return `${name}=${simple}`;
  // A field can quote a client, and terminals obey the control characters that JSON allows.
  const escape = (control: string): string => `\\u00${control.charCodeAt(0).toString(16)}`;
  return `${name}=${JSON.stringify(simple)}`.replace(/[\x7f-\x9f]/g, escape);
}

/** Formats a text line, for example `06:17:02.123 INFO  Connected to a peer  peer=2`. */
function formatText(record: LogRecord, isColored: boolean): string {
  const time = new Date(record.timestamp).toISOString().slice(11, 23);
  const level = levelNames[record.level];
  const word = level.toUpperCase().padEnd(5);
  const colored = isColored ? `\x1b[${levelColors[level]}m${word}\x1b[0m` : word;
  // The event name is for programs. A person reads the message.
  const { event: _, ...properties } = record.properties;
  const fields = Object.entries(properties).map(formatField).join(" ");
  return `${time} ${colored} ${String(record.rawMessage)}${fields === "" ? "" : `  ${fields}`}\n`;
}

/** A field named `time`, `level` or `message` gets the prefix `fields.` to avoid a collision. */
function formatJson(record: LogRecord): string {
  const own = {
    time: new Date(record.timestamp).toISOString(),
    level: levelNames[record.level],
    message: String(record.rawMessage),
  };
  const fields = Object.entries(record.properties)
    .map((
      [name, value],
    ) => [Object.hasOwn(own, name) ? `fields.${name}` : name, toJsonValue(value)]);
  return `${JSON.stringify({ ...own, ...Object.fromEntries(fields) })}\n`;
}

/** LogTape's configuration is global, so a second call replaces the first logger. */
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
        // Suppress LogTape's own diagnostic messages.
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

export interface LogOutputOptions {
  /** Resolves after the destination has accepted the line. */
  readonly write: (line: string) => Promise<void>;
  /** Called when output resumes, with the number of lines that were dropped. */
  readonly onLinesDropped: (count: number) => void;
}

/**
 * A bounded buffer between the logger and its destination. A stalled destination must not block the
 * node or exhaust its memory, so lines beyond the limit are dropped and counted.
 */
export class LogOutput {
  readonly #options: LogOutputOptions;
  #waitingCharacters = 0;
  #droppedLineCount = 0;

  constructor(options: LogOutputOptions) {
    this.#options = options;
  }

  /** Never blocks or throws. */
  write(line: string): void {
    // After the first drop, keep dropping until the buffer has drained, so that the loss is
    // reported before any newer line.
    if (this.#droppedLineCount > 0 || this.#waitingCharacters >= LOG_CHARACTERS_WAITING_MAX) {
      this.#droppedLineCount += 1;
      return;
    }
    this.#waitingCharacters += line.length;
    const taken = (): void => this.#onOutputWritten(line.length);
    // Ignore write errors. A logging failure must not stop the node.
    this.#options.write(line).then(taken, taken);
  }

  #onOutputWritten(characters: number): void {
    this.#waitingCharacters -= characters;
    if (this.#droppedLineCount === 0 || this.#waitingCharacters > 0) return;
    const count = this.#droppedLineCount;
    this.#droppedLineCount = 0;
    this.#options.onLinesDropped(count);
  }
}
