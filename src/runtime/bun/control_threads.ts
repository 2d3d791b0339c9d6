/**
 * Threads that call fcntl(2) with a command that takes long. Bun's foreign functions run on the
 * thread that calls them, and a disk that stalls must not stop the timers of the loop.
 *
 * @module
 */
import { constants } from "node:os";
import { Worker } from "node:worker_threads";
import { SYNC_THREADS_MAX } from "../../limits.ts";

/** A C library, and its function that tells where a thread's `errno` is. */
export interface CLibrary {
  readonly path: string;
  readonly errnoFunction: string;
}

/**
 * What a thread runs: it answers a call with 0, or with `errno`. It is text, so that it gets into
 * the binary and through every bundler as it is. The view of `errno` is made beforehand, for
 * whatever runs between the call and the look may change it. fcntl takes further arguments in
 * another way than its first two, and gets none.
 */
const THREAD = `
  const { parentPort, workerData } = process.getBuiltinModule("node:worker_threads");
  const { dlopen, toArrayBuffer } = process.getBuiltinModule("bun:ffi");
  const { symbols } = dlopen(workerData.path, {
    fcntl: { args: ["int", "int"], returns: "int" },
    [workerData.errnoFunction]: { args: [], returns: "ptr" },
  });
  const errno = new Int32Array(toArrayBuffer(symbols[workerData.errnoFunction](), 0, 4));
  parentPort.on("message", ([descriptor, command]) => {
    parentPort.postMessage(symbols.fcntl(descriptor, command) === -1 ? errno[0] || -1 : 0);
  });
`;

interface Call {
  readonly words: readonly [descriptor: number, command: number];
  resolve(code: string | null): void;
  reject(error: Error): void;
}

/** Threads are started when they are needed; one at rest does not keep the process alive. */
export class ControlThreads {
  readonly #library: CLibrary;
  /** Each thread, and what it is doing. */
  readonly #threads = new Map<Worker, Call | null>();
  /** No longer than the files are many: each has one sync under way. */
  readonly #waiting: Call[] = [];

  /** Starts nothing yet. */
  constructor(library: CLibrary) {
    this.#library = library;
  }

  /**
   * Resolves to null where the call succeeded, else to the system's word, such as `EIO`. Rejects
   * where it could not be made.
   */
  control(descriptor: number, command: number): Promise<string | null> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ words: [descriptor, command], resolve, reject });
      this.#handOut();
    });
  }

  #handOut(): void {
    while (this.#waiting.length > 0) {
      const resting = [...this.#threads].find(([, call]) => call === null)?.[0];
      if (resting === undefined && this.#threads.size === SYNC_THREADS_MAX) return;
      const call = this.#waiting.shift()!;
      try {
        const thread = resting ?? this.#start();
        this.#threads.set(thread, call);
        thread.ref();
        thread.postMessage(call.words);
      } catch (error) {
        call.reject(error as Error);
      }
    }
  }

  #start(): Worker {
    const thread = new Worker(THREAD, { eval: true, workerData: this.#library });
    thread.on("message", (errno: number) => {
      this.#threads.get(thread)?.resolve(errno === 0 ? null : wordFor(errno));
      this.#threads.set(thread, null);
      thread.unref();
      this.#handOut();
    });
    const lose = (error: Error): void => {
      this.#threads.get(thread)?.reject(error);
      this.#threads.delete(thread);
      this.#handOut();
    };
    thread.on("error", lose);
    thread.on("exit", () => lose(new Error("the thread for it has ended")));
    return thread;
  }
}

function wordFor(errno: number): string {
  return Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? "UNKNOWN";
}
