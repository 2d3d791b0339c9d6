/**
 * The types that define a CLI command. A command returns a result object, which output.ts prints.
 *
 * @module
 */
import type { globalSettings } from "./flags/global_settings.ts";
import {
  type Setting,
  type Settings,
  settings,
  type SettingShape,
  type SettingValues,
} from "./flags/settings.ts";
import type { HostProcess } from "../base/runtime/process.ts";
import type { DialingRuntime, Runtime } from "../base/runtime/runtime.ts";
import type { Cluster, ConnectionSettings } from "./cluster_client.ts";
import type { ConfigurationFile, ResolvedField } from "./settings/resolve_settings.ts";
import type { ItemPrinter } from "./format/item_printer.ts";
import type { JsonObject } from "./format/json.ts";
import type { Style } from "./format/style.ts";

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
  /** The requested data, which `--quiet` still prints if `isConfirmationOnly` is set. */
  readonly quietText?: string;
  /** The output for `-o table`. Default: a list of the fields of `document`. */
  readonly table?: Table;
  /** A code from exit_codes.ts, or that of the external command after `--`. Default: 0. */
  readonly exit?: number;
  /** True if the command has already printed all its output, so only the exit code is used. */
  readonly isPrinted?: boolean;
  /** True if a command with `isWrite` has only read, as in a dry run. */
  readonly hasOnlyRead?: boolean;
  /** Hints that are printed to stderr after the result. Suppressed by `--quiet`. */
  readonly notes?: readonly string[];
  /** Messages about missing data or security. They precede `notes`, and `--quiet` prints them. */
  readonly warnings?: readonly string[];
  /** Warnings that `text` already contains. They go to stderr if `--quiet` suppresses `text`. */
  readonly quietWarnings?: readonly string[];
}

/** Maps each example command line to its description. */
export type Examples = Readonly<Record<string, string>>;

export type GlobalValues = SettingValues<(typeof globalSettings)["shape"]> & {
  /** The value of RAFT_SECRET. It is not a setting, because settings are printed. */
  readonly secret?: string | undefined;
};

export interface ProgramVersion {
  readonly version: string;
  readonly commit: string;
  /** Loads an entry of the library, for a custom state machine that imports it. */
  readonly library: (entry?: "client") => Promise<object>;
  /** Tests lower the nodes' `formatFloor`, so that a held cluster writes entries of old formats. */
  readonly formatFloor?: number | undefined;
}

export interface CatalogueEntry {
  /** One word, or two words such as `config show`. */
  readonly name: string;
  readonly heading: string;
  /** True if only `raft help all` lists the command. */
  readonly isAdvanced?: boolean;
  readonly load: () => Promise<Command>;
}

export type Catalogue = readonly CatalogueEntry[];

/** The outcome of one command that was run in `raft shell`. */
export interface LineOutcome {
  readonly exit: number;
  /** The JSON result, or `{"error":…}` if the command failed. */
  readonly document: JsonObject;
  /** True if running the command again could apply a write twice. */
  readonly mayHaveWritten: boolean;
}

/** Runs a nested command on the current command's connection. Used by `raft shell`. */
export type RunLine = (
  words: readonly string[],
  options: {
    readonly print: boolean;
    /** Aborted when the user interrupts the command. */
    readonly signal?: AbortSignal;
    /** Default: the catalogue of the calling command. */
    readonly catalogue?: Catalogue;
    /** Default values for global flags, keyed by their property names. Null unsets a setting. */
    readonly flags?: Readonly<Record<string, string | null>>;
  },
) => Promise<LineOutcome>;

/** The settings and services available to a running command. */
export interface CommandContext {
  readonly host: HostProcess;
  readonly program: ProgramVersion;
  readonly globals: GlobalValues;
  /** The file from `--config` or `RAFT_CONFIG`. */
  readonly configurationFile: ConfigurationFile | null;
  /** Every global setting with its value and the source of that value. */
  readonly resolvedGlobals: readonly ResolvedField[];
  /** Like `resolvedGlobals`, followed by the settings of `group`. */
  resolvedWith(group: Settings): readonly ResolvedField[];
  readonly catalogue: Catalogue;
  /** The text styling for standard output. */
  readonly style: Style;
  readonly isJson: boolean;
  readonly isInShell: boolean;
  /**
   * Aborted by Ctrl-C inside `raft shell`. Work that the command does not cancel itself is
   * abandoned. Outside the shell, Ctrl-C terminates the process.
   */
  readonly signal: AbortSignal;
  runtime(): Promise<Runtime>;
  /** Only the clock and the network, which load faster. */
  dialingRuntime(): Promise<DialingRuntime>;
  /** For commands that open their own connections. */
  readonly connection: ConnectionSettings;
  /** The client is opened on first use and closed after the command finishes. */
  cluster(): Promise<Cluster>;
  /** Returns 0 after the deadline. Time spent loading code does not count. */
  remainingMs(): number;
  /** Prints an informational line to stderr. Suppressed by `--quiet`. */
  info(line: string): void;
  /** Prints to stderr, even with `--quiet`. Use it for errors, missing data and security. */
  warn(line: string): void;
  /**
   * Declares a wait for something other than a response from the cluster. On a terminal, a long
   * wait shows a notice. `why` defaults to the observed state of the nodes.
   */
  reportWaiting(what: string, why?: string): void;
  /** Disables the notice of a long wait, for requests that may outlast the timeout. */
  stopWaitingNotice(): void;
  /** Prints a line only with `--verbose`. */
  verbose(line: string): void;
  /** Prints a progress line to stdout, or to stderr with `-o json`. */
  show(line: string): void;
  /** Prints one JSON document on its own line, for streamed results. */
  emitJson(document: JsonObject): Promise<void>;
  /** Prints a part of a streamed result unchanged, and waits for a slow reader. */
  write(text: string): Promise<void>;
  /** Prints one of several results. The command must then return `isPrinted: true`. */
  print(result: CommandResult): Promise<void>;
  /** Streams a result with many items. The command must then return `isPrinted: true`. */
  itemPrinter(): ItemPrinter;
  runLine: RunLine;
}

export interface CommandInput<A extends SettingShape, O extends SettingShape> {
  readonly arguments: SettingValues<A>;
  readonly options: SettingValues<O>;
  /** True if the last argument follows `--`. */
  readonly followsDashes?: boolean;
}

export interface CommandDeclaration<A extends SettingShape, O extends SettingShape> {
  /** One word, or two words such as `config show`. */
  readonly name: string;
  /** A one-line summary for the help overview. */
  readonly summary: string;
  readonly description: string;
  readonly examples: Examples;
  /** The positional arguments, in order. */
  readonly arguments?: Settings<A>;
  readonly options?: Settings<O>;
  /** True if the text output only confirms success, so `--quiet` suppresses it. */
  readonly isConfirmationOnly?: boolean;
  /** If true, an error reports whether the write was applied. */
  readonly isWrite?: boolean;
  /**
   * True if the command exits with the code of the external command after `--`. The CLI's own
   * failures then use codes that external commands normally do not use.
   */
  readonly returnsProgramCode?: boolean;
  /** True if the command can run inside `raft shell`. Default: true. */
  readonly canRunInShell?: boolean;
  /** True if the command ends soon after an interrupt, and `raft shell` must await its report. */
  readonly reportsInterrupt?: boolean;
  /** True if the output has no fields, so `--field` is rejected. */
  readonly hasNoFields?: boolean;
  /** Failures are thrown as typed errors, which error_report.ts formats. */
  run(context: CommandContext, input: CommandInput<A, O>): Promise<CommandResult>;
}

/** A command declaration with its argument and option types erased. */
export type Command =
  & Required<
    Pick<CommandDeclaration<SettingShape, SettingShape>, "arguments" | "options">
  >
  & CommandDeclaration<SettingShape, SettingShape>;

type NoSettings = Readonly<Record<never, Setting<unknown>>>;

/** Checks the argument and option types of a declaration, and erases them in the result. */
export function declareCommand<
  A extends SettingShape = NoSettings,
  O extends SettingShape = NoSettings,
>(declaration: CommandDeclaration<A, O>): Command {
  return { arguments: settings({}), options: settings({}), ...declaration } as unknown as Command;
}
