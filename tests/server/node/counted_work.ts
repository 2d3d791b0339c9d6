/** Counts a program's runtime calls and the bytes that it copies. */
import type {
  ByteStream,
  Clock,
  File,
  Network,
  Runtime,
} from "../../../src/base/runtime/runtime.ts";
import { fileWith, wrapFiles } from "../../kit/altered_runtime.ts";

export interface Work {
  socketWrites: number;
  socketBytes: number;
  fileWrites: number;
  fileBytes: number;
  syncs: number;
  timers: number;
  /** Calls that copy bytes between arrays. */
  copies: number;
  copiedBytes: number;
}

export function noWork(): Work {
  return {
    socketWrites: 0,
    socketBytes: 0,
    fileWrites: 0,
    fileBytes: 0,
    syncs: 0,
    timers: 0,
    copies: 0,
    copiedBytes: 0,
  };
}

/** Wraps a runtime so that its calls are counted in `work`. */
export function countedRuntime(runtime: Runtime, work: Work): Runtime {
  const { name, version, random } = runtime;
  return {
    name,
    version,
    random,
    network: countedNetwork(runtime.network, work),
    files: wrapFiles(runtime.files, (file) => countedFile(file, work)),
    clock: countedClock(runtime.clock, work),
  };
}

/** Excludes copies made by `call`, which is not part of the program under test. */
function withoutCopies<T>(work: Work, call: () => T): T {
  const { copies, copiedBytes } = work;
  const result = call();
  Object.assign(work, { copies, copiedBytes });
  return result;
}

function countedNetwork(network: Network, work: Work): Network {
  return {
    listen: (options) =>
      network.listen({
        ...options,
        onConnection: (stream) => options.onConnection(countedStream(stream, work)),
      }),
    connect: async (options) => countedStream(await network.connect(options), work),
  };
}

function countedStream(stream: ByteStream, work: Work): ByteStream {
  return {
    get remoteAddress() {
      return stream.remoteAddress;
    },
    get writeBufferedBytes() {
      return stream.writeBufferedBytes;
    },
    start: (handler) => stream.start(handler),
    write: (bytes) => {
      work.socketWrites += 1;
      work.socketBytes += bytes.length;
      return withoutCopies(work, () => stream.write(bytes));
    },
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    close: () => stream.close(),
    destroy: () => stream.destroy(),
  };
}

function countedFile(file: File, work: Work): File {
  return fileWith(file, {
    write: (parts, position) => {
      work.fileWrites += 1;
      for (const { length } of parts) work.fileBytes += length;
      withoutCopies(work, () => file.write(parts, position));
    },
    sync: (done) => {
      work.syncs += 1;
      withoutCopies(work, () => file.sync(done));
    },
  });
}

function countedClock(clock: Clock, work: Work): Clock {
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (callback, delayMs) => {
      work.timers += 1;
      return clock.setTimer(callback, delayMs);
    },
    clearTimer: (timer) => clock.clearTimer(timer),
    defer: (callback) => clock.defer(callback),
  };
}

/** Counts all byte array copies in the process while `body` runs. */
export async function countingCopies<T>(work: Work, body: () => Promise<T>): Promise<T> {
  const prototype = Object.getPrototypeOf(Uint8Array.prototype);
  const { set, slice, copyWithin } = prototype;
  const count = (bytes: number): void => {
    work.copies += 1;
    work.copiedBytes += bytes;
  };
  prototype.set = function (source: ArrayLike<number>, offset?: number): void {
    count(source.length);
    set.call(this, source, offset);
  };
  prototype.slice = function (start?: number, end?: number): unknown {
    const copy = slice.call(this, start, end);
    count(copy.length);
    return copy;
  };
  prototype.copyWithin = function (target: number, start: number, end?: number): unknown {
    count((end ?? this.length) - start);
    return copyWithin.call(this, target, start, end);
  };
  try {
    return await body();
  } finally {
    Object.assign(prototype, { set, slice, copyWithin });
  }
}
