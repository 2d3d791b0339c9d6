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

/** Threads are started for the first call; those at rest do not keep the process alive. */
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
      // All at once: Bun ends a process that starts one when its clients have all descriptors.
      if (this.#threads.size === 0) {
        for (let count = 0; count < SYNC_THREADS_MAX; count += 1) this.#start();
      }
      this.#waiting.push({ words: [descriptor, command], resolve, reject });
      this.#handOut();
    });
  }

  #handOut(): void {
    for (const [thread, busyWith] of this.#threads) {
      const call = busyWith === null ? this.#waiting.shift() : undefined;
      if (call === undefined) continue;
      this.#threads.set(thread, call);
      thread.ref();
      thread.postMessage(call.words);
    }
  }

  #start(): void {
    const thread = new Worker(THREAD, { eval: true, workerData: this.#library });
    this.#threads.set(thread, null);
    thread.on("message", (errno: number) => {
      this.#threads.get(thread)?.resolve(errno === 0 ? null : wordFor(errno));
      this.#threads.set(thread, null);
      thread.unref();
      this.#handOut();
    });
    const lose = (error: Error): void => {
      this.#threads.get(thread)?.reject(error);
      if (!this.#threads.delete(thread) || this.#threads.size > 0) return;
      for (const call of this.#waiting.splice(0)) call.reject(error);
    };
    thread.on("error", lose);
    thread.on("exit", () => lose(new Error("the worker thread has exited")));
    thread.unref();
  }
}

function wordFor(errno: number): string {
  return Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? "UNKNOWN";
}
