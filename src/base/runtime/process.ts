/**
 * The CLI's interface to its host process: arguments, environment, standard streams, signals, child
 * processes, access to the user's files, and outgoing HTTP requests. Nodes and clients never use
 * it. They use `Runtime` instead.
 *
 * @module
 */

/** The signals that the CLI handles or sends. */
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

/** Standard output or standard error. */
export interface OutputStream {
  readonly isTerminal: boolean;
  /** The terminal width in characters, or 80 if it is unknown. */
  readonly columns: number;
  /**
   * True if the stream was closed from the start, or a write has shown that its reader has exited.
   * Output has then been lost.
   */
  readonly readerIsGone: boolean;
  /**
   * Writes all of `bytes`, and resolves when the stream is ready for more. If the reader has
   * exited, as in `raft ls | head`, the data is dropped without an error.
   */
  write(bytes: Uint8Array | string): Promise<void>;
}

export interface InputStream {
  readonly isTerminal: boolean;
  /**
   * True if the process was started with standard input closed (`<&-`). The input then looks empty,
   * although the user did not supply empty input.
   */
  readonly isClosed: boolean;
  /**
   * True if the input is a pipe from another process. It ends when that process closes the pipe or
   * exits.
   */
  readonly isPipe: boolean;
  /**
   * Yields the input until it ends. Call it only once. The iteration throws a `FileError` if a read
   * fails.
   */
  chunks(): AsyncIterable<Uint8Array>;
  /**
   * Calls `data` for each chunk, and `callback` once at the end of input. A child process uses this
   * to detect that its parent has closed the pipe.
   */
  onEnd(callback: () => void, data?: (chunk: Uint8Array) => void): void;
}

export interface SpawnOptions {
  /** The executable and its arguments. */
  readonly command: readonly string[];
  /** The complete environment of the child. No variables are inherited. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The file to which the child's standard output and standard error are appended. */
  readonly logPath: string;
}

/** The exit status of a child process: either an exit code or the signal that killed it. */
export interface ChildExit {
  readonly code: number | null;
  readonly signal: string | null;
}

/**
 * A running child process. Its standard input is a pipe from this process, so the child can detect
 * the death of its parent by the end of input.
 */
export interface ChildProcess {
  readonly pid: number;
  /** Resolves when the child has exited. Never rejects. */
  readonly ended: Promise<ChildExit>;
  /** Sends a signal. Does nothing if the child has exited. */
  kill(signal: SignalName): void;
  /**
   * Writes to the child's standard input. The text is dropped if the child has closed its input.
   */
  tell(text: string): void;
}

/**
 * Options for starting a command as a `ProcessGroup`, which can be signalled together with its
 * descendants.
 */
export interface GroupOptions {
  /** The executable and its arguments. */
  readonly command: readonly string[];
  /** Variables to add to the inherited environment. An undefined value removes the variable. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command's standard input: either inherited from this process, or exactly these bytes. */
  readonly input: "inherit" | Uint8Array;
}

/**
 * A running command and all its descendants, except those that start their own session. The group
 * inherits the standard output and standard error of this process.
 */
export interface ProcessGroup {
  /** The id to pass to {@linkcode HostProcess.killGroup}. Empty if the command failed to start. */
  readonly id: string;
  /**
   * Resolves to the exit code of the command, or to 128 plus the signal number if it was killed, as
   * in a shell. Rejects with a `FileError` if the command failed to start.
   */
  readonly ended: Promise<number>;
  /**
   * True if any process of the group is still running, even after the command itself has exited.
   */
  isAlive(): boolean;
  /** Sends a signal to every process in the group. Processes that have exited are ignored. */
  signal(name: SignalName): void;
  /**
   * Returns the processes in the group that cannot be signalled because they run as another user.
   */
  outOfReach(): readonly NamedProcess[];
}

/** A process id and its command name, as shown by `ps`. */
export interface NamedProcess {
  readonly pid: number;
  readonly name: string;
}

/** A bidirectional pipe between this process and a `Partner` process. */
export interface PartnerLine {
  /** Sends text. It is dropped if the other side has closed the pipe. */
  write(text: string): void;
  /**
   * Yields the data from the other process until that process closes the pipe or exits. Call it
   * only once.
   */
  chunks(): AsyncIterable<Uint8Array>;
  close(): void;
}

/** A helper process that runs this same executable. See `HostProcess.startPartner`. */
export interface Partner {
  readonly line: PartnerLine;
  /** Resolves when the process has exited. Never rejects. */
  readonly ended: Promise<void>;
}

/** The result of tab completion: the candidates, and the typed text that they would replace. */
export interface LineCompletion {
  readonly candidates: readonly string[];
  readonly replaces: string;
}

export interface LineEditorOptions {
  readonly prompt: string;
  /** The message printed for Ctrl-C on an empty line, which explains how to exit. */
  readonly hint: string;
  /** Called on Tab with the text before the cursor. */
  readonly complete: (text: string) => Promise<LineCompletion>;
  readonly onLine: (line: string) => void;
  /**
   * Called on Ctrl-C with the current line. Returns true if it has cancelled an operation, in which
   * case the editor leaves the line unchanged.
   */
  readonly onInterrupt: (line: string) => boolean;
  /** Called once at the end of input (Ctrl-D). */
  readonly onClose: () => void;
}

/** Reads lines from a terminal, with history and tab completion. */
export interface LineEditor {
  /** Shows the prompt for the next line. Does nothing after the end of input. */
  prompt(): void;
  /** Closes the editor and restores the terminal mode. */
  close(): void;
}

/** An in-process pipe. Lines passed to `write` can be read from `readable`. */
export interface LinePipe {
  /** The read end, as a Node.js stream. */
  readonly readable: unknown;
  /** A writable stream that discards all data. */
  readonly sink: unknown;
  /**
   * Writes a line in a later event loop iteration, so that a reader that is about to start does not
   * miss it.
   */
  write(line: string): void;
  close(): void;
}

/** An append-only file. */
export interface AppendFile {
  /** Appends `text` synchronously, so that it survives a crash of this process. */
  append(text: string): void;
  close(): void;
}

/** A pipe or a device that is open for writing. */
export interface FileStream {
  /** Writes all of `bytes`, and resolves after the pipe or device has accepted them. */
  write(bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/** Operations on the files that a user names on the command line. They fail with a `FileError`. */
export interface UserFiles {
  /** Returns the absolute form of `path`, for use from another working directory. */
  absolute(path: string): string;
  read(path: string): Promise<Uint8Array>;
  /** Streams the contents of a file. Also works for a pipe, such as `<(zcat FILE)`. */
  chunks(path: string): AsyncIterable<Uint8Array>;
  /**
   * True if `path` is a pipe, a device or a socket. Such a file has no size and cannot be replaced.
   */
  isStream(path: string): Promise<boolean>;
  /** Opens a pipe or a device for writing. */
  openStream(path: string): Promise<FileStream>;
  /**
   * Replaces the file atomically, so that a reader never sees partial contents. A pipe or a device
   * is written to instead. With `isPrivate`, only the owner can read the file.
   *
   * If the process runs as root, the file is given to the owner of its directory, unless `staysOwn`
   * is set. In a directory owned by root, the file keeps its previous owner.
   */
  replace(
    path: string,
    text: string,
    options?: { readonly isPrivate?: boolean; readonly staysOwn?: boolean },
  ): Promise<void>;
  /** Removes the file if it exists. A pipe or a device is never removed. */
  remove(path: string): Promise<void>;
  /** Opens a file for appending, and creates it if necessary. */
  openAppend(path: string): AppendFile;
  /**
   * Creates a directory and its missing parents. If the process runs as root, each new directory is
   * given to the owner of its parent.
   */
  makeDirectory(path: string): Promise<void>;
  makeTemporaryDirectory(prefix: string): Promise<string>;
  /** Removes a directory recursively and synchronously. Does nothing if it does not exist. */
  removeDirectory(path: string): void;
}

/** Options for importing a module supplied by the user, such as a state machine. */
export interface UserModuleOptions {
  readonly path: string;
  /**
   * The import specifier under which the module gets the result of `library`, without having the
   * package installed.
   */
  readonly libraryName: string;
  readonly library: () => Promise<object>;
  /** A different number forces the module to be evaluated again. Its imports stay cached. */
  readonly copy?: number;
}

/** The checksum of a module's code. */
export interface ModuleSum {
  /** The name of the checksum method. Checksums from different methods are not comparable. */
  readonly way: string;
  readonly sum: number;
}

/** The free and total space of a file system. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The inode counts. Absent if the file system allocates inodes dynamically. */
  readonly inodes?: { readonly free: number; readonly total: number };
}

/** Queries for the resources of the host. Each returns null if the value is unknown. */
export interface MachineFacts {
  /** Returns the space that the current user can use on the file system of `path`. */
  diskSpace(path: string): Promise<DiskSpace | null>;
  /** Returns whether the current user owns `path`, and its permission bits. */
  ownership(path: string): Promise<{ readonly isOwn: boolean; readonly mode: number } | null>;
  /** Returns the limit on open file descriptors per process. */
  openFilesMax(): Promise<number | null>;
}

/** The resource usage of this process. */
export interface ProcessUsage {
  /** The current resident set size (RSS). */
  readonly residentBytes: number;
  /** The total CPU time of all threads since the process started. */
  readonly cpuSeconds: number;
}

/** The operating system process in which the CLI runs. */
export interface HostProcess {
  readonly pid: number;
  /** The host name. */
  readonly machineName: string;
  /**
   * The command-line arguments after the program name. Invalid UTF-8 is escaped (see
   * escaped_text.ts).
   */
  readonly arguments: readonly string[];
  /**
   * The environment variables. Invalid UTF-8 in `RAFT_*` variables is escaped (see
   * escaped_text.ts).
   */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command that starts another instance of this executable, without any CLI arguments. */
  readonly ownCommand: readonly string[];
  readonly standardInput: InputStream;
  readonly standardOutput: OutputStream;
  readonly standardError: OutputStream;
  readonly files: UserFiles;
  readonly machine: MachineFacts;
  /** Returns a monotonic time in fractional milliseconds, for deadlines. */
  nowMs(): number;
  usage(): ProcessUsage;
  /** Sends an HTTP request. Rejects with a `NetworkError`. */
  requestHttp(options: HttpRequestOptions): Promise<HttpReply>;
  /** Sets the exit code. The process exits when the event loop has no more work. */
  setExitCode(code: number): void;
  /** Exits immediately. Use it only in emergencies, because buffered output to a pipe is lost. */
  exitNow(code: number): void;
  /**
   * Forces an exit after `delayMs` if the process is still alive, for example because of unread
   * output or an open connection. Uses the exit code that was set, or 1 if none was set.
   */
  endWithin(delayMs: number): void;
  /**
   * Exits as soon as all output has been flushed, even if other work such as a DNS lookup is
   * pending. Uses the exit code that is set at that time.
   */
  endOnceWritten(): void;
  /**
   * Sends an sd_notify(3) state such as `READY=1` to systemd. Does nothing if no service manager
   * expects notifications. Never rejects.
   */
  notifyServiceManager(state: string): Promise<void>;
  /**
   * Installs a signal handler in place of the default action. Returns a function that removes it.
   */
  onSignal(signal: SignalName, callback: () => void): () => void;
  /**
   * Calls `callback` when the reader of standard output exits, even if nothing is being written. It
   * is never called on platforms that cannot detect this. Returns a function that removes the
   * callback.
   */
  onReaderGone(callback: () => void): () => void;
  /**
   * Calls `callback` when the process exits, normally or because of an error. The callback must be
   * synchronous.
   */
  onExit(callback: () => void): () => void;
  /** Imports a user's module. Rejects with the module's exception or the runtime's parse error. */
  importModule(options: UserModuleOptions): Promise<Readonly<Record<string, unknown>>>;
  /** Computes a checksum over the code of an importable module and its imports. */
  sumModule(options: UserModuleOptions): Promise<ModuleSum>;
  spawn(options: SpawnOptions): ChildProcess;
  /**
   * True if standard input is an interactive terminal that sends its signals, such as Ctrl-C, to
   * this process and all its children.
   */
  readonly isAtTerminal: boolean;
  /**
   * Starts a command. Unless `isAtTerminal` is true, the command runs in its own session and
   * receives no terminal signals.
   */
  startGroup(options: GroupOptions): ProcessGroup;
  /** Kills the `ProcessGroup` with this id. Processes that have exited are ignored. */
  killGroup(id: string): void;
  /**
   * Starts a second instance of this executable with the given arguments. It shares the standard
   * streams, and keeps running if this process is killed or suspended.
   */
  startPartner(words: readonly string[]): Partner;
  /** In a process started by `startPartner`, returns the pipe to the parent. */
  partnerLine(): PartnerLine;
  /**
   * Returns the milliseconds since the host booted, including time in suspend. The value is
   * comparable between processes.
   */
  uptimeMs(): number;
  /** Suspends this process, as Ctrl-Z does, until it receives SIGCONT. */
  suspend(): void;
  openLineEditor(options: LineEditorOptions): Promise<LineEditor>;
  /** Creates an in-process pipe, for a library that reads its input lines from a stream. */
  openLinePipe(): Promise<LinePipe>;
}

export interface HttpRequestOptions {
  readonly host: string;
  readonly port: number;
  readonly path: string;
  /** The body of a POST request. If absent, the method is GET. */
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Enables TLS. The values are PEM strings. The default for `ca` is the system's CAs. */
  readonly tls?: {
    readonly ca?: string | undefined;
    readonly certificate?: string | undefined;
    readonly key?: string | undefined;
  } | undefined;
  readonly timeoutMs: number;
  /** The maximum size of the response body. */
  readonly bytesMax: number;
}

export interface HttpReply {
  readonly status: number;
  readonly text: string;
}
