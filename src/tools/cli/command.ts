/**
 * The definition of a command: data, a schema, and a function that returns an object. No command
 * prints its result by itself; output.ts does.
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

/** What a command returns. */
export interface CommandResult {
  /** What `-o json` prints; its fields are a contract. */
  readonly document: JsonObject;
  /**
   * What people read: text or bytes that are printed as they are, or sentences, each of which is
   * broken at the edge of a terminal. Without it the fields of the document are listed.
   */
  readonly text?: string | Uint8Array | readonly string[];
  /** What somebody has asked for in a text that otherwise only confirms: `--quiet` prints this. */
  readonly askedText?: string;
  /** What `-o table` prints; without it the fields of the document are listed. */
  readonly table?: Table;
  /** The exit code, 0 unless told: one of exit_codes.ts, or that of a program behind `--`. */
  readonly exit?: number;
  /** True if the command has emitted all there is to print; only the exit code is left. */
  readonly isPrinted?: boolean;
  /** Said on stderr after the result. */
  readonly notes?: readonly string[];
}

/** Lines to copy, each with what it does. */
export type Examples = Readonly<Record<string, string>>;

/** The values of the global flags. */
export type GlobalValues = SettingValues<(typeof globalSettings)["shape"]>;

/** What `raft version` and `raft start` say of the program. */
export interface ProgramVersion {
  readonly version: string;
  readonly commit: string;
  /** The library, for a state machine of the user's own that imports it. */
  readonly library: () => Promise<object>;
}

/** A name of a command and how its declaration is loaded. */
export interface CatalogueEntry {
  /** One word, or two such as `config show`. */
  readonly name: string;
  /** Where the help page lists it. */
  readonly heading: string;
  /** Whether only `raft help all` lists it. */
  readonly isRare?: boolean;
  readonly load: () => Promise<Command>;
}

/** Every command that there is. */
export type Catalogue = readonly CatalogueEntry[];

/** How one command line ended, for the shell. */
export interface LineOutcome {
  readonly exit: number;
  /** The result, or `{"error":…}`. */
  readonly document: JsonObject;
}

/** Runs a command line inside this one, on the same connection: for the shell. */
export type RunLine = (
  words: readonly string[],
  options: {
    readonly print: boolean;
    /** Aborted where the person at the terminal stops the command. */
    readonly signal?: AbortSignal;
    /** The commands that there are; those of this line unless given. */
    readonly catalogue?: Catalogue;
    /** Global flags by their names in code, which those of the line replace. */
    readonly flags?: Readonly<Record<string, string>>;
  },
) => Promise<LineOutcome>;

/** What a command has to work with. */
export interface CommandContext {
  readonly host: HostProcess;
  readonly program: ProgramVersion;
  readonly globals: GlobalValues;
  /** The file of `--config` or `RAFT_CONFIG`; null if there is none. */
  readonly configurationFile: ConfigurationFile | null;
  /** Every setting with its value and where that comes from: for `config show`. */
  readonly resolved: readonly ResolvedField[];
  readonly catalogue: Catalogue;
  /** The style of text on standard output. */
  readonly style: Style;
  /** Whether results are printed as JSON. */
  readonly isJson: boolean;
  /** True inside `raft shell`. */
  readonly isInShell: boolean;
  /**
   * Aborted by Ctrl-C in a shell; what a command does not end by itself then is left behind.
   * Outside of a shell Ctrl-C is a signal, which ends the process.
   */
  readonly signal: AbortSignal;
  /** The runtime; detected by the first call. */
  runtime(): Promise<Runtime>;
  /** How the cluster is reached, for those that need connections of their own. */
  readonly reach: Reach;
  /** The connection to the cluster; opened by the first use, closed after the command. */
  cluster(): Promise<Cluster>;
  /** Milliseconds until the deadline of the whole command, at least 0; loading does not count. */
  remainingMs(): number;
  /** Says something to the person at the terminal: a line on stderr, silent with `--quiet`. */
  talk(line: string): void;
  /** The same for what may cost data where nobody reads it: also with `--quiet`. */
  warn(line: string): void;
  /**
   * What this command waits for by now, other than an answer of the cluster, and why that is not
   * there yet: what is seen of the nodes unless given. A person at a terminal is told of it once it
   * takes longer than a moment.
   */
  waitsFor(what: string, why?: string): void;
  /** Says something with `--verbose` only. */
  detail(line: string): void;
  /** Shows a line of progress that belongs to the result: on stdout, or stderr with `-o json`. */
  show(line: string): void;
  /** Prints one JSON document on a line of its own, for results that come one by one. */
  emit(document: JsonObject): Promise<void>;
  /** Prints one of several results; the command then returns `isPrinted`. */
  print(result: CommandResult): Promise<void>;
  /** Prints a result of many items one by one; the command then returns `isPrinted`. */
  items(): ItemPrinter;
  /** Runs a command line on this command's connection. */
  runLine: RunLine;
}

/** The checked arguments and options of a command. */
export interface CommandInput<A extends SettingShape, O extends SettingShape> {
  readonly arguments: SettingValues<A>;
  readonly options: SettingValues<O>;
}

/** A command, as its file declares it. */
export interface CommandDeclaration<A extends SettingShape, O extends SettingShape> {
  /** One word, or two such as `config show`. */
  readonly name: string;
  /** One line for the overview. */
  readonly summary: string;
  /** What there is to know, in short paragraphs. */
  readonly description: string;
  readonly examples: Examples;
  /** What follows the name, in order; nothing unless told. */
  readonly arguments?: Settings<A>;
  /** The flags of its own; none unless told. */
  readonly options?: Settings<O>;
  /** Whether its text only says that all went well, so that `--quiet` leaves it out. */
  readonly confirms?: boolean;
  /** Whether it changes the state of the cluster: an error then says what became of the write. */
  readonly isWrite?: boolean;
  /**
   * Whether it ends with the code of the program behind `--` where there is one: whatever else
   * goes wrong then has a code that programs do not use.
   */
  readonly returnsProgramCode?: boolean;
  /** Whether a line of `raft shell` may be this command; true unless told. */
  readonly isForShell?: boolean;
  /** Whether its output has no fields, so that `--field` is refused. */
  readonly hasNoFields?: boolean;
  /** Does it. Throws typed errors; see error_report.ts. */
  run(context: CommandContext, input: CommandInput<A, O>): Promise<CommandResult>;
}

/** A command of any arguments and options. */
export type Command =
  & Required<
    Pick<CommandDeclaration<SettingShape, SettingShape>, "arguments" | "options">
  >
  & CommandDeclaration<SettingShape, SettingShape>;

/** Of a command that takes nothing. */
type NoSettings = Readonly<Record<never, Setting<unknown>>>;

/** Declares a command: checks its types where it is written, and forgets them afterwards. */
export function declareCommand<
  A extends SettingShape = NoSettings,
  O extends SettingShape = NoSettings,
>(declaration: CommandDeclaration<A, O>): Command {
  return { arguments: settings({}), options: settings({}), ...declaration } as unknown as Command;
}
