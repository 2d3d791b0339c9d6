/**
 * The process around the program, as the command line sees it: arguments, environment, the three
 * standard streams, signals, child processes, the few file operations that people's files need, and
 * requests to the HTTP servers of others. Nodes and clients never use it: they have the Runtime.
 *
 * @module
 */

/** The signals that the program reacts to or sends. */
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
  /** Whether a person reads it on a terminal. */
  readonly isTerminal: boolean;
  /** The width of the terminal, 80 where it is not known. */
  readonly columns: number;
  /**
   * Whether its reader has gone away, as far as the writes so far have shown, or there never was
   * one: then what was written is not where the user wanted it.
   */
  readonly readerIsGone: boolean;
  /**
   * Writes all of `bytes`; resolves when more may be written. A reader that has gone away
   * (`raft ls | head`) is no error: what follows is dropped.
   */
  write(bytes: Uint8Array | string): Promise<void>;
}

/** Standard input. */
export interface InputStream {
  /** Whether a person types. */
  readonly isTerminal: boolean;
  /** Whether the program was started without one (`<&-`): its chunks are none, by no one's wish. */
  readonly isClosed: boolean;
  /** Whether another program holds the other side, whose end is that of the input. */
  readonly isPipe: boolean;
  /** The chunks up to the end of input; to be called once. Fail with a FileError. */
  chunks(): AsyncIterable<Uint8Array>;
  /**
   * Calls `callback` once when the input ends, and `data` for each chunk until then; for a parent
   * that holds the other side.
   */
  onEnd(callback: () => void, data?: (chunk: Uint8Array) => void): void;
}

/** How to start another program. */
export interface SpawnOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** The whole environment of the child. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The file that its standard output and standard error are appended to. */
  readonly logPath: string;
}

/** How a child ended: with a code, or by a signal. */
export interface ChildExit {
  readonly code: number | null;
  readonly signal: string | null;
}

/**
 * A running child. Its standard input is a pipe that this process holds, so that a child which
 * watches it learns of the death of its parent.
 */
export interface ChildProcess {
  readonly pid: number;
  /** Resolves when it has ended; never rejects. */
  readonly ended: Promise<ChildExit>;
  /** Sends a signal; no error if it has ended. */
  kill(signal: SignalName): void;
  /** Writes to its standard input; what it does not read any more is lost. */
  tell(text: string): void;
}

/** How to start a program that can be signalled with all that it starts. */
export interface GroupOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** What is added to the environment of this process, or taken away where it is undefined. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** What it reads: the standard input of this process, or these bytes and then the end. */
  readonly input: "inherit" | Uint8Array;
}

/**
 * A program with all that it starts, but for what leaves its session. It writes to the
 * standard output and standard error of this process.
 */
export interface ProcessGroup {
  /** By what {@linkcode HostProcess.killGroup} knows it; empty where it was never started. */
  readonly id: string;
  /**
   * Resolves when the program has ended: to its code, or 128 and the number of the signal that has
   * ended it, as in every shell. Rejects with a FileError where it was never started.
   */
  readonly ended: Promise<number>;
  /** Whether anybody is left in the group, also after the program itself has ended. */
  isAlive(): boolean;
  /** Sends a signal to all in the group; no error if they have ended. */
  signal(name: SignalName): void;
  /** Those in the group that take no signal of this process, as they run as another user. */
  outOfReach(): readonly NamedProcess[];
}

/** A process, as `ps` shows it. */
export interface NamedProcess {
  readonly pid: number;
  readonly name: string;
}

/** A line to another process of this program. */
export interface PartnerLine {
  /** Writes; what nobody reads any more is lost. */
  write(text: string): void;
  /** What the other side writes, until it closes the line or is gone; to be called once. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Closes it. */
  close(): void;
}

/** A second process of this program. */
export interface Partner {
  readonly line: PartnerLine;
  /** Resolves when it has ended; never rejects. */
  readonly ended: Promise<void>;
}

/** What a line editor offers for TAB: the candidates and the text that they replace. */
export interface LineCompletion {
  readonly candidates: readonly string[];
  readonly replaces: string;
}

/** How to open a {@linkcode LineEditor}. */
export interface LineEditorOptions {
  readonly prompt: string;
  /** Said for Ctrl-C on an empty line: how to leave. */
  readonly hint: string;
  /** Called for TAB with the text before the cursor. */
  readonly complete: (text: string) => Promise<LineCompletion>;
  /** Called for each line that was entered. */
  readonly onLine: (line: string) => void;
  /**
   * Called for Ctrl-C with what stands on the line; returns whether it stopped something, so that
   * the editor need not react.
   */
  readonly onInterrupt: (line: string) => boolean;
  /** Called once at the end of input, which is Ctrl-D. */
  readonly onClose: () => void;
}

/** Reads lines from a terminal, with history and TAB. */
export interface LineEditor {
  /** Shows the prompt and takes the next line; nothing happens after the end of input. */
  prompt(): void;
  /** Gives the terminal back. */
  close(): void;
}

/** A pipe inside this process: lines that are written come out of `readable`. */
export interface LinePipe {
  /** The stream as the runtime knows it (a Node stream). */
  readonly readable: unknown;
  /** A stream that swallows what is written to it. */
  readonly sink: unknown;
  /**
   * Writes a line, in a later turn of the loop: a reader that is about to ask for it is in time.
   */
  write(line: string): void;
  /** Ends the stream. */
  close(): void;
}

/** A file that only grows. */
export interface AppendFile {
  /** Appends `text` before it returns; a crash of this process keeps it. */
  append(text: string): void;
  /** Closes the file. */
  close(): void;
}

/** A pipe or a device that is written to. */
export interface FileStream {
  /** Writes all of `bytes`; resolves when the other side has taken them. */
  write(bytes: Uint8Array): Promise<void>;
  /** Closes it. */
  close(): Promise<void>;
}

/** The files that people name on the command line; errors are FileErrors. */
export interface UserFiles {
  /** The same path from the root, for use in another working directory. */
  absolute(path: string): string;
  /** The whole file. */
  read(path: string): Promise<Uint8Array>;
  /** The file from its start to its end, also a pipe (`<(zcat FILE)`). */
  chunks(path: string): AsyncIterable<Uint8Array>;
  /** Whether there is a pipe, a device or a socket: it has no length and cannot be replaced. */
  isStream(path: string): Promise<boolean>;
  /** Opens such a one to write to. */
  openStream(path: string): Promise<FileStream>;
  /**
   * Replaces the file in one step, so that a reader never sees half of it; a pipe or a device gets
   * the text. A private one can be read by its owner only. Unless it `staysOwn`, one that root
   * writes belongs to the owner of its directory, and in root's own to whom the old one belonged.
   */
  replace(
    path: string,
    text: string,
    options?: { readonly isPrivate?: boolean; readonly staysOwn?: boolean },
  ): Promise<void>;
  /** Removes the file; no error if there is none. A pipe or a device stays. */
  remove(path: string): Promise<void>;
  /** Opens a file to append to; creates it if need be. */
  openAppend(path: string): AppendFile;
  /** Creates a directory and those above it; root does so for the owner of the one above. */
  makeDirectory(path: string): Promise<void>;
  /** A fresh directory for temporary files. */
  makeTemporaryDirectory(prefix: string): Promise<string>;
  /** Removes a directory with all it holds; no error if there is none. Blocks. */
  removeDirectory(path: string): void;
}

/** How to import a module of the user's own. */
export interface UserModuleOptions {
  readonly path: string;
  /** The name by which it may import what `library` loads, without having it installed. */
  readonly libraryName: string;
  readonly library: () => Promise<object>;
  /** With another number the file is evaluated anew; not what it imports. */
  readonly copy?: number;
}

/** The checksum of a module's code. */
export interface ModuleSum {
  /** How it was made, in one word: sums of different ways say nothing of each other. */
  readonly way: string;
  readonly sum: number;
}

/** The room in a file system. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** How many files it takes; left out where it makes inodes as it goes. */
  readonly inodes?: { readonly free: number; readonly total: number };
}

/** What this machine gives to programs; null where that cannot be known. */
export interface MachineFacts {
  /** The room in the file system of `path`, for this user. */
  diskSpace(path: string): Promise<DiskSpace | null>;
  /** Whether `path` belongs to this user, and who may read it (the low bits of its mode). */
  ownership(path: string): Promise<{ readonly isOwn: boolean; readonly mode: number } | null>;
  /** How many files one process may hold open. */
  openFilesMax(): Promise<number | null>;
}

/** What the process has taken of its machine. */
export interface ProcessUsage {
  /** The memory that it occupies now. */
  readonly residentBytes: number;
  /** The processor time since its start, of all its threads. */
  readonly cpuSeconds: number;
}

/** The process. */
export interface HostProcess {
  readonly pid: number;
  /** What this machine is called. */
  readonly machineName: string;
  /** What follows the program's name. What is not UTF-8 is escaped: see escaped_text.ts. */
  readonly arguments: readonly string[];
  /** The environment, the variables of this program escaped likewise. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command that starts this same program again, without its arguments. */
  readonly ownCommand: readonly string[];
  readonly standardInput: InputStream;
  readonly standardOutput: OutputStream;
  readonly standardError: OutputStream;
  readonly files: UserFiles;
  readonly machine: MachineFacts;
  /** Monotonic milliseconds with a fraction, for deadlines. */
  nowMs(): number;
  /** What this process has taken of its machine. */
  usage(): ProcessUsage;
  /** Asks the HTTP server of another program. Rejects with a NetworkError. */
  requestHttp(options: HttpRequestOptions): Promise<HttpReply>;
  /** Sets the code to end with; the process ends when nothing is left to do. */
  setExitCode(code: number): void;
  /** Ends now. What was written to a pipe and not yet taken is lost: for emergencies only. */
  exitNow(code: number): void;
  /**
   * Ends after `delayMs` where something still keeps the process: output that nobody reads, a
   * connection that does not close. The code is the one that was set, 1 where none was.
   */
  endWithin(delayMs: number): void;
  /**
   * Ends as soon as all output was taken, though something else keeps the process: a host name that
   * is still looked up, say. The code is the one that is set by then.
   */
  endOnceWritten(): void;
  /**
   * Tells the service manager how this process stands, in the words of sd_notify(3), such as
   * `READY=1`. Nothing happens where none waits for that; never rejects.
   */
  notifyServiceManager(state: string): Promise<void>;
  /** Calls `callback` for each such signal instead of dying by it; returns how to stop that. */
  onSignal(signal: SignalName, callback: () => void): () => void;
  /**
   * Calls `callback` once the reader of the standard output has gone away, though nothing is
   * written; never where the system does not tell. Returns how to stop that.
   */
  onReaderGone(callback: () => void): () => void;
  /** Calls `callback` when the process ends by itself or by an error; it must not wait. */
  onExit(callback: () => void): () => void;
  /** Imports a module; rejects with what it throws, or what the runtime says of its text. */
  importModule(options: UserModuleOptions): Promise<Readonly<Record<string, unknown>>>;
  /** Sums up the code of a module that could be imported, with what it imports. */
  sumModule(options: UserModuleOptions): Promise<ModuleSum>;
  /** Starts a child. */
  spawn(options: SpawnOptions): ChildProcess;
  /**
   * Whether somebody types what this process reads, and its terminal sends signals to all that it
   * has started.
   */
  readonly isAtTerminal: boolean;
  /**
   * Starts a program. Where nobody types, it has a session of its own, and hears no signal of
   * a terminal.
   */
  startGroup(options: GroupOptions): ProcessGroup;
  /** Kills a program with all that it has started; no error if they have ended. */
  killGroup(id: string): void;
  /**
   * Starts this program once more with other arguments. It has the same standard streams, and lives
   * on where this process is killed or stopped.
   */
  startPartner(words: readonly string[]): Partner;
  /** In a partner: the line to the process that has started it. */
  partnerLine(): PartnerLine;
  /**
   * Milliseconds since this machine was started, those in which it was suspended among them: the
   * same for all processes.
   */
  uptimeMs(): number;
  /** Stops this process, as Ctrl-Z does, until somebody lets it go on. */
  suspend(): void;
  /** Opens a line editor on the terminal. */
  openLineEditor(options: LineEditorOptions): Promise<LineEditor>;
  /** A pipe inside this process, for a library that wants to read lines from a stream. */
  openLinePipe(): Promise<LinePipe>;
}

/** A request to the HTTP server of another program. */
export interface HttpRequestOptions {
  readonly host: string;
  readonly port: number;
  readonly path: string;
  /** What is posted; without it the path is asked for. */
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Encrypts; PEM texts. The authorities are those of the system unless given. */
  readonly tls?: {
    readonly ca?: string | undefined;
    readonly certificate?: string | undefined;
    readonly key?: string | undefined;
  } | undefined;
  readonly timeoutMs: number;
  /** The most bytes of an answer. */
  readonly bytesMax: number;
}

/** What it answers. */
export interface HttpReply {
  readonly status: number;
  readonly text: string;
}
