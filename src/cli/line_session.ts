/**
 * Runs command lines: parses the arguments, resolves the settings, runs the command and prints the
 * result. A session runs one command line, or all the lines of `raft shell`, which then share their
 * connections.
 *
 * @module
 */
import { orElse } from "../base/or_else.ts";
import { globalSettings } from "./flags/global_settings.ts";
import { UsageError } from "../base/usage_error.ts";
import { RaftError } from "../base/errors.ts";
import type { HostProcess, OutputStream } from "../base/runtime/process.ts";
import { type DialingRuntime, FileError, type Runtime } from "../base/runtime/runtime.ts";
import type { TlsFiles } from "../wire/security/credentials.ts";
import type { checkClientDates } from "./certificate_dates.ts";
import { isAdministrative } from "./administrative_commands.ts";
import type { Cluster, ConnectionSettings, ConnectOptions } from "./cluster_client.ts";
import type {
  Catalogue,
  Command,
  CommandContext,
  CommandResult,
  GlobalValues,
  LineOutcome,
  ProgramVersion,
} from "./command.ts";
import {
  errorDocument,
  type ErrorReport,
  type FailedCommand,
  toErrorReport,
} from "./errors/error_report.ts";
import { CommandFailure, ExitCode } from "./errors/exit_codes.ts";
import { refuseConflictingSources } from "./settings/conflicting_sources.ts";
import {
  expandArguments,
  findHomePaths,
  type HomeContext,
  type HomePaths,
} from "./settings/home_paths.ts";
import { parseCommandLine, type ParsedLine } from "./line/parser.ts";
import type { RawFlags } from "./line/split_args.ts";
import {
  checkArguments,
  type ConfigurationFile,
  mayNeedWarnings,
  readVariable,
  resolveFields,
  resolveSettings,
  type SettingSources,
} from "./settings/resolve_settings.ts";
import { ItemPrinter } from "./format/item_printer.ts";
import { formatJson, type Json, type JsonObject } from "./format/json.ts";
import {
  type OutputOptions,
  type Renderer,
  renderError,
  renderResult,
  writeText,
} from "./output/output.ts";
import { styleFor, wrapMessage } from "./format/style.ts";
import { WaitingNotice } from "./output/waiting_notice.ts";
import { flagsOfTls, secretSourceOf, tlsFilesOf } from "./tls_flags.ts";
import { SECRET_VARIABLE } from "../base/secret_names.ts";
import { TLS_PLACEHOLDER, withSqlStore, withTlsFlags } from "../base/advice/tls_advice.ts";

/** Matches the commands that run a node or show its settings. A variable may override their file. */
const NODE_SETTINGS_COMMAND = /^(?:start|config .*)$/;

export interface LineSessionOptions {
  readonly host: HostProcess;
  readonly catalogue: Catalogue;
  readonly program: ProgramVersion;
  /** Loads the runtime adapter. Called at most once. */
  readonly detectRuntime: () => Promise<Runtime>;
  /** Loads only the clock and the network, which is faster. Called at most once. */
  readonly detectDialingRuntime: () => Promise<DialingRuntime>;
  /** Creates a client, which connects on its first request. */
  readonly connect: (options: ConnectOptions) => Promise<Cluster>;
  /** Checks the validity period of the client certificate against this host's clock. */
  readonly checkClientDates: typeof checkClientDates;
}

export interface RunOptions {
  readonly print: boolean;
  readonly isInShell?: boolean;
  /** Aborted when the user interrupts the command. */
  readonly signal?: AbortSignal;
  /** The global flags of the enclosing `raft shell`. Flags on this command line override them. */
  readonly inheritedFlags?: RawFlags;
  /** The configuration file of the enclosing `raft shell`, unless this line has its own. */
  readonly inheritedFile?: ConfigurationFile | null;
  /** Default: the catalogue of the session. */
  readonly catalogue?: Catalogue;
}

interface RunningCommand {
  readonly parsed: ParsedLine;
  readonly globals: GlobalValues;
  readonly sources: SettingSources;
  readonly catalogue: Catalogue;
  readonly options: RunOptions;
  readonly output: OutputOptions;
  readonly startMs: number;
  /** Receives the output that the command prints while it runs. */
  readonly outputStream: OutputStream | CollectedOutput;
  /**
   * True if the session has stopped waiting for the interrupted command. Further messages are
   * discarded.
   */
  isAbandoned: boolean;
  /** Null until the command uses the cluster. Stays null without a terminal or with `--quiet`. */
  waitingNotice: WaitingNotice | null;
}

const formatFlags = /^(?:--json|(?:-o|--output)=?(text|json|table)?)$/;

/**
 * Finds the requested output format without parsing the command line, so that parse errors can also
 * be printed as JSON.
 */
export function guessFormat(words: readonly string[], fallback: unknown): OutputOptions["format"] {
  let format = fallback === "json" ? "json" : "text";
  words.forEach((word, position) => {
    const match = formatFlags.exec(word);
    if (match === null) return;
    if (word === "--json") format = "json";
    else format = match[1] ?? words[position + 1] ?? format;
  });
  return format === "json" ? "json" : "text";
}

const NEVER_STOPPED = new AbortController().signal;

/**
 * An interrupted command gets this long to finish before the connections are closed, and again
 * afterwards.
 */
const STOPPED_COMMAND_MS = 300;

export class LineSession {
  readonly #options: LineSessionOptions;
  readonly #clusters = new Map<string, Promise<Cluster>>();
  #runtime: Promise<Runtime> | null = null;
  #dialingRuntime: Promise<DialingRuntime> | null = null;
  #hasConnected = false;
  #hasWarned = false;

  constructor(options: LineSessionOptions) {
    this.#options = options;
  }

  /** Runs one command line. Never rejects. */
  async run(words: readonly string[], options: RunOptions): Promise<LineOutcome> {
    const { host } = this.#options;
    const { catalogue = this.#options.catalogue } = options;
    const startMs = host.nowMs();
    const inherited = options.inheritedFlags ?? {};
    let output: OutputOptions = {
      format: guessFormat(
        words,
        inherited["output"] ?? readVariable(host.environment, "RAFT_OUTPUT"),
      ),
      field: undefined,
    };
    let color: GlobalValues["color"] = "auto";
    let failed: FailedCommand = { isWrite: false };
    let tls: TlsFiles | undefined;
    let runsSql = false;
    try {
      const parsed = await parseCommandLine(words, catalogue, (command, runsProgram) => {
        const { name, isWrite = false, returnsProgramCode = false } = command;
        failed = { isWrite, name, returnsProgramCode: returnsProgramCode && runsProgram };
      });
      const { requestId } = parsed.optionFlags;
      if (typeof requestId === "string") failed = { ...failed, requestId };
      const sources = await this.#readSettingSources(parsed, options);
      const secret = readVariable(host.environment, SECRET_VARIABLE);
      const globals = { ...resolveSettings(globalSettings, sources), secret };
      color = globals.color;
      tls = tlsFilesOf(globals);
      runsSql = startsSqlStore(parsed, sources);
      output = {
        format: globals.json ? "json" : globals.output,
        field: globals.field,
        appendsNewline: options.isInShell ?? false,
        isQuiet: globals.quiet,
      };
      await this.#warnOnce(globals, { file: sources.file, command: parsed.command });
      const outputStream = options.print ? host.standardOutput : new CollectedOutput();
      const initial = {
        options,
        output,
        outputStream,
        startMs,
        isAbandoned: false,
        waitingNotice: null,
      };
      const line: RunningCommand = { parsed, globals, sources, catalogue, ...initial };
      const result = await this.#runCommand(line);
      const renderer = this.#renderer(color);
      if (options.print) await printResult(renderer, result, output);
      else result.warnings?.forEach((warning) => this.#log(warning));
      const { document, exit = ExitCode.ok } = result;
      return {
        exit,
        document: outputStream instanceof CollectedOutput ? outputStream.addTo(document) : document,
        mayHaveWritten: failed.isWrite && result.hasOnlyRead !== true,
      };
    } catch (error) {
      let report = await this.#addClockHint(toErrorReport(error, failed), { ...failed, tls });
      if (runsSql) report = { ...report, fix: report.fix.map(withSqlStore) };
      if (tls !== undefined) {
        // No node can start with a client certificate.
        const suitsNode = failed.name === "start" || secretSourceOf(tls) !== undefined;
        const flags = suitsNode ? flagsOfTls(tls, host.files) : TLS_PLACEHOLDER;
        report = { ...report, fix: report.fix.map((step) => withTlsFlags(step, flags)) };
      }
      const renderer = this.#renderer(color);
      // Set the exit code before printing, because the process may be terminated during the write
      // if the output pipe is closed.
      if (options.isInShell !== true) host.setExitCode(report.exit);
      if (options.print) await renderError(renderer, report, output);
      const mayHaveWritten = failed.isWrite && report.applied !== "no";
      return { exit: report.exit, document: errorDocument(report), mayHaveWritten };
    } finally {
      if (!options.isInShell) await this.#closeAndExit();
    }
  }

  async close(): Promise<void> {
    const clusters = [...this.#clusters.values()];
    this.#clusters.clear();
    await Promise.allSettled(clusters.map(async (cluster) => (await cluster).close()));
  }

  async #closeAndExit(): Promise<void> {
    await this.close();
    // Do not wait for background work of the client, such as a DNS lookup or a connection attempt.
    if (this.#hasConnected) this.#options.host.exitAfterFlush();
  }

  /**
   * Adds a hint if no node responded and the client certificate is not valid now. If this host's
   * clock is wrong, a local node may also be waiting for its certificate to become valid.
   */
  async #addClockHint(
    report: ErrorReport,
    { name = "", tls }: FailedCommand & { readonly tls: TlsFiles | undefined },
  ): Promise<ErrorReport> {
    const isUnanswered = report.code === "unreachable" ||
      (report.code === "condition" && name.startsWith("wait"));
    if (tls === undefined || !isUnanswered) return report;
    const hint = await this.#options.checkClientDates(await this.#detectRuntime(), tls);
    if (hint === null) return report;
    return { ...report, why: [...report.why, hint.reason], fix: [...hint.fix, ...report.fix] };
  }

  #renderer(color: GlobalValues["color"]): Renderer {
    const { standardOutput: output, standardError: errors, environment } = this.#options.host;
    const choice = { color, environment };
    const [style, errorStyle] = [styleFor(output, choice), styleFor(errors, choice)];
    return { output, errors, style, errorStyle };
  }

  async #readSettingSources(parsed: ParsedLine, options: RunOptions): Promise<SettingSources> {
    const { environment, files } = this.#options.host;
    const flags = { ...options.inheritedFlags, ...parsed.globalFlags };
    const given = flags["config"] ?? readVariable(environment, "RAFT_CONFIG");
    // Expand the path of the configuration file first, and only once.
    const configFields = resolveFields(globalSettings, {
      flags: { config: given },
      environment,
      file: null,
    })
      .filter(({ field }) => field.key === "config");
    const configPaths = await findHomePaths(configFields, this.#homeContext());
    const path = configPaths.get("config") ?? given;
    const hasFile = typeof path === "string" && path !== "";
    // The shell reads its file only once, so that all its lines use the same cluster.
    let file = parsed.globalFlags["config"] === undefined ? options.inheritedFile ?? null : null;
    if (file === null && hasFile) {
      const { readConfigurationFile } = await import("./settings/read_configuration.ts");
      file = await readConfigurationFile(files, path);
    }
    const paths = await this.#findHomePaths(parsed, { flags, environment, file });
    return { flags, environment, file, paths: new Map([...configPaths, ...paths]) };
  }

  async #findHomePaths(parsed: ParsedLine, sources: SettingSources): Promise<HomePaths> {
    const { command, optionFlags: flags } = parsed;
    // `raft config show` prints the settings that `raft start` would use.
    const own = command?.name === "config show"
      ? (await import("./flags/start_settings.ts")).startSettings
      : command?.options;
    const fields = [
      ...resolveFields(globalSettings, sources).filter(({ field }) => field.key !== "config"),
      ...(own === undefined ? [] : resolveFields(own, { ...sources, flags })),
    ];
    return await findHomePaths(fields, this.#homeContext());
  }

  #homeContext(): HomeContext {
    return {
      files: {
        size: async (path) => (await this.#detectRuntime()).files.size(path),
        readDirectory: async (path) => (await this.#detectRuntime()).files.readDirectory(path),
      },
      home: this.#options.host.environment["HOME"],
      warn: (line) => this.#log(line),
    };
  }

  async #warnOnce(
    globals: GlobalValues,
    { file, command }: {
      readonly file: ConfigurationFile | null;
      readonly command: Command | null;
    },
  ): Promise<void> {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const { environment, standardError } = this.#options.host;
    const variables = mayNeedWarnings(environment)
      ? await import("./settings/variable_warnings.ts")
      : null;
    if (command?.name === "start") variables?.refuseMisspelledProtection(environment);
    const warnings = variables?.unknownVariableWarnings(environment, { isQuiet: globals.quiet });
    for (const warning of warnings ?? []) this.#log(warning);
    if (globals.quiet) return;
    // Warn about duplicate keys and trailing carriage returns only on a terminal. Such values still
    // work, and some scripts treat any output on stderr as a failure. `raft config show` always
    // reports duplicate keys, and `raft start` logs its own warning about them.
    const showsDuplicates = command?.name === "config show" ||
      (standardError.isTerminal && command?.name !== "start");
    if (showsDuplicates && file !== null) {
      const { describeDuplicate } = await import("./settings/read_configuration.ts");
      for (const duplicate of file.duplicates) {
        this.#log(`warning: ${file.path}: ${describeDuplicate(duplicate)}; the last value is used`);
      }
    }
    if (!standardError.isTerminal) return;
    for (const warning of variables?.crlfWarnings(environment) ?? []) this.#log(warning);
  }

  #log(line: string): void {
    // A closed standard error must not make the command fail.
    const { standardError } = this.#options.host;
    const width = standardError.isTerminal ? standardError.columns : Infinity;
    writeText(standardError, `${wrapMessage(line, { width, indent: 2 })}\n`).catch(() => {});
  }

  async #runCommand(line: RunningCommand): Promise<CommandResult> {
    const { parsed, globals, sources, catalogue } = line;
    const { command, followsDashes } = parsed;
    if (command === null) {
      const { style } = this.#renderer(globals.color);
      const { helpPage } = await import("./line/help.ts");
      const text = await helpPage(parsed.helpTopic, { catalogue, style });
      return { document: { help: text }, text };
    }
    if (line.options.isInShell && command.canRunInShell === false) {
      throw new UsageError(`raft ${command.name} cannot run inside the shell`, {
        fix: [`run it in another terminal: raft ${command.name}`],
      });
    }
    if (command.hasNoFields === true && globals.field !== undefined) {
      throw new UsageError(`Cannot use --field: the output of raft ${command.name} has no fields`, {
        fix: ["remove --field"],
      });
    }
    // The name also selects backups, so it matters even to a command that does not connect.
    if (!NODE_SETTINGS_COMMAND.test(command.name)) refuseConflictingSources(sources, "cluster");
    const options = resolveSettings(command.options, {
      ...sources,
      flags: parsed.optionFlags,
    });
    const values = await expandArguments(parsed.argumentValues, {
      group: command.arguments,
      context: this.#homeContext(),
    });
    const checked = checkArguments(command, values);
    const context = this.#createContext(line, command);
    const running = command.run(context, { arguments: checked, options, followsDashes });
    const { signal } = line.options;
    const mayAbandon = signal !== undefined && command.reportsInterrupt !== true;
    const ended = mayAbandon ? this.#awaitUnlessAborted(line, running, signal) : running;
    const result = await ended.finally(() => line.waitingNotice?.end());
    context.verbose(`took ${Math.round(this.#options.host.nowMs() - line.startMs)}ms`);
    const { exit = ExitCode.ok, quietText = exit === ExitCode.ok ? "" : undefined } = result;
    const isSilenced = globals.quiet && command.isConfirmationOnly === true &&
      quietText !== undefined;
    if (!isSilenced) return result;
    result.quietWarnings?.forEach(context.warn);
    return { ...result, text: quietText };
  }

  /** If `signal` is aborted, gives the command a short time to finish and then abandons it. */
  async #awaitUnlessAborted(
    line: RunningCommand,
    running: Promise<CommandResult>,
    signal: AbortSignal,
  ): Promise<CommandResult> {
    const ended = running.then(() => {}, () => {});
    await Promise.race([
      ended,
      new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true })),
    ]);
    if (!signal.aborted) return await running;
    const { clock } = await this.#detectRuntime();
    const endsWithin = (delayMs: number): Promise<boolean> =>
      Promise.race([
        ended.then(() => true),
        new Promise<boolean>((resolve) => clock.setTimer(() => resolve(false), delayMs)),
      ]);
    // Some commands finish promptly with a partial result, such as the measurements of a benchmark.
    // Others are blocked on the cluster, and finish only after their connection is closed.
    if (!await endsWithin(STOPPED_COMMAND_MS)) void this.close();
    if (await endsWithin(STOPPED_COMMAND_MS)) {
      try {
        return await running;
      } catch (error) {
        if (error instanceof RaftError && error.applied !== "no") throw error;
      }
    }
    line.isAbandoned = true;
    return { document: { stopped: true }, exit: ExitCode.failed, isPrinted: true };
  }

  #createContext(line: RunningCommand, command: Command): CommandContext {
    const { host, program } = this.#options;
    const { globals, sources, catalogue, options, outputStream } = line;
    // Restart the timeout after the client code is loaded, because loading can take a second on a
    // busy host.
    let { startMs } = line;
    let isLoaded = false;
    // This is lazy, because it can fail, and only commands that act as a client need it.
    const connection = (): ConnectionSettings => ({
      ...connectionSettings(globals, sources),
      ...isAdministrative(command.name) && { isAdministrative: true },
    });
    const remainingMs = (): number => Math.max(0, startMs + globals.timeoutMs - host.nowMs());
    const connect = async (): Promise<Cluster> => {
      // Reject a zero timeout only here. It is allowed in the configuration file of a command that
      // does not connect as a client, such as `raft start`.
      if (globals.timeoutMs === 0) {
        throw new UsageError('--timeout: Cannot use "0" as a duration: expected at least 1ms');
      }
      const cluster = await this.#connectCluster(connection());
      if (!isLoaded) startMs = host.nowMs();
      isLoaded = true;
      if (host.standardError.isTerminal && !globals.quiet) {
        const { clock } = await this.#detectDialingRuntime();
        line.waitingNotice ??= new WaitingNotice({ clock, cluster, remainingMs, info });
      }
      return cluster;
    };
    const isJson = line.output.format === "json";
    const { style } = this.#renderer(globals.color);
    const info = (text: string): void => {
      if (!globals.quiet && !line.isAbandoned) this.#log(text);
    };
    return {
      host,
      program,
      globals,
      configurationFile: sources.file,
      catalogue,
      style,
      isJson,
      isInShell: options.isInShell ?? false,
      signal: options.signal ?? NEVER_STOPPED,
      get resolvedGlobals() {
        return resolveFields(globalSettings, sources);
      },
      resolvedWith: (group) => {
        const flags = command.options === group ? line.parsed.optionFlags : {};
        return [
          ...resolveFields(globalSettings, sources),
          ...resolveFields(group, { ...sources, flags }),
        ];
      },
      runtime: () => this.#detectRuntime(),
      dialingRuntime: () => this.#detectDialingRuntime(),
      get connection() {
        return connection();
      },
      cluster: connect,
      remainingMs,
      info,
      warn: (text) => this.#log(text),
      reportWaiting: (what, why) => line.waitingNotice?.reportWaiting(what, why),
      stopWaitingNotice: () => line.waitingNotice?.end(),
      verbose: (text) => globals.verbose ? info(text) : undefined,
      show: (text) => {
        if (isJson || line.isAbandoned) info(text);
        else writeText(outputStream, `${text}\n`).catch(() => {});
      },
      itemPrinter: () =>
        new ItemPrinter(abortableOutput(outputStream, options.signal), line.output),
      print: (result) => {
        const renderer = { ...this.#renderer(globals.color), output: outputStream };
        return renderResult(renderer, result, line.output);
      },
      write: (text) => outputStream.write(text),
      emitJson: (document: JsonObject) => outputStream.write(formatJson(document, false)),
      runLine: (words, { flags, ...given }) => {
        // Each nested command line has its own notice.
        line.waitingNotice?.end();
        const { help: _help, field: _field, ...own } = sources.flags;
        const inherited = { inheritedFlags: { ...own, ...flags }, inheritedFile: sources.file };
        return this.run(words, { catalogue, ...given, isInShell: true, ...inherited });
      },
    };
  }

  #detectRuntime(): Promise<Runtime> {
    this.#runtime ??= this.#options.detectRuntime();
    return this.#runtime;
  }

  #detectDialingRuntime(): Promise<DialingRuntime> {
    this.#dialingRuntime ??= this.#options.detectDialingRuntime();
    return this.#dialingRuntime;
  }

  #connectCluster(connection: ConnectionSettings): Promise<Cluster> {
    const key = JSON.stringify(connection);
    let cluster = this.#clusters.get(key);
    if (cluster === undefined) {
      this.#hasConnected = true;
      cluster = this.#detectDialingRuntime()
        .then((runtime) => this.#options.connect({ runtime, ...connection }));
      this.#clusters.set(key, cluster);
    }
    return cluster;
  }
}

function connectionSettings(globals: GlobalValues, sources: SettingSources): ConnectionSettings {
  refuseConflictingSources(sources, "endpoints");
  const { endpoints, cluster: clusterName = "" } = globals;
  return { endpoints, clusterName, tls: tlsFilesOf(globals) };
}

/** Wraps a stream so that it behaves like a closed pipe after `signal` is aborted. */
function abortableOutput(output: OutputStream, signal = NEVER_STOPPED): OutputStream {
  return {
    isTerminal: output.isTerminal,
    columns: output.columns,
    get readerIsGone() {
      return signal.aborted || output.readerIsGone;
    },
    write: (bytes) => signal.aborted ? Promise.resolve() : output.write(bytes),
  };
}

/**
 * A write error is reported with `applied: "yes"`, because the command has already taken effect.
 */
async function printResult(
  renderer: Renderer,
  result: CommandResult,
  options: OutputOptions,
): Promise<void> {
  try {
    await renderResult(renderer, result, options);
  } catch (cause) {
    if (!(cause instanceof FileError)) throw cause;
    throw new CommandFailure("the command was executed, but its result cannot be printed", {
      exit: ExitCode.failed,
      applied: "yes",
      why: [cause.message],
      fix: ["free disk space for the output, or redirect it to another file"],
      cause,
    });
  }
}

/** Collects streamed output, so that `raft shell` can print one JSON document per command. */
class CollectedOutput implements OutputStream {
  readonly isTerminal = false;
  readonly columns = Infinity;
  readonly readerIsGone = false;
  readonly #decoder = new TextDecoder();
  #capturedText = "";

  write(bytes: Uint8Array | string): Promise<void> {
    this.#capturedText += typeof bytes === "string" ? bytes : this.#decoder.decode(bytes);
    return Promise.resolve();
  }

  addTo(document: JsonObject): JsonObject {
    const lines = this.#capturedText.split("\n").filter((line) => line !== "");
    return lines.length === 0 ? document : { ...document, results: lines.map(parsePrinted) };
  }
}

function parsePrinted(line: string): Json {
  return orElse(() => JSON.parse(line), line);
}

/** True for `raft start --store sql`. The start commands in its errors need that flag too. */
function startsSqlStore({ command, optionFlags }: ParsedLine, sources: SettingSources): boolean {
  if (command?.name !== "start") return false;
  return resolveFields(command.options, { ...sources, flags: optionFlags })
    .some(({ field, raw }) => field.key === "store" && raw === "sql");
}
