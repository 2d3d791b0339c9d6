/**
 * The error for invalid command line input or configuration.
 *
 * @module
 */
export interface UsageErrorOptions extends ErrorOptions {
  readonly why?: readonly string[];
  readonly fix?: readonly string[];
  readonly settingKey?: string;
}

/** Thrown before any request is sent. The CLI exits with code 2. */
export class UsageError extends Error {
  override readonly name = "UsageError";
  readonly why: readonly string[];
  readonly fix: readonly string[];
  /** The key of the setting whose value is invalid, if any. */
  readonly settingKey: string | null;

  constructor(message: string, options: UsageErrorOptions = {}) {
    super(message, options);
    this.why = options.why ?? [];
    this.fix = options.fix ?? [];
    this.settingKey = options.settingKey ?? null;
  }
}

/** Returns the hint that points to `raft help` for a command or topic. */
export function seeHelp(name = ""): string {
  return `see: raft help${name === "" ? "" : ` ${name}`}`;
}
