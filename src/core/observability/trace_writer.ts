/**
 * Writes the state transitions of consensus cores to a trace file, one JSON object per line. The
 * format is that of the TLA+ trace validation in etcd-io/raft. See docs/internals/traces.md.
 *
 * @module
 */
import type { Tracer, Transition } from "../consensus/tracing.ts";
import type { Clock, File, Runtime } from "../../base/runtime/runtime.ts";
import type { Logger } from "./logger.ts";

/**
 * Lines are buffered until the next event loop iteration, or until they reach this many characters.
 */
const PENDING_CHARACTERS_MAX = 1024 * 1024;

const utf8 = new TextEncoder();

/** Positions are zero-padded to this many digits, which is enough for any file size. */
const POSITION_DIGITS = 16;

/**
 * Formats one trace line, without a newline. `position` defines the order of the lines, because
 * etcd's validate.sh sorts them by the text after the second colon.
 */
function traceLine(transition: Transition, position: number): string {
  const ts = String(position).padStart(POSITION_DIGITS, "0");
  return JSON.stringify({ tag: "trace", ts, event: transition });
}

export class TraceWriter {
  readonly #file: File;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #position: number;
  #pending = "";
  #scheduled = false;
  #failed = false;

  private constructor(file: File, position: number, options: { clock: Clock; logger: Logger }) {
    this.#file = file;
    this.#position = position;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /**
   * Opens `path` and appends to its existing content.
   *
   * @throws {FileError} If the file cannot be opened.
   */
  static async open(runtime: Runtime, path: string, logger: Logger): Promise<TraceWriter> {
    const file = await runtime.files.open(path, "write");
    return new TraceWriter(file, await file.size(), { clock: runtime.clock, logger });
  }

  /**
   * Opens `path` for a new trace, and discards its existing content.
   *
   * @throws {FileError} If the file cannot be opened.
   */
  static async create(runtime: Runtime, path: string, logger: Logger): Promise<TraceWriter> {
    const file = await runtime.files.open(path, "write");
    await file.truncate(0);
    return new TraceWriter(file, 0, { clock: runtime.clock, logger });
  }

  /**
   * Records a transition. Several cores may share this tracer, which puts their transitions into
   * one order.
   */
  readonly tracer: Tracer = (transition) => {
    if (this.#failed) return;
    // The trace is pure ASCII, so string lengths equal byte offsets.
    this.#pending += `${traceLine(transition, this.#position + this.#pending.length)}\n`;
    if (this.#pending.length >= PENDING_CHARACTERS_MAX) this.#flush();
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#clock.defer(() => {
      this.#scheduled = false;
      this.#flush();
    });
  };

  /** Flushes the buffered lines and closes the file. */
  async close(): Promise<void> {
    this.#flush();
    this.#failed = true;
    await this.#file.close();
  }

  /** Writes the buffered lines. A write error only disables tracing, and the node keeps running. */
  #flush(): void {
    if (this.#failed || this.#pending === "") return;
    const bytes = utf8.encode(this.#pending);
    this.#pending = "";
    try {
      this.#file.write([bytes], this.#position);
      this.#position += bytes.length;
    } catch (error) {
      this.#failed = true;
      const reason = error instanceof Error ? error.message : String(error);
      this.#logger.error("Cannot write the trace file: tracing has stopped", {
        path: this.#file.path,
        reason,
      });
    }
  }
}
