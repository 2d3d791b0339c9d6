/**
 * Standard input, standard output and standard error.
 *
 * A write must never block the process, because a node that blocks on a log line loses contact with
 * its cluster. Two kinds of write through node:process do block:
 *
 * - On Deno, a write to a full pipe. `DenoOutput` avoids this.
 * - On every runtime, a write to a paused terminal (after Ctrl-S, or during a search in the
 *   window). `TerminalOutput` avoids this for standard error.
 *
 * @module
 */
import process from "node:process";
import { clearInterval, setInterval, setTimeout } from "node:timers";
import { isatty } from "node:tty";
import { plainBytes } from "../../../base/bytes.ts";
import { fs } from "../../../base/runtime/lazy_builtins.ts";
import { hasLostReader } from "../../../adapters/process/system_calls.ts";
import type { InputStream, OutputStream } from "../../../base/runtime/process.ts";
import { isCompiledBinary } from "../process/engine_settings.ts";
import { inputStream } from "./input_stream.ts";
import { fileError, systemErrorCode } from "../../../adapters/system_error.ts";

const COLUMNS_DEFAULT = 80;

const READER_GONE = ["EPIPE", "ERR_STREAM_DESTROYED", "ECONNRESET"];

const READER_CHECK_MS = 200;

/** Masks for the octal `flags` field in Linux's /proc/self/fdinfo. */
const ACCESS_MODE = 0o3;
const READ_AND_WRITE = 0o2;
const CLOSE_ON_EXECUTION = 0o2000000;

/**
 * True if this standard stream was closed at startup (`<&-`, `>&-`). It works only on Linux.
 *
 * Every runtime replaces a closed stream with /dev/null, opened for both reading and writing. A
 * shell redirection opens it for only one direction. Bun also sets close-on-exec, which an
 * inherited descriptor never has.
 */
function wasClosedAtStartup(descriptor: number): boolean {
  try {
    if (fs.readlinkSync(`/proc/self/fd/${descriptor}`) !== "/dev/null") return false;
    const info = fs.readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8");
    const flags = parseInt(/^flags:\s*([0-7]+)/m.exec(info)?.[1] ?? "0", 8);
    const isMarked = "bun" in process.versions ? (flags & CLOSE_ON_EXECUTION) !== 0 : true;
    return (flags & ACCESS_MODE) === READ_AND_WRITE && isMarked;
  } catch {
    return false;
  }
}

interface Writer {
  write(data: Uint8Array | string, done: (error?: Error | null) => void): void;
}

/** The stream is opened on first use. */
export class SystemOutput implements OutputStream {
  readonly #descriptor: 1 | 2;
  #writer: Writer | null = null;
  #stream: NodeJS.WriteStream | null = null;
  #isPipeBroken = false;
  #wasClosedAtStartup: boolean | null = null;
  #pendingWrites = 0;

  constructor(descriptor: 1 | 2) {
    this.#descriptor = descriptor;
  }

  /** Does not open the stream, because most commands never write to standard error. */
  get isTerminal(): boolean {
    return isatty(this.#descriptor);
  }

  get columns(): number {
    return this.#getProcessStream().columns || COLUMNS_DEFAULT;
  }

  get readerIsGone(): boolean {
    this.#wasClosedAtStartup ??= wasClosedAtStartup(this.#descriptor);
    return this.#isPipeBroken || this.#wasClosedAtStartup;
  }

  get isWriting(): boolean {
    return this.#pendingWrites > 0;
  }

  write(bytes: Uint8Array | string): Promise<void> {
    // A stream that was closed at startup needs no check, because it writes to /dev/null.
    if (this.#isPipeBroken || bytes.length === 0) return Promise.resolve();
    this.#pendingWrites += 1;
    return new Promise((resolve, reject) => {
      const done = (error?: Error | null): void => {
        this.#pendingWrites -= 1;
        if (!error || this.#detectBrokenPipe(error)) resolve();
        else reject(fileError({ verb: "write", path: this.#name, error }));
      };
      this.#writer ??= this.#openWriter();
      this.#writer.write(bytes, done);
    });
  }

  /** Without FFI, only the next write detects a closed pipe. */
  onReaderGone(callback: () => void): () => void {
    // A process started with `>&-` must keep running.
    if (this.readerIsGone) return () => {};
    const timer = setInterval(() => {
      this.#isPipeBroken ||= hasLostReader(this.#descriptor);
      if (!this.#isPipeBroken) return;
      clearInterval(timer);
      callback();
    }, READER_CHECK_MS);
    timer.unref();
    return () => clearInterval(timer);
  }

  get #name(): string {
    return this.#descriptor === 1 ? "standard output" : "standard error";
  }

  #detectBrokenPipe(error: unknown): boolean {
    if (READER_GONE.includes(systemErrorCode(error))) this.#isPipeBroken = true;
    return this.#isPipeBroken;
  }

  #openWriter(): Writer {
    const descriptor = this.#descriptor;
    if ("deno" in process.versions) return new DenoOutput(descriptor);
    if (descriptor === 2) {
      return (this.isTerminal ? TerminalOutput.open(2) : null) ?? this.#getProcessStream();
    }
    return isCompiledBinary() && !this.isTerminal ? new BunOutput() : this.#getProcessStream();
  }

  #getProcessStream(): NodeJS.WriteStream {
    if (this.#stream !== null) return this.#stream;
    this.#stream = this.#descriptor === 1 ? process.stdout : process.stderr;
    // Without a listener, a closed pipe would crash the program. The write callback gets other
    // errors.
    this.#stream.on("error", (error) => this.#detectBrokenPipe(error));
    return this.#stream;
  }
}

export class SystemInput implements InputStream {
  get isTerminal(): boolean {
    return inputStream().isTTY === true;
  }

  get isClosed(): boolean {
    return wasClosedAtStartup(0);
  }

  get isPipe(): boolean {
    try {
      const info = fs.fstatSync(0);
      return info.isFIFO() || info.isSocket();
    } catch {
      return false;
    }
  }

  async *chunks(): AsyncIterable<Uint8Array> {
    try {
      for await (const chunk of inputStream()) {
        yield typeof chunk === "string" ? new TextEncoder().encode(chunk) : plainBytes(chunk);
      }
    } catch (error) {
      throw fileError({ verb: "read", path: "standard input", error });
    }
  }

  onEnd(callback: () => void, data?: (chunk: Uint8Array) => void): void {
    const input = inputStream();
    if (data !== undefined) input.on("data", (chunk: Uint8Array) => data(plainBytes(chunk)));
    input.once("end", callback);
    input.once("error", callback);
    input.resume();
    // An open stdin must not keep the process alive. `unref` does not exist if stdin is a file.
    input.unref?.();
  }
}

const RETRY_MS = 20;

interface QueuedWrite {
  readonly bytes: Uint8Array;
  readonly done: (error?: Error) => void;
}

/** Queues the data that a terminal does not accept yet. */
class TerminalOutput {
  readonly #descriptor: number;
  readonly #writeQueue: QueuedWrite[] = [];

  private constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /**
   * Reopens the terminal in non-blocking mode, because the original descriptor is shared with the
   * shell and cannot be changed. Returns null on failure.
   */
  static open(descriptor: number): TerminalOutput | null {
    try {
      const path = fs.readlinkSync(`/proc/self/fd/${descriptor}`);
      const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = fs.constants;
      return new TerminalOutput(fs.openSync(path, O_WRONLY | O_NONBLOCK | O_NOCTTY));
    } catch {
      return null;
    }
  }

  write(data: Uint8Array | string, done: (error?: Error) => void): void {
    this.#writeQueue.push({
      bytes: typeof data === "string" ? new TextEncoder().encode(data) : data,
      done,
    });
    if (this.#writeQueue.length === 1) this.#flush();
  }

  #flush(): void {
    for (let first = this.#writeQueue[0]; first !== undefined; first = this.#writeQueue[0]) {
      const { bytes, done } = first;
      try {
        const taken = fs.writeSync(this.#descriptor, bytes);
        if (taken < bytes.length) {
          this.#writeQueue[0] = { bytes: bytes.subarray(taken), done };
          continue;
        }
        this.#writeQueue.shift();
        done();
      } catch (error) {
        if (systemErrorCode(error) === "EAGAIN") {
          setTimeout(() => this.#flush(), RETRY_MS);
          return;
        }
        this.#writeQueue.shift();
        done(error as Error);
      }
    }
  }
}

/** Each method returns a promise if the descriptor does not accept all the data immediately. */
interface BunSink {
  write(data: Uint8Array | string): number | Promise<number>;
  flush(): number | Promise<number>;
}

/**
 * Writes to the native sink that Bun's `process.stdout` wraps. Creating that stream would take
 * 10 ms, because it loads node:stream.
 */
class BunOutput {
  #sink: BunSink | null = null;

  write(data: Uint8Array | string, done: (error?: Error) => void): void {
    this.#writeAll(data).then(() => done(), done);
  }

  async #writeAll(data: Uint8Array | string): Promise<void> {
    const { Bun } = globalThis as unknown as { Bun: { stdout: { writer(): BunSink } } };
    this.#sink ??= Bun.stdout.writer();
    await Promise.all([this.#sink.write(data), this.#sink.flush()]);
  }
}

interface DenoWriter {
  /** Resolves to the number of bytes written, which is at least one. */
  write(bytes: Uint8Array): Promise<number>;
}

class DenoOutput {
  readonly #stream: DenoWriter;
  /** Writes are chained because each may need several calls. */
  #previousWrite: Promise<void> = Promise.resolve();

  constructor(descriptor: 1 | 2) {
    const { Deno } = globalThis as unknown as { Deno: Record<"stdout" | "stderr", DenoWriter> };
    this.#stream = descriptor === 1 ? Deno.stdout : Deno.stderr;
  }

  write(data: Uint8Array | string, done: (error?: Error) => void): void {
    const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
    this.#previousWrite = this.#previousWrite.then(() => this.#writeAll(bytes)).then(
      () => done(),
      done,
    );
  }

  async #writeAll(bytes: Uint8Array): Promise<void> {
    for (let written = 0; written < bytes.length;) {
      written += await this.#stream.write(bytes.subarray(written));
    }
  }
}
