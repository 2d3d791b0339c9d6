/**
 * The CLI's interface to its host process: arguments, streams, signals, child processes, the user's
 * files and HTTP requests. Nodes and clients use `Runtime` instead.
 *
 * @module
 */

export type SignalName =
  | "SIGINT"
  | "SIGTERM"
  | "SIGHUP"
  | "SIGQUIT"
  | "SIGUSR1"
  | "SIGUSR2"
  | "SIGWINCH"
  | "SIGKILL"
  | "SIGTSTP"
  | "SIGTTIN"
  | "SIGTTOU"
  | "SIGSTOP"
  | "SIGCONT";

export interface SignalOptions {
  readonly evenIfIgnored?: boolean;
}

export interface OutputStream {
  readonly isTerminal: boolean;
  /** The terminal width, or 80 if it is unknown. */
  readonly columns: number;
  /** True if output was lost because the stream was closed or its reader has exited. */
  readonly readerIsGone: boolean;
  /**
   * Resolves when the stream is ready for more. If the reader has exited, as in `raft ls | head`,
   * the data is dropped without an error.
   */
  write(bytes: Uint8Array | string): Promise<void>;
}

export interface InputStream {
  readonly isTerminal: boolean;
  /**
   * True if standard input was closed at startup (`<&-`), which otherwise looks like empty input.
   */
  readonly isClosed: boolean;
  readonly isPipe: boolean;
  /** Call it only once. The iteration throws a `FileError` if a read fails. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Calls `data` for each chunk, and `callback` once at the end of input. */
  onEnd(callback: () => void, data?: (chunk: Uint8Array) => void): void;
}

export interface SpawnOptions {
  readonly command: readonly string[];
  /** The complete environment. No variables are inherited. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The child's standard output and standard error are appended to this file. */
  readonly logPath: string;
}

export interface ChildExit {
  readonly code: number | null;
  readonly signal: string | null;
}

/** The child's standard input is a pipe, so the end of input tells it that its parent has died. */
export interface ChildProcess {
  readonly pid: number;
  /** Never rejects. */
  readonly ended: Promise<ChildExit>;
  /** Does nothing if the child has exited. */
  kill(signal: SignalName): void;
  /** Writes to the child's standard input. The text is dropped if the input is closed. */
  send(text: string): void;
}

export interface GroupOptions {
  readonly command: readonly string[];
  /** Added to the inherited environment. An undefined value removes the variable. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly input: "inherit" | Uint8Array;
}

/**
 * A running command and its descendants, except those that start their own session. The group
 * inherits standard output, standard error, and what inheritance.ts lists.
 */
export interface ProcessGroup {
  /**
   * The id to pass to {@linkcode HostProcess.killGroup}. Empty on Windows, and if the command
   * failed to start.
   */
  readonly id: string;
  /**
   * Resolves to the exit code, or to 128 plus the signal number. Rejects with a `FileError` if the
   * command failed to start.
   */
  readonly ended: Promise<number>;
  /** True if any process of the group is still running. */
  isAlive(): boolean;
  /** Processes that have exited are ignored. */
  signal(name: SignalName): void;
  /** Returns the processes that cannot be signalled because they run as another user. */
  otherUserProcesses(): readonly NamedProcess[];
}

export interface NamedProcess {
  readonly pid: number;
  readonly name: string;
}

/** A bidirectional pipe between this process and a helper process. */
export interface HelperPipe {
  /** The text is dropped if the other side has closed the pipe. */
  write(text: string): void;
  /** Call it only once. */
  chunks(): AsyncIterable<Uint8Array>;
  close(): void;
}

export interface HelperProcess {
  readonly pipe: HelperPipe;
  /** Never rejects. */
  readonly ended: Promise<void>;
  /** Sends SIGKILL. Does nothing if the helper has exited. */
  kill(): void;
}

export interface LineCompletion {
  readonly candidates: readonly string[];
  readonly replacedText: string;
}

export interface LineEditorOptions {
  /** Read again for each line. */
  readonly prompt: string;
  /** The name of the history file in the home directory. Default: that of `raft shell`. */
  readonly historyName?: string;
  /** The message for Ctrl-C on an empty line, which explains how to exit. */
  readonly exitHint: string;
  /** Called on Tab with the text before the cursor. */
  readonly complete: (text: string) => Promise<LineCompletion>;
  readonly onLine: (line: string) => void;
  /** Called on Ctrl-C. If it returns true, it has cancelled an operation and the line is kept. */
  readonly onInterrupt: (line: string) => boolean;
  /** Called once at the end of input (Ctrl-D). */
  readonly onClose: () => void;
}

export interface LineEditor {
  /** Does nothing after the end of input. */
  prompt(): void;
  /** Restores the terminal mode. */
  close(): void;
}

export interface AppendFile {
  /** Synchronous, so that the text survives a crash of this process. */
  append(text: string): void;
  close(): void;
}

/** A pipe or a device. */
export interface FileStream {
  readonly isTerminal: boolean;
  /** Resolves after all bytes have been accepted. */
  write(bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/** Operations on the files that a user names on the command line. They fail with a `FileError`. */
export interface UserFiles {
  absolutePath(path: string): string;
  /** Like `absolutePath`, but also resolves symbolic links if the path exists. Never rejects. */
  realPath(path: string): Promise<string>;
  read(path: string): Promise<Uint8Array>;
  /** Also works for a pipe, such as `<(zcat FILE)`. */
  chunks(path: string): AsyncIterable<Uint8Array>;
  /** True if `path` is a pipe, a device or a socket. */
  isStream(path: string): Promise<boolean>;
  openStream(path: string): Promise<FileStream>;
  /**
   * Replaces the file atomically. A pipe or a device is written to instead. With `isPrivate`, only
   * the owner can read the file.
   *
   * Root gives the file to the owner of its directory, unless `staysOwn` is set. In a directory
   * owned by root, the file keeps its previous owner.
   */
  replace(
    path: string,
    text: string,
    options?: { readonly isPrivate?: boolean; readonly staysOwn?: boolean },
  ): Promise<void>;
  /** Removes the file if it exists. A pipe or a device is never removed. */
  remove(path: string): Promise<void>;
  /** Creates the file if necessary. */
  openAppend(path: string): AppendFile;
  /** Also creates missing parents. Root gives each new directory to the owner of its parent. */
  makeDirectory(path: string): Promise<void>;
  makeTemporaryDirectory(prefix: string): Promise<string>;
  /** Recursive. Does nothing if the directory does not exist. */
  removeDirectory(path: string): void;
}

export interface UserModuleOptions {
  readonly path: string;
  /** The specifier under which the module can import `loadLibrary` without installing the package. */
  readonly libraryName: string;
  readonly loadLibrary: (entry?: "client") => Promise<object>;
  /** A different number forces the module to be evaluated again. Its imports stay cached. */
  readonly copy?: number;
}

export interface ModuleChecksum {
  /** Checksums from different methods are not comparable. */
  readonly way: string;
  readonly sum: number;
}

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Absent if the file system allocates inodes dynamically. */
  readonly inodes?: { readonly free: number; readonly total: number };
}

/** Each method returns null if the value is unknown. */
export interface HostResources {
  /** Counts only the space that the current user can use. */
  diskSpace(path: string): Promise<DiskSpace | null>;
  ownership(path: string): Promise<{ readonly isOwn: boolean; readonly mode: number } | null>;
  openFilesMax(): Promise<number | null>;
}

export interface ProcessUsage {
  readonly residentBytes: number;
  readonly cpuSeconds: number;
}

export interface HostProcess {
  readonly pid: number;
  readonly hostname: string;
  /** False on Windows, which has no `sh` and cannot pause a process with a signal. */
  readonly isPosix: boolean;
  /** Excludes the program name. Invalid UTF-8 is escaped (see escaped_text.ts). */
  readonly arguments: readonly string[];
  /** Invalid UTF-8 in `RAFT_*` variables is escaped. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command that starts another instance of this executable. */
  readonly selfCommand: readonly string[];
  readonly standardInput: InputStream;
  readonly standardOutput: OutputStream;
  readonly standardError: OutputStream;
  readonly files: UserFiles;
  readonly resources: HostResources;
  /** A monotonic time. */
  nowMs(): number;
  usage(): ProcessUsage;
  /** Rejects with a `NetworkError`. */
  requestHttp(options: HttpRequestOptions): Promise<HttpReply>;
  setExitCode(code: number): void;
  /** Use it only in emergencies, because buffered output to a pipe is lost. */
  exitNow(code: number): void;
  /** Forces an exit after `delayMs`, with the exit code that was set, or 1 if none was set. */
  exitWithin(delayMs: number): void;
  /**
   * Exits after all output has been flushed, even if other work such as a DNS lookup is pending.
   */
  exitAfterFlush(): void;
  /** Sends an sd_notify(3) state such as `READY=1`, if systemd expects it. Never rejects. */
  notifyServiceManager(state: string): Promise<void>;
  /**
   * Replaces the default action. If the process was started with SIGHUP ignored, as by `nohup`, that
   * signal stays ignored, unless `evenIfIgnored` is set. Returns a function that removes the handler.
   */
  onSignal(signal: SignalName, callback: () => void, options?: SignalOptions): () => void;
  /**
   * Calls `callback` when the reader of standard output exits, on platforms that can detect this
   * without a write. Returns a function that removes the callback.
   */
  onReaderGone(callback: () => void): () => void;
  /** `callback` must be synchronous. It also runs after an uncaught error. */
  onExit(callback: () => void): () => void;
  /** Rejects with the module's exception or the runtime's parse error. */
  importModule(options: UserModuleOptions): Promise<Readonly<Record<string, unknown>>>;
  /** Computes a checksum over the code of a module and its imports. */
  checksumModule(options: UserModuleOptions): Promise<ModuleChecksum>;
  spawn(options: SpawnOptions): ChildProcess;
  /**
   * True if standard input is a terminal that sends signals to this process and all its children.
   */
  readonly isAtTerminal: boolean;
  /** Unless `isAtTerminal` is true, the command runs in its own session. */
  startGroup(options: GroupOptions): ProcessGroup;
  /** Loads the code that `startGroup` needs, so that a later call does not wait for it. */
  prepareGroups(): void;
  killGroup(id: string): void;
  /**
   * Starts a second instance of this executable. It shares the standard streams, and keeps running
   * if this process is killed or suspended. At a terminal on Windows, it ends with this process.
   */
  startHelper(args: readonly string[]): HelperProcess;
  /** In a helper process, returns the pipe to the parent. */
  parentPipe(): HelperPipe;
  /** The time since boot, including suspend. This process and its helpers read the same time. */
  uptimeMs(): number;
  /** Suspends this process until it receives SIGCONT. */
  suspend(): void;
  openLineEditor(options: LineEditorOptions): Promise<LineEditor>;
}

export interface HttpRequestOptions {
  readonly host: string;
  readonly port: number;
  readonly path: string;
  /** The method is POST with a body, and GET without one. */
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** PEM strings. The default for `ca` is the system's CAs. */
  readonly tls?: {
    readonly ca?: string | undefined;
    readonly certificate?: string | undefined;
    readonly key?: string | undefined;
  } | undefined;
  readonly timeoutMs: number;
  /** Limits the response body. */
  readonly bytesMax: number;
}

export interface HttpReply {
  readonly status: number;
  readonly text: string;
}
