/**
 * Implements `HostProcess` for Node, Deno and Bun. Rarely used features are imported lazily.
 *
 * @module
 */
import process from "node:process";
import { setInterval, setTimeout } from "node:timers";
import { orElse } from "../../base/or_else.ts";
import { childProcess, fs, os } from "../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import type {
  ChildExit,
  ChildProcess,
  GroupOptions,
  HelperPipe,
  HelperProcess,
  HostProcess,
  HostResources,
  HttpReply,
  HttpRequestOptions,
  InputStream,
  LineEditor,
  LineEditorOptions,
  ModuleChecksum,
  OutputStream,
  ProcessGroup,
  ProcessUsage,
  SignalName,
  SignalOptions,
  SpawnOptions,
  UserFiles,
  UserModuleOptions,
} from "../../base/runtime/process.ts";
import { processUsage } from "../../adapters/process/process_usage.ts";
import { isCompiledBinary } from "./process/engine_settings.ts";
import { exactArguments, exactEnvironment } from "./process/exact_arguments.ts";
import {
  isAtTerminal,
  prepareSystemGroups,
  signalGroup,
  startSystemGroup,
} from "./process/system_group.ts";
import { openParentPipe, startSystemHelper } from "./process/helper_process.ts";
import { type Inheritance, takeInheritance } from "./process/inheritance.ts";
import { fileError } from "../../adapters/system_error.ts";
import { systemMachine } from "../../adapters/system_machine.ts";
import { SystemInput, SystemOutput } from "./terminal/system_streams.ts";
import { openToAppend, SystemUserFiles } from "./system_user_files.ts";
import { systemUptimeMs } from "./process/uptime_clock.ts";

function selfLaunchCommand(): string[] {
  const script = process.argv[1] ?? "";
  if (isCompiledBinary()) return [process.execPath];
  if ("deno" in process.versions) return [process.execPath, "run", "-A", "--no-check", script];
  return [process.execPath, ...process.execArgv, script];
}

const OUTPUT_CHECK_MS = 50;

export class SystemProcess implements HostProcess {
  readonly #inheritance: Inheritance = takeInheritance();
  readonly standardInput: InputStream = new SystemInput();
  readonly #stdout = new SystemOutput(1);
  readonly #stderr = new SystemOutput(2);
  readonly standardOutput: OutputStream = this.#stdout;
  readonly standardError: OutputStream = this.#stderr;
  readonly files: UserFiles = new SystemUserFiles();
  readonly resources: HostResources = systemMachine;
  readonly pid = process.pid;
  readonly isAtTerminal: boolean = isAtTerminal();
  readonly isPosix: boolean = !isWindows();
  readonly arguments = exactArguments();
  readonly environment = exactEnvironment();
  readonly selfCommand: readonly string[] = selfLaunchCommand();

  get hostname(): string {
    return os.hostname();
  }

  nowMs(): number {
    return performance.now();
  }

  usage(): ProcessUsage {
    return processUsage();
  }

  async requestHttp(options: HttpRequestOptions): Promise<HttpReply> {
    return await (await import("./http_request.ts")).requestHttp(options);
  }

  setExitCode(code: number): void {
    process.exitCode = code;
  }

  exitNow(code: number): void {
    process.exit(code);
  }

  exitWithin(delayMs: number): void {
    setTimeout(() => process.exit(process.exitCode ?? 1), delayMs).unref();
  }

  async notifyServiceManager(state: string): Promise<void> {
    const socketPath = process.env["NOTIFY_SOCKET"];
    if (socketPath === undefined || socketPath === "") return;
    (await import("./process/service_manager.ts")).notifyServiceManager(socketPath, state);
  }

  exitAfterFlush(): void {
    setInterval(() => {
      if (!this.#stdout.isWriting && !this.#stderr.isWriting) process.exit();
    }, OUTPUT_CHECK_MS).unref();
  }

  onSignal(signal: SignalName, callback: () => void, options: SignalOptions = {}): () => void {
    const isIgnored = signal === "SIGHUP" && this.#inheritance.ignoresHangup;
    if (isIgnored && !options.evenIfIgnored) return () => {};
    process.on(signal, callback);
    return () => process.off(signal, callback);
  }

  onReaderGone(callback: () => void): () => void {
    return this.#stdout.onReaderGone(callback);
  }

  onExit(callback: () => void): () => void {
    process.on("exit", callback);
    return () => process.off("exit", callback);
  }

  async importModule(options: UserModuleOptions): Promise<Readonly<Record<string, unknown>>> {
    return await (await import("./modules/user_module.ts")).importUserModule(options);
  }

  async checksumModule(options: UserModuleOptions): Promise<ModuleChecksum> {
    return await (await import("./modules/module_sum.ts")).checksumModule(options);
  }

  spawn(options: SpawnOptions): ChildProcess {
    return spawnChild(options);
  }

  startGroup(options: GroupOptions): ProcessGroup {
    return startSystemGroup(options, this.#inheritance);
  }

  prepareGroups(): void {
    prepareSystemGroups();
  }

  killGroup(id: string): void {
    signalGroup(id, "SIGKILL");
  }

  startHelper(args: readonly string[]): HelperProcess {
    return startSystemHelper(this.selfCommand, args, this.#inheritance);
  }

  parentPipe(): HelperPipe {
    return openParentPipe(this.#inheritance);
  }

  uptimeMs(): number {
    return systemUptimeMs();
  }

  suspend(): void {
    process.kill(process.pid, "SIGSTOP");
  }

  async openLineEditor(options: LineEditorOptions): Promise<LineEditor> {
    return (await import("./terminal/line_editor.ts")).openSystemLineEditor(options);
  }
}

/** Throws a FileError if the program or the log file cannot be opened. */
function spawnChild(options: SpawnOptions): ChildProcess {
  const [program = "", ...programArguments] = options.command;
  const log = openToAppend(options.logPath);
  try {
    const child = childProcess.spawn(program, programArguments, {
      env: options.environment as NodeJS.ProcessEnv,
      stdio: ["pipe", log, log],
    });
    const pid = child.pid ?? 0;
    let hasEnded = false;
    const ended = new Promise<ChildExit>((resolve) => {
      child.once("error", () => {
        hasEnded = true;
        resolve({ code: 127, signal: null });
      });
      child.once("exit", (code, signal) => {
        hasEnded = true;
        resolve({ code, signal });
      });
    });
    // The child may exit while its stdin pipe is open.
    child.stdin?.on("error", () => {});
    return {
      pid,
      ended,
      kill(signal: SignalName): void {
        if (hasEnded || pid === 0) return;
        // The call throws if the child has just exited.
        orElse(() => process.kill(pid, signal), false);
      },
      send: (text) => void child.stdin?.write(text),
    };
  } catch (error) {
    throw fileError({ verb: "start", path: program, error });
  } finally {
    fs.closeSync(log);
  }
}
