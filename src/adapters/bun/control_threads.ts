/**
 * Worker threads for slow fcntl(2) commands, such as F_FULLFSYNC. Bun's FFI calls block the calling
 * thread, and a stalled disk must not block the timers of the event loop.
 *
 * @module
 */
import { Worker } from "node:worker_threads";
import { SYNC_THREADS_MAX } from "../../base/limits.ts";
import { errnoName } from "../system_error.ts";

/** `errnoFunction` names the function that returns the address of the thread's `errno`. */
export interface CLibrary {
  readonly path: string;
  readonly errnoFunction: string;
}

/**
 * The code of a worker, which responds to each call with 0 or with `errno`.
 *
 * - It is a string, so that bundlers include it unchanged.
 * - The view of `errno` is created in advance, because other code could overwrite `errno`.
 * - fcntl gets no third argument, because variadic arguments use another calling convention.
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
  readonly args: readonly [descriptor: number, command: number];
  resolve(code: string | null): void;
  reject(error: Error): void;
}

/** The threads start on the first call. Idle threads do not keep the process alive. */
export class ControlThreads {
  readonly #cLibrary: CLibrary;
  /** Maps each thread to its current call. */
  readonly #threads = new Map<Worker, Call | null>();
  /** Bounded by the number of open files, because each has at most one sync in progress. */
  readonly #queuedCalls: Call[] = [];

  constructor(library: CLibrary) {
    this.#cLibrary = library;
  }

  /** Resolves to null, or to an error code such as `EIO`. Rejects if the call could not be made. */
  control(descriptor: number, command: number): Promise<string | null> {
    return new Promise((resolve, reject) => {
      // Start all threads now. Bun crashes if it starts a thread later, when clients may have used
      // up all file descriptors.
      if (this.#threads.size === 0) {
        for (let count = 0; count < SYNC_THREADS_MAX; count += 1) this.#startThread();
      }
      this.#queuedCalls.push({ args: [descriptor, command], resolve, reject });
      this.#dispatchQueuedCalls();
    });
  }

  #dispatchQueuedCalls(): void {
    for (const [thread, busyWith] of this.#threads) {
      const call = busyWith === null ? this.#queuedCalls.shift() : undefined;
      if (call === undefined) continue;
      this.#threads.set(thread, call);
      thread.ref();
      thread.postMessage(call.args);
    }
  }

  #startThread(): void {
    const thread = new Worker(THREAD, { eval: true, workerData: this.#cLibrary });
    this.#threads.set(thread, null);
    thread.on("message", (errno: number) => {
      this.#threads.get(thread)?.resolve(errno === 0 ? null : errnoName(errno));
      this.#threads.set(thread, null);
      thread.unref();
      this.#dispatchQueuedCalls();
    });
    const onFailure = (error: Error): void => {
      this.#threads.get(thread)?.reject(error);
      if (!this.#threads.delete(thread) || this.#threads.size > 0) return;
      for (const call of this.#queuedCalls.splice(0)) call.reject(error);
    };
    thread.on("error", onFailure);
    thread.on("exit", () => onFailure(new Error("the worker thread has exited")));
    thread.unref();
  }
}
