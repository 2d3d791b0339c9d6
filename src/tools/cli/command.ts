/**
 * The types that define a CLI command: its help text, a schema for its arguments and flags, and a
 * function that returns a result object. Commands do not print their results themselves. output.ts
 * does that.
 *
 * @module
 */
import type { globalSettings } from "../../core/config/global_settings.ts";
import {
  type Setting,
  type Settings,
  settings,
  type SettingShape,
  type SettingValues,
} from "../../core/config/settings.ts";
import type { HostProcess } from "../../base/runtime/process.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Cluster, Reach } from "./cluster_client.ts";
import type { ConfigurationFile, ResolvedField } from "./settings/resolve_settings.ts";
import type { ItemPrinter } from "./format/item_printer.ts";
import type { JsonObject } from "./format/json.ts";
import type { Style } from "./format/style.ts";

/** Rows of text for `-o table`. */
export interface Table {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export interface CommandResult {
  /** The output for `-o json`. Its fields are a stable interface for scripts. */
  readonly document: JsonObject;
  /**
   * The output in text mode. A string or bytes are printed unchanged. An array holds sentences,
   * which are wrapped to the terminal's width. Default: a list of the fields of `document`.
   */
  readonly text?: string | Uint8Array | readonly string[];
  /**
   * The part of the output that the user explicitly requested, for a command that otherwise prints
   * only a confirmation. With `--quiet`, only this text is printed.
   */
  readonly askedText?: string;
  /** The output for `-o table`. Default: a list of the fields of `document`. */
  readonly table?: Table;
  /**
   * The exit code: a code from exit_codes.ts, or the exit code of the external command after `--`.
   * Default: 0.
   */
  readonly exit?: number;
  /** True if the command has already printed all its output, so only the exit code is used. */
  readonly isPrinted?: boolean;
  /** Notes that are printed to stderr after the result. */
  readonly notes?: readonly string[];
}

/** Maps each example command line to its description. */
export type Examples = Readonly<Record<string, string>>;

/** The values of the global flags. */
export type GlobalValues = SettingValues<(typeof globalSettings)["shape"]>;

/** The version information that `raft version` and `raft start` print. */
export interface ProgramVersion {
  readonly version: string;
  readonly commit: string;
  /** Loads the library module, for a custom state machine that imports it. */
  readonly library: () => Promise<object>;
}

/** The name of a command and a function that loads its declaration. */
export interface CatalogueEntry {
  /** The command name: one word, or two words such as `config show`. */
  readonly name: string;
  /** The heading under which the help page lists the command. */
  readonly heading: string;
  /** True if only `raft help all` lists the command. */
  readonly isRare?: boolean;
  readonly load: () => Promise<Command>;
}

/** The list of all available commands. */
export type Catalogue = readonly CatalogueEntry[];

/** The outcome of one command that was run in `raft shell`. */
export interface LineOutcome {
  readonly exit: number;
  /** The JSON result, or `{"error":…}` if the command failed. */
  readonly document: JsonObject;
}

/** Runs a nested command on the current command's connection. Used by `raft shell`. */
export type RunLine = (
  words: readonly string[],
  options: {
    readonly print: boolean;
    /** Aborted when the user interrupts the command. */
    readonly signal?: AbortSignal;
    /** The available commands. Default: the catalogue of the calling command. */
    readonly catalogue?: Catalogue;
    /**
     * Default values for global flags, keyed by their property names. Flags in `words` override
     * them.
     */
    readonly flags?: Readonly<Record<string, string>>;
  },
) => Promise<LineOutcome>;

/** The settings and services available to a running command. */
export interface CommandContext {
  readonly host: HostProcess;
  readonly program: ProgramVersion;
  readonly globals: GlobalValues;
  /** The configuration file from `--config` or `RAFT_CONFIG`, or null if there is none. */
  readonly configurationFile: ConfigurationFile | null;
  /** Every setting with its value and the source of that value. Used by `config show`. */
  readonly resolved: readonly ResolvedField[];
  readonly catalogue: Catalogue;
  /** The text styling (such as colours) for standard output. */
  readonly style: Style;
  /** True if results are printed as JSON. */
  readonly isJson: boolean;
  /** True inside `raft shell`. */
  readonly isInShell: boolean;
  /**
   * Aborted by Ctrl-C inside `raft shell`. Work that the command does not cancel itself is
   * abandoned. Outside the shell, Ctrl-C sends SIGINT, which terminates the process.
   */
  readonly signal: AbortSignal;
  /** Returns the runtime, which is detected on the first call. */
  runtime(): Promise<Runtime>;
  /** The connection settings, for commands that open their own connections. */
  readonly reach: Reach;
  /**
   * Returns the cluster client. It is opened on first use and closed after the command finishes.
   */
  cluster(): Promise<Cluster>;
  /**
   * Returns the milliseconds until the command's deadline, or 0 if it has passed. Time spent
   * loading code does not count.
   */
  remainingMs(): number;
  /** Prints an informational line to stderr. Suppressed by `--quiet`. */
  talk(line: string): void;
  /**
   * Prints a warning to stderr, even with `--quiet`. Use it if missing the message could cause data
   * loss.
   */
  warn(line: string): void;
  /**
   * Declares what the command is waiting for, if that is not simply a response from the cluster. On
   * a terminal, a notice is shown if the wait takes more than a moment. `why` explains the delay,
   * and defaults to the observed state of the nodes.
   */
  waitsFor(what: string, why?: string): void;
  /** Prints a line only if `--verbose` is set. */
  detail(line: string): void;
  /**
   * Prints a progress line that is part of the result. It goes to stdout, or to stderr with `-o
   * json`.
   */
  show(line: string): void;
  /** Prints one JSON document on its own line, for streamed results. */
  emit(document: JsonObject): Promise<void>;
  /** Prints one of several results. The command must then return `isPrinted: true`. */
  print(result: CommandResult): Promise<void>;
  /**
   * Returns a printer that streams a result with many items. The command must then return
   * `isPrinted: true`.
   */
  items(): ItemPrinter;
  /** Runs a command line on this command's connection. */
  runLine: RunLine;
}

/** The validated arguments and options of a command. */
export interface CommandInput<A extends SettingShape, O extends SettingShape> {
  readonly arguments: SettingValues<A>;
  readonly options: SettingValues<O>;
}

export interface CommandDeclaration<A extends SettingShape, O extends SettingShape> {
  /** The command name: one word, or two words such as `config show`. */
  readonly name: string;
  /** A one-line summary for the help overview. */
  readonly summary: string;
  /** The text of the command's help page, in short paragraphs. */
  readonly description: string;
  readonly examples: Examples;
  /** The positional arguments, in order. Default: none. */
  readonly arguments?: Settings<A>;
  /** The command's own flags. Default: none. */
  readonly options?: Settings<O>;
  /** True if the text output only confirms success, so `--quiet` suppresses it. */
  readonly confirms?: boolean;
  /**
   * True if the command changes the cluster's state. An error then reports whether the write was
   * applied.
   */
  readonly isWrite?: boolean;
  /**
   * True if the command exits with the exit code of the external command after `--`, if one is
   * given. The CLI's own failures then use exit codes that external commands normally do not use.
   */
  readonly returnsProgramCode?: boolean;
  /** True if the command can run inside `raft shell`. Default: true. */
  readonly isForShell?: boolean;
  /** True if the output has no fields, so `--field` is rejected. */
  readonly hasNoFields?: boolean;
  /** Runs the command. Failures are thrown as typed errors, which error_report.ts formats. */
  run(context: CommandContext, input: CommandInput<A, O>): Promise<CommandResult>;
}

/** A command declaration with its argument and option types erased. */
export type Command =
  & Required<
    Pick<CommandDeclaration<SettingShape, SettingShape>, "arguments" | "options">
  >
  & CommandDeclaration<SettingShape, SettingShape>;

/** The settings type of a command that has no arguments or no options. */
type NoSettings = Readonly<Record<never, Setting<unknown>>>;

/**
 * Declares a command. The argument and option types are checked in the declaration and erased in
 * the returned value.
 */
export function declareCommand<
  A extends SettingShape = NoSettings,
  O extends SettingShape = NoSettings,
>(declaration: CommandDeclaration<A, O>): Command {
  return { arguments: settings({}), options: settings({}), ...declaration } as unknown as Command;
}
