/**
 * The error for invalid command line input or configuration.
 *
 * @module
 */
/** Optional details of a {@linkcode UsageError}. */
export interface UsageErrorOptions extends ErrorOptions {
  /** The reasons why the input is invalid. */
  readonly why?: readonly string[];
  /** The steps that the user can take to correct the input. */
  readonly fix?: readonly string[];
  /** The key of the setting whose value is invalid. */
  readonly settingKey?: string;
}

/**
 * Thrown for an invalid flag, argument or configuration, before any request is sent. The CLI exits
 * with code 2.
 */
export class UsageError extends Error {
  override readonly name = "UsageError";
  /** The reasons why the input is invalid. */
  readonly why: readonly string[];
  /** The steps that the user can take to correct the input. */
  readonly fix: readonly string[];
  /** The key of the setting whose value is invalid, or null if the error is not about a setting. */
  readonly settingKey: string | null;

  /** `message` describes the problem in one line. */
  constructor(message: string, options: UsageErrorOptions = {}) {
    super(message, options);
    this.why = options.why ?? [];
    this.fix = options.fix ?? [];
    this.settingKey = options.settingKey ?? null;
  }
}

/** Returns the hint `see: raft help <name>`, for the last line of an error message. */
export function seeHelp(name = ""): string {
  return `see: raft help${name === "" ? "" : ` ${name}`}`;
}
