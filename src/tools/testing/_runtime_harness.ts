/**
 * The harness that a test of the runtime contract is given, and the helpers that such tests share.
 *
 * @module
 */
import assert from "node:assert/strict";
import { joinBytes } from "../../base/bytes.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  Listener,
  Runtime,
} from "../../base/runtime/runtime.ts";

/** One fresh world for one test. */
export interface RuntimeHarness {
  /** The runtime under test. */
  readonly runtime: Runtime;
  /** The host to listen on and to dial. */
  readonly host: string;
  /** A directory that exists and is empty. */
  readonly directory: string;
  /** Runs the body of a test to its end; a simulator drives its virtual time meanwhile. */
  run(body: () => Promise<void>): Promise<void>;
  /** An address that neither accepts nor refuses a connection, where one can be made. */
  silentAddress?(): Promise<{ readonly host: string; readonly port: number }>;
  /** Removes what the world left behind. */
  dispose(): Promise<void>;
}

/** The options of `runtimeContract`. */
export interface RuntimeContractOptions {
  /** Starts the names of the tests, such as `node`. */
  readonly name: string;
  /** Makes a fresh world. */
  readonly createHarness: () => Promise<RuntimeHarness>;
  /** How much the largest transfer moves; 64 MiB unless told otherwise. */
  readonly transferBytes?: number;
  /** Whether only the tests of the network are registered. */
  readonly networkOnly?: boolean;
  /** Tests, by name, that this runtime is known to fail, each with the reason. */
  readonly knownGaps?: Readonly<Record<string, string>>;
  /** Why the tests cannot run here; they are then skipped by name. */
  readonly skip?: string;
}

/** One test of the contract. */
export interface ContractTest {
  /** What must be true, after the name of the symbol. */
  readonly name: string;
  /** Proves it. */
  readonly body: (harness: RuntimeHarness, options: RuntimeContractOptions) => Promise<void>;
}

/** Declares a test of the runtime contract. */
export function contractTest(name: string, body: ContractTest["body"]): ContractTest {
  return { name, body };
}

/** Somebody who waits for `bytes` to have arrived, or for the end where `bytes` is null. */
interface Waiter {
  readonly bytes: number | null;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Keeps everything that a stream delivered. */
export class StreamRecorder implements ByteStreamHandler {
  readonly stream: ByteStream;
  readonly chunks: Uint8Array[] = [];
  /** Bytes received. */
  receivedBytes = 0;
  /** How often `closed` was called. */
  closedCalls = 0;
  /** What `closed` was called with; undefined before. */
  closedError: Error | null | undefined = undefined;
  /** Called for each chunk after it was recorded. */
  onData: (chunk: Uint8Array) => void = () => {};
  #waiters: Waiter[] = [];
  #delivering = false;

  /** Watches `stream`; the caller starts it with this recorder. */
  constructor(stream: ByteStream) {
    this.stream = stream;
  }

  /** Records a chunk. */
  data(chunk: Uint8Array): void {
    assert.equal(this.#delivering, false, "data was called from within data or closed");
    assert.equal(this.closedCalls, 0, "data was called after closed");
    assert.ok(chunk.length > 0, "data was called with no bytes");
    this.#delivering = true;
    this.chunks.push(chunk);
    this.receivedBytes += chunk.length;
    this.onData(chunk);
    this.#wake();
    this.#delivering = false;
  }

  /** Records the end. */
  closed(error: Error | null): void {
    assert.equal(this.#delivering, false, "closed was called from within data");
    this.closedCalls += 1;
    this.closedError = error;
    this.#wake();
  }

  /** Resolves once `bytes` bytes have arrived; rejects if the stream ends before. */
  received(bytes: number): Promise<void> {
    return this.#wait(bytes);
  }

  /** Resolves once the stream has ended. */
  ended(): Promise<void> {
    return this.#wait(null);
  }

  /** Everything received, in one piece. */
  bytes(): Uint8Array {
    return joinBytes(this.chunks);
  }

  #wait(bytes: number | null): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ bytes, resolve, reject });
      this.#wake();
    });
  }

  #wake(): void {
    const ended = this.closedCalls > 0;
    this.#waiters = this.#waiters.filter(({ bytes, resolve, reject }) => {
      if (bytes === null ? ended : this.receivedBytes >= bytes) resolve();
      else if (ended) reject(new Error(`Ended after ${this.receivedBytes} of ${bytes} bytes`));
      else return true;
      return false;
    });
  }
}

/** Both sides of one connection. */
export interface StreamPair {
  readonly listener: Listener;
  /** The side that dialled. */
  readonly client: StreamRecorder;
  /** The side that was accepted. */
  readonly server: StreamRecorder;
}

/** Connects two recorders, both started. */
export async function connectPair(harness: RuntimeHarness): Promise<StreamPair> {
  const { runtime, host } = harness;
  let onAccepted: (recorder: StreamRecorder) => void = () => {};
  const accepted = new Promise<StreamRecorder>((resolve) => onAccepted = resolve);
  const listener = await runtime.network.listen({
    host,
    port: 0,
    onConnection: (stream) => {
      const recorder = new StreamRecorder(stream);
      stream.start(recorder);
      onAccepted(recorder);
    },
  });
  const stream = await runtime.network.connect({ host, port: listener.port, timeoutMs: 10_000 });
  const client = new StreamRecorder(stream);
  stream.start(client);
  return { listener, client, server: await accepted };
}

/**
 * Runs `body` with a connected pair, and once more with the two sides exchanged: a runtime may
 * serve the side that dials and the side that accepts in different ways.
 */
export async function withPair(
  harness: RuntimeHarness,
  body: (pair: StreamPair) => Promise<void>,
): Promise<void> {
  await withOnePair(harness, body);
  await withOnePair(harness, (pair) => {
    return body({ listener: pair.listener, client: pair.server, server: pair.client });
  });
}

/** Runs `body` with a connected pair and takes the pair down afterwards. */
export async function withOnePair(
  harness: RuntimeHarness,
  body: (pair: StreamPair) => Promise<void>,
): Promise<void> {
  const pair = await connectPair(harness);
  try {
    await body(pair);
  } finally {
    pair.client.stream.destroy();
    pair.server.stream.destroy();
    await pair.listener.close();
  }
}

/**
 * Sends one byte there and back `count` times: whatever was on its way before has had every chance
 * to arrive, with no clock involved.
 */
export async function roundTrips(pair: StreamPair, count: number): Promise<void> {
  const { client, server } = pair;
  for (let trip = 0; trip < count; trip += 1) {
    const atServer = server.receivedBytes + 1;
    const atClient = client.receivedBytes + 1;
    client.stream.write(new Uint8Array(1));
    await server.received(atServer);
    server.stream.write(new Uint8Array(1));
    await client.received(atClient);
  }
}

/** A prime, so that no buffer size is a multiple of it and a shifted piece shows. */
const PATTERN_PERIOD = 251;

/** Bytes that count up to a prime again and again. */
export function patternBytes(length: number, start = 0): Uint8Array {
  const bytes = new Uint8Array(length);
  const first = Math.min(length, PATTERN_PERIOD);
  for (let index = 0; index < first; index += 1) bytes[index] = (start + index) % PATTERN_PERIOD;
  for (let done = first; done < length; done *= 2) bytes.copyWithin(done, 0, done);
  return bytes;
}

/** Fails unless `bytes` is the pattern from `start` on. */
export function assertPattern(bytes: Uint8Array, start = 0): void {
  let wanted = start % PATTERN_PERIOD;
  let index = 0;
  while (index < bytes.length && bytes[index] === wanted) {
    wanted = wanted === PATTERN_PERIOD - 1 ? 0 : wanted + 1;
    index += 1;
  }
  assert.equal(index, bytes.length, `Wrong byte at ${index} of ${bytes.length}`);
}

const TICKS = 100;
const TICK_MS = 5;

/**
 * Resolves as `promise` does; rejects where 100 short timers, one after the other, were faster. The
 * program's own loop has to turn for each of them, so a stall of the machine counts as one.
 */
export function beforeTicks<Result>(clock: Clock, promise: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    let ticks = 0;
    const tick = (): void => {
      ticks += 1;
      if (ticks > TICKS) reject(new Error(`Not done after ${TICKS} timers of ${TICK_MS} ms`));
      else timer = clock.setTimer(tick, TICK_MS);
    };
    let timer = clock.setTimer(tick, TICK_MS);
    promise.then(resolve, reject).finally(() => clock.clearTimer(timer));
  });
}
