/**
 * The logging interface of a node. This file has no imports, so any module can depend on it. The
 * implementation is in logtape_logger.ts.
 *
 * A log line never contains the value of a key. The key itself may appear only at debug level.
 *
 * @module
 */

/**
 * The structured fields of a log line, such as numbers, strings and ids. Every line of a node has
 * the field `event`: a name that stays the same if the message is reworded.
 */
export type LogFields = Readonly<Record<string, unknown>>;

const logLevels = ["debug", "info", "warn", "error"] as const;

export type LogLevel = (typeof logLevels)[number];

/**
 * Receives a node's log messages. The methods must not block or throw. `console` and the loggers of
 * pino can be passed as they are.
 */
export interface Logger {
  /** Logs details that help with debugging. */
  debug(message: string, fields?: LogFields): void;
  /** Logs a normal event that an operator may want to review later. */
  info(message: string, fields?: LogFields): void;
  /** Logs a problem that an operator should investigate, but not urgently. */
  warn(message: string, fields?: LogFields): void;
  /** Logs a problem that needs an operator's attention now. */
  error(message: string, fields?: LogFields): void;
}

/** A logger that discards all messages. Use it in tests, or to disable logging. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};

/** Every logger of pino has this property, including its children. */
const PINO_MARK = Symbol.for("pino.serializers");

type FieldsFirstLogger = Record<LogLevel, (fields: LogFields, message: string) => void>;

/**
 * Returns the options with a logger that keeps the fields. pino matches the type `Logger`, but it
 * takes the fields before the message, and drops a later object.
 */
export function withAdaptedLogger<Options extends { readonly logger?: Logger | undefined }>(
  options: Options,
): Options {
  if (!(PINO_MARK in Object(options.logger))) return options;
  const pino = options.logger as unknown as FieldsFirstLogger;
  const logger: Logger = {
    debug: (message, fields = {}) => pino.debug(fields, message),
    info: (message, fields = {}) => pino.info(fields, message),
    warn: (message, fields = {}) => pino.warn(fields, message),
    error: (message, fields = {}) => pino.error(fields, message),
  };
  return { ...options, logger };
}

export function loggerWithFields(logger: Logger, own: LogFields): Logger {
  return {
    debug: (message, fields) => logger.debug(message, { ...own, ...fields }),
    info: (message, fields) => logger.info(message, { ...own, ...fields }),
    warn: (message, fields) => logger.warn(message, { ...own, ...fields }),
    error: (message, fields) => logger.error(message, { ...own, ...fields }),
  };
}
