/**
 * Writes the state transitions of consensus cores to a trace file, one JSON object per line. The
 * format is that of the TLA+ trace validation in etcd-io/raft. See docs/internals/traces.md.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { Tracer, Transition } from "../../core/consensus/tracing.ts";
import type { Clock, File, Runtime } from "../../base/runtime/runtime.ts";
import type { Logger } from "../../base/logger.ts";

/** Lines are buffered until the next event loop iteration, up to this many characters. */
const PENDING_CHARACTERS_MAX = 1024 * 1024;

const utf8 = new TextEncoder();

const POSITION_DIGITS = 16;

/**
 * `position` orders the lines, because etcd's validate.sh sorts them by the text after the second
 * colon.
 */
function traceLine(transition: Transition, position: number): string {
  const ts = String(position).padStart(POSITION_DIGITS, "0");
  return JSON.stringify({ tag: "trace", ts, event: transition });
}

export class TraceWriter {
  readonly #file: File;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #fileOffset: number;
  #pendingText = "";
  #isFlushScheduled = false;
  #failed = false;

  private constructor(file: File, position: number, options: { clock: Clock; logger: Logger }) {
    this.#file = file;
    this.#fileOffset = position;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** Opens `path` for appending. */
  static async open(runtime: Runtime, path: string, logger: Logger): Promise<TraceWriter> {
    const file = await runtime.files.open(path, "write");
    return new TraceWriter(file, await file.size(), { clock: runtime.clock, logger });
  }

  /** Opens `path` and discards its content. */
  static async create(runtime: Runtime, path: string, logger: Logger): Promise<TraceWriter> {
    const file = await runtime.files.open(path, "write");
    await file.truncate(0);
    return new TraceWriter(file, 0, { clock: runtime.clock, logger });
  }

  /** Several cores may share this tracer, which puts their transitions into one order. */
  readonly tracer: Tracer = (transition) => {
    if (this.#failed) return;
    // The trace is pure ASCII, so string lengths equal byte offsets.
    this.#pendingText += `${traceLine(transition, this.#fileOffset + this.#pendingText.length)}\n`;
    if (this.#pendingText.length >= PENDING_CHARACTERS_MAX) this.#flush();
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#clock.defer(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  };

  async close(): Promise<void> {
    this.#flush();
    this.#failed = true;
    await this.#file.close();
  }

  /** A write error only disables tracing. The node keeps running. */
  #flush(): void {
    if (this.#failed || this.#pendingText === "") return;
    const bytes = utf8.encode(this.#pendingText);
    this.#pendingText = "";
    try {
      this.#file.write([bytes], this.#fileOffset);
      this.#fileOffset += bytes.length;
    } catch (error) {
      this.#failed = true;
      const reason = errorMessage(error);
      this.#logger.error("Cannot write the trace file: tracing has stopped", {
        event: "trace_failed",
        path: this.#file.path,
        reason,
      });
    }
  }
}
