import type {
  AppendFile,
  ChildProcess,
  FileStream,
  GroupOptions,
  HelperPipe,
  HelperProcess,
  HostProcess,
  HostResources,
  InputStream,
  LineEditor,
  LineEditorOptions,
  ModuleChecksum,
  OutputStream,
  ProcessGroup,
  ProcessUsage,
  SignalName,
  UserFiles,
  UserModuleOptions,
} from "../../src/base/runtime/process.ts";
import { FileError } from "../../src/base/runtime/runtime.ts";

const decoder = new TextDecoder();

class FakeOutput implements OutputStream {
  isTerminal = false;
  columns = 80;
  readerIsGone = false;
  readonly chunks: Uint8Array[] = [];

  write(bytes: Uint8Array | string): Promise<void> {
    this.chunks.push(typeof bytes === "string" ? new TextEncoder().encode(bytes) : bytes.slice());
    return Promise.resolve();
  }

  get text(): string {
    return this.chunks.map((chunk) => decoder.decode(chunk)).join("");
  }

  get lines(): string[] {
    return this.text.split("\n").filter((line) => line !== "");
  }
}

/** Delivers `bytes` in chunks of 7 bytes. */
export class FakeInput implements InputStream {
  isTerminal = false;
  isClosed = false;
  isPipe = false;
  bytes = new Uint8Array();

  async *chunks(): AsyncIterable<Uint8Array> {
    for (let position = 0; position < this.bytes.length; position += 7) {
      yield await Promise.resolve(this.bytes.subarray(position, position + 7));
    }
  }

  onEnd(callback: () => void, _data?: (chunk: Uint8Array) => void): void {
    callback();
  }
}

class FakeFiles implements UserFiles {
  readonly contents = new Map<string, Uint8Array>();

  realPath(path: string): Promise<string> {
    return Promise.resolve(this.absolutePath(path));
  }

  absolutePath(path: string): string {
    return path.startsWith("/") ? path : `/here/${path}`;
  }

  read(path: string): Promise<Uint8Array> {
    const bytes = this.contents.get(path);
    if (bytes !== undefined) return Promise.resolve(bytes);
    return Promise.reject(new FileError("ENOENT", path, `Cannot read "${path}": no such file`));
  }

  async *chunks(path: string): AsyncIterable<Uint8Array> {
    yield await this.read(path);
  }

  isStream(): Promise<boolean> {
    return Promise.resolve(false);
  }

  openStream(): Promise<FileStream> {
    throw new Error("There are no pipes in a unit test");
  }

  replace(path: string, text: string): Promise<void> {
    this.set(path, text);
    return Promise.resolve();
  }

  remove(path: string): Promise<void> {
    this.contents.delete(path);
    return Promise.resolve();
  }

  openAppend(path: string): AppendFile {
    return {
      append: (text) => this.set(path, decoder.decode(this.contents.get(path)) + text),
      close: () => {},
    };
  }

  makeDirectory(): Promise<void> {
    return Promise.resolve();
  }

  makeTemporaryDirectory(prefix: string): Promise<string> {
    return Promise.resolve(`/tmp/${prefix}1`);
  }

  removeDirectory(): void {}

  set(path: string, text: string): void {
    this.contents.set(path, new TextEncoder().encode(text));
  }
}

/** An in-memory replacement for the host process. */
export class FakeHost implements HostProcess {
  readonly pid = 4711;
  readonly hostname: string = "machine";
  readonly isAtTerminal = false;
  readonly isPosix = true;
  arguments: readonly string[] = [];
  environment: Record<string, string | undefined> = {};
  /** An offset that is added to the process clock. */
  aheadMs = 0;
  readonly selfCommand = ["raft"];
  readonly standardInput = new FakeInput();
  readonly standardOutput = new FakeOutput();
  readonly standardError = new FakeOutput();
  readonly files = new FakeFiles();
  /** The result of importing each path. */
  readonly modules = new Map<string, () => Promise<Readonly<Record<string, unknown>>>>();
  readonly resources: HostResources = {
    diskSpace: () => Promise.resolve({ freeBytes: 50e9, totalBytes: 100e9 }),
    ownership: () => Promise.resolve({ isOwn: true, mode: 0o700 }),
    openFilesMax: () => Promise.resolve(65_536),
  };
  exitCode: number | null = null;
  /** True if the process was asked to exit after its output is flushed. */
  endsOnceWritten = false;
  /** True after `exitNow`. A real process could no longer change its exit code. */
  #hasEnded = false;
  readonly #signals = new Map<SignalName, Set<() => void>>();

  nowMs(): number {
    return performance.now() + this.aheadMs;
  }

  usage(): ProcessUsage {
    return { residentBytes: 64 * 2 ** 20, cpuSeconds: 1.5 };
  }

  /** Tests replace this to fake an HTTP server. */
  requestHttp: HostProcess["requestHttp"] = () => {
    throw new Error("There is no other program in a unit test");
  };

  notifyServiceManager(): Promise<void> {
    return Promise.resolve();
  }

  setExitCode(code: number): void {
    if (!this.#hasEnded) this.exitCode = code;
  }

  exitNow(code: number): void {
    this.setExitCode(code);
    this.#hasEnded = true;
  }

  exitWithin(): void {}

  exitAfterFlush(): void {
    this.endsOnceWritten = true;
  }

  onSignal(signal: SignalName, callback: () => void): () => void {
    const callbacks = this.#signals.get(signal) ?? new Set();
    this.#signals.set(signal, callbacks.add(callback));
    return () => callbacks.delete(callback);
  }

  signal(name: SignalName): void {
    for (const callback of this.#signals.get(name) ?? []) callback();
  }

  /** Callbacks to run when the reader closes the output. */
  readonly unread = new Set<() => void>();

  onReaderGone(callback: () => void): () => void {
    this.unread.add(callback);
    return () => this.unread.delete(callback);
  }

  onExit(): () => void {
    return () => {};
  }

  importModule({ path }: UserModuleOptions): Promise<Readonly<Record<string, unknown>>> {
    return this.modules.get(path)!();
  }

  checksumModule(): Promise<ModuleChecksum> {
    return Promise.resolve({ way: "fake", sum: 0x3b8ba7c7 });
  }

  spawn(): ChildProcess {
    throw new Error("Nothing is spawned in a unit test");
  }

  startGroup(_options: GroupOptions): ProcessGroup {
    throw new Error("Nothing is started in a unit test");
  }

  prepareGroups(): void {}

  killGroup(_id: string): void {}

  startHelper(): HelperProcess {
    throw new Error("Nothing is started in a unit test");
  }

  parentPipe(): HelperPipe {
    throw new Error("Nobody has started a unit test");
  }

  uptimeMs(): number {
    return this.nowMs();
  }

  suspend(): void {}

  openLineEditor(_options: LineEditorOptions): Promise<LineEditor> {
    throw new Error("There is no terminal in a unit test");
  }
}
