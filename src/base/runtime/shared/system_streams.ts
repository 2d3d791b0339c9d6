/**
 * The three standard streams.
 *
 * None may hold up the process: a node would lose its cluster over a line of its log. On Deno
 * node:process waits for the reader of a pipe, and every runtime for a terminal that was stopped
 * (Ctrl-S, a window that is being searched). So those are written to in other ways.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import * as fs from "node:fs";
import process from "node:process";
import { clearInterval, setInterval, setTimeout } from "node:timers";
import { isatty } from "node:tty";
import { plainBytes } from "../../bytes.ts";
import { loadBunReaderCheck } from "./bun_system_calls.ts";
import type { InputStream, OutputStream } from "../process.ts";
import { inputStream } from "./input_stream.ts";
import { fileError, systemErrorCode } from "./system_error.ts";

const COLUMNS_DEFAULT = 80;

/** What a reader that went away leaves behind; a destroyed stream says the second. */
const READER_GONE = ["EPIPE", "ERR_STREAM_DESTROYED", "ECONNRESET"];

/** How often output that waits for something is checked for a reader, in milliseconds. */
const READER_CHECK_MS = 200;

/** The bits of an open file's flags, as Linux writes them in octal. */
const ACCESS_MODE = 0o3;
const READ_AND_WRITE = 0o2;
const CLOSE_ON_EXECUTION = 0o2000000;

/**
 * Whether the program was started without this standard stream (`<&-`, `>&-`).
 *
 * Every runtime opens /dev/null in the place of one that is closed, for reading and writing, which
 * a shell does for neither direction. On Bun it is also marked to be closed when another program is
 * executed, as nothing that a program was given can be. Only Linux tells.
 */
function wasClosed(descriptor: number): boolean {
  try {
    if (fs.readlinkSync(`/proc/self/fd/${descriptor}`) !== "/dev/null") return false;
    const facts = fs.readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8");
    const flags = parseInt(/^flags:\s*([0-7]+)/m.exec(facts)?.[1] ?? "0", 8);
    const isMarked = "bun" in process.versions ? (flags & CLOSE_ON_EXECUTION) !== 0 : true;
    return (flags & ACCESS_MODE) === READ_AND_WRITE && isMarked;
  } catch {
    return false;
  }
}

/** Standard output or standard error. The stream is opened by its first use. */
export class SystemOutput implements OutputStream {
  readonly #descriptor: 1 | 2;
  /** What is written to in place of the stream, where that would hold up the process. */
  #patientOutput: DenoOutput | TerminalOutput | null = null;
  #stream: NodeJS.WriteStream | null = null;
  #readerIsGone = false;
  /** Writes that were not taken yet. */
  #writes = 0;

  /** Opens nothing yet: a stream that nobody uses need not be. */
  constructor(descriptor: 1 | 2) {
    this.#descriptor = descriptor;
  }

  /** Whether a person reads it. Opens nothing: most commands never write to standard error. */
  get isTerminal(): boolean {
    return isatty(this.#descriptor);
  }

  /** The width of the terminal. */
  get columns(): number {
    return this.#get().columns || COLUMNS_DEFAULT;
  }

  /** Whether a write has found nobody at the other end, or there never was one. */
  get readerIsGone(): boolean {
    this.#get();
    return this.#readerIsGone;
  }

  /** Whether something was written that was not taken yet. */
  get isWriting(): boolean {
    return this.#writes > 0;
  }

  /** Writes; resolves when the bytes were taken or the reader is gone. */
  write(bytes: Uint8Array | string): Promise<void> {
    if (this.readerIsGone || bytes.length === 0) return Promise.resolve();
    this.#writes += 1;
    return new Promise((resolve, reject) => {
      const done = (error?: Error | null): void => {
        this.#writes -= 1;
        if (!error || this.#isReaderGone(error)) resolve();
        else reject(fileError({ verb: "write", path: this.#name, error }));
      };
      (this.#patientOutput ?? this.#get()).write(bytes, done);
    });
  }

  /**
   * Calls `callback` once the reader has gone away, though nothing is written. Only Bun reaches the
   * system's call for that: elsewhere the next write tells.
   */
  onReaderGone(callback: () => void): () => void {
    // Who was started without an output goes on without.
    if (this.readerIsGone) return () => {};
    let isUnread: ((descriptor: number) => boolean) | null = null;
    void loadBunReaderCheck().then((found) => isUnread = found);
    const timer = setInterval(() => {
      this.#readerIsGone ||= isUnread?.(this.#descriptor) ?? false;
      if (!this.#readerIsGone) return;
      clearInterval(timer);
      callback();
    }, READER_CHECK_MS);
    timer.unref();
    return () => clearInterval(timer);
  }

  get #name(): string {
    return this.#descriptor === 1 ? "standard output" : "standard error";
  }

  #isReaderGone(error: unknown): boolean {
    if (READER_GONE.includes(systemErrorCode(error))) this.#readerIsGone = true;
    return this.#readerIsGone;
  }

  #get(): NodeJS.WriteStream {
    if (this.#stream !== null) return this.#stream;
    this.#readerIsGone = wasClosed(this.#descriptor);
    this.#stream = this.#descriptor === 1 ? process.stdout : process.stderr;
    if ("deno" in process.versions) this.#patientOutput = new DenoOutput(this.#descriptor);
    else if (this.#descriptor === 2 && this.#stream.isTTY) {
      this.#patientOutput = TerminalOutput.open(2);
    }
    // Without a listener a closed pipe would end the program with a stack trace. Other errors
    // reach the callback of the write.
    this.#stream.on("error", (error) => this.#isReaderGone(error));
    return this.#stream;
  }
}

/** Standard input. */
export class SystemInput implements InputStream {
  /** Whether a person types. */
  get isTerminal(): boolean {
    return inputStream().isTTY === true;
  }

  /** Whether the program was started without one. */
  get isClosed(): boolean {
    return wasClosed(0);
  }

  /** Whether another program holds the other side. */
  get isPipe(): boolean {
    try {
      const facts = fs.fstatSync(0);
      return facts.isFIFO() || facts.isSocket();
    } catch {
      return false;
    }
  }

  /** The chunks up to the end of input. */
  async *chunks(): AsyncIterable<Uint8Array> {
    try {
      for await (const chunk of inputStream()) {
        yield typeof chunk === "string" ? new TextEncoder().encode(chunk) : plainBytes(chunk);
      }
    } catch (error) {
      throw fileError({ verb: "read", path: "standard input", error });
    }
  }

  /** Calls `callback` once when the input ends, and `data` for each chunk until then. */
  onEnd(callback: () => void, data?: (chunk: Uint8Array) => void): void {
    const input = inputStream();
    if (data !== undefined) input.on("data", (chunk) => data(plainBytes(chunk)));
    input.once("end", callback);
    input.once("error", callback);
    input.resume();
    // An open input alone is no reason to go on; one that is a file has nothing to give back.
    input.unref?.();
  }
}

/** How soon a terminal that took nothing is tried again, in milliseconds. */
const RETRY_MS = 20;

/** What waits for the terminal. */
interface Waiting {
  readonly bytes: Uint8Array;
  readonly done: (error?: Error) => void;
}

/** A terminal that is written to as far as it takes something. */
class TerminalOutput {
  readonly #descriptor: number;
  readonly #queue: Waiting[] = [];

  private constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /**
   * Opens the terminal behind a descriptor anew, as the first opening is shared with the shell;
   * null where the system does not tell which one that is, as Linux does.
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

  /** Writes all of `data` after what came before; then calls `done`, with the error if any. */
  write(data: Uint8Array | string, done: (error?: Error) => void): void {
    this.#queue.push({ bytes: typeof data === "string" ? Buffer.from(data) : data, done });
    if (this.#queue.length === 1) this.#writeOn();
  }

  #writeOn(): void {
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      const { bytes, done } = first;
      try {
        const taken = fs.writeSync(this.#descriptor, bytes);
        if (taken < bytes.length) {
          this.#queue[0] = { bytes: bytes.subarray(taken), done };
          continue;
        }
        this.#queue.shift();
        done();
      } catch (error) {
        if (systemErrorCode(error) === "EAGAIN") {
          setTimeout(() => this.#writeOn(), RETRY_MS);
          return;
        }
        this.#queue.shift();
        done(error as Error);
      }
    }
  }
}

/** A standard stream of Deno. */
interface DenoWriter {
  /** Resolves to how many bytes were taken, at least one. */
  write(bytes: Uint8Array): Promise<number>;
}

/** Standard output or standard error by Deno's own calls. */
class DenoOutput {
  readonly #stream: DenoWriter;
  /** Settled when all that came before is written: a write may be taken in parts. */
  #previous: Promise<void> = Promise.resolve();

  /** Writes nothing yet. */
  constructor(descriptor: 1 | 2) {
    const { Deno } = globalThis as unknown as { Deno: Record<"stdout" | "stderr", DenoWriter> };
    this.#stream = descriptor === 1 ? Deno.stdout : Deno.stderr;
  }

  /** Writes all of `data` after what came before; then calls `done`, with the error if any. */
  write(data: Uint8Array | string, done: (error?: Error) => void): void {
    const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
    this.#previous = this.#previous.then(() => this.#writeAll(bytes)).then(() => done(), done);
  }

  async #writeAll(bytes: Uint8Array): Promise<void> {
    for (let written = 0; written < bytes.length;) {
      written += await this.#stream.write(bytes.subarray(written));
    }
  }
}
