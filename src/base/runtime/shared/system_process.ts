/**
 * The process by node:process, which Node, Deno and Bun share.
 *
 * Child processes by node:child_process.
 *
 * @module
 */
import { spawn } from "node:child_process";
import * as fs from "node:fs";
import { hostname, uptime } from "node:os";
import process from "node:process";
import { setInterval, setTimeout } from "node:timers";
import type {
  ChildExit,
  ChildProcess,
  GroupOptions,
  HostProcess,
  HttpReply,
  HttpRequestOptions,
  InputStream,
  LineEditor,
  LineEditorOptions,
  LinePipe,
  MachineFacts,
  ModuleSum,
  OutputStream,
  Partner,
  PartnerLine,
  ProcessGroup,
  ProcessUsage,
  SignalName,
  SpawnOptions,
  UserFiles,
  UserModuleOptions,
} from "../process.ts";
import { isCompiled } from "./engine_settings.ts";
import { exactArguments, exactEnvironment } from "./exact_words.ts";
import { isAtTerminal, signalGroup, startSystemGroup } from "./system_group.ts";
import { ownPartnerLine, startSystemPartner } from "./system_partner.ts";
import { fileError } from "./system_error.ts";
import { systemMachine } from "./system_machine.ts";
import { SystemInput, SystemOutput } from "./system_streams.ts";
import { openToAppend, SystemUserFiles } from "./system_user_files.ts";

/** The command that starts this program again: the binary itself, or a runtime and a script. */
function ownCommand(): string[] {
  const script = process.argv[1] ?? "";
  if (isCompiled()) return [process.execPath];
  if ("deno" in process.versions) return [process.execPath, "run", "-A", "--no-check", script];
  return [process.execPath, ...process.execArgv, script];
}

/** How often output is looked at that keeps a process, in milliseconds. */
const OUTPUT_CHECK_MS = 50;

/** The real process. */
export class SystemProcess implements HostProcess {
  readonly standardInput: InputStream = new SystemInput();
  readonly #output = new SystemOutput(1);
  readonly #errors = new SystemOutput(2);
  readonly standardOutput: OutputStream = this.#output;
  readonly standardError: OutputStream = this.#errors;
  readonly files: UserFiles = new SystemUserFiles();
  readonly machine: MachineFacts = systemMachine;
  readonly pid = process.pid;
  readonly machineName: string = hostname();
  readonly isAtTerminal: boolean = isAtTerminal();
  readonly arguments = exactArguments();
  readonly environment = exactEnvironment();
  readonly ownCommand: readonly string[] = ownCommand();

  /** Monotonic milliseconds. */
  nowMs(): number {
    return performance.now();
  }

  /** What this process has taken of its machine. */
  usage(): ProcessUsage {
    const { user, system } = process.cpuUsage();
    return { residentBytes: process.memoryUsage().rss, cpuSeconds: (user + system) / 1e6 };
  }

  /** Asks the HTTP server of another program; loads what that takes. */
  async requestHttp(options: HttpRequestOptions): Promise<HttpReply> {
    const { requestHttp } = await import("./http_request.ts");
    return await requestHttp(options);
  }

  /** Sets the code to end with. */
  setExitCode(code: number): void {
    process.exitCode = code;
  }

  /** Ends now. */
  exitNow(code: number): void {
    process.exit(code);
  }

  /** Ends after a while whatever keeps the process; the wait itself does not. */
  endWithin(delayMs: number): void {
    setTimeout(() => process.exit(process.exitCode ?? 1), delayMs).unref();
  }

  /** Tells the service manager, if one waits; loads what that takes. */
  async notifyServiceManager(state: string): Promise<void> {
    const socketPath = process.env["NOTIFY_SOCKET"];
    if (socketPath === undefined || socketPath === "") return;
    const { notifyServiceManager } = await import("./service_manager.ts");
    await notifyServiceManager(socketPath, state);
  }

  /** Looks from time to time whether all output was taken; one with nothing to do ends before. */
  endOnceWritten(): void {
    setInterval(() => {
      if (!this.#output.isWriting && !this.#errors.isWriting) process.exit();
    }, OUTPUT_CHECK_MS).unref();
  }

  /** Calls `callback` for each such signal. */
  onSignal(signal: SignalName, callback: () => void): () => void {
    process.on(signal, callback);
    return () => process.off(signal, callback);
  }

  /** Calls `callback` once nobody reads the standard output any more. */
  onReaderGone(callback: () => void): () => void {
    return this.#output.onReaderGone(callback);
  }

  /** Calls `callback` when the process ends. */
  onExit(callback: () => void): () => void {
    process.on("exit", callback);
    return () => process.off("exit", callback);
  }

  /** Imports a module of the user's own; loads what that takes. */
  async importModule(options: UserModuleOptions): Promise<Readonly<Record<string, unknown>>> {
    const { importUserModule } = await import("./user_module.ts");
    return await importUserModule(options);
  }

  /** Sums up its code. */
  async sumModule(options: UserModuleOptions): Promise<ModuleSum> {
    const { sumModule } = await import("./module_sum.ts");
    return await sumModule(options);
  }

  /** Starts a child. */
  spawn(options: SpawnOptions): ChildProcess {
    return spawnChild(options);
  }

  /** Starts a program that is signalled with all that it starts. */
  startGroup(options: GroupOptions): ProcessGroup {
    return startSystemGroup(options);
  }

  /** Kills a program with all that it has started. */
  killGroup(id: string): void {
    signalGroup(id, "SIGKILL");
  }

  /** Starts this program once more. */
  startPartner(words: readonly string[]): Partner {
    return startSystemPartner(this.ownCommand, words);
  }

  /** The line to the process that has started this one as its partner. */
  partnerLine(): PartnerLine {
    return ownPartnerLine();
  }

  /** Milliseconds since the start of this machine. */
  uptimeMs(): number {
    try {
      return Number(fs.readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 1_000;
    } catch {
      // Only Linux has it; on Bun this one counts seconds.
      return uptime() * 1_000;
    }
  }

  /** Stops this process until somebody lets it go on. */
  suspend(): void {
    process.kill(process.pid, "SIGSTOP");
  }

  /** Opens a line editor on the terminal; loads what that takes. */
  async openLineEditor(options: LineEditorOptions): Promise<LineEditor> {
    const { openSystemLineEditor } = await import("./line_editor.ts");
    return openSystemLineEditor(options);
  }

  /** A pipe inside this process; loads what that takes. */
  async openLinePipe(): Promise<LinePipe> {
    const { openSystemLinePipe } = await import("./line_editor.ts");
    return openSystemLinePipe();
  }
}

/** Starts a child; throws a FileError where the program or the log file cannot be opened. */
function spawnChild(options: SpawnOptions): ChildProcess {
  const [program = "", ...programArguments] = options.command;
  const log = openToAppend(options.logPath);
  try {
    const child = spawn(program, programArguments, {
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
    // A child that dies while its pipe is open is no error of ours.
    child.stdin?.on("error", () => {});
    return {
      pid,
      ended,
      kill(signal: SignalName): void {
        if (hasEnded || pid === 0) return;
        try {
          process.kill(pid, signal);
        } catch {
          // It has ended already.
        }
      },
      tell: (text) => void child.stdin?.write(text),
    };
  } catch (error) {
    throw fileError({ verb: "start", path: program, error });
  } finally {
    fs.closeSync(log);
  }
}
