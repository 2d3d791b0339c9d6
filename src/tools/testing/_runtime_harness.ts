/**
 * The harness interface and shared helpers for the runtime contract tests.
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

/** The environment for one runtime contract test. Each test gets a new one. */
export interface RuntimeHarness {
  /** The runtime under test. */
  readonly runtime: Runtime;
  /** The host name or address that tests listen on and connect to. */
  readonly host: string;
  /** A directory that exists and is empty. */
  readonly directory: string;
  /**
   * Runs the body of a test to completion. A simulated runtime advances its virtual time during
   * this call.
   */
  run(body: () => Promise<void>): Promise<void>;
  /**
   * Returns an address that neither accepts nor refuses connections. If this method is missing, the
   * tests that need such an address do nothing.
   */
  silentAddress?(): Promise<{ readonly host: string; readonly port: number }>;
  /** Releases the resources of this environment after the test. */
  dispose(): Promise<void>;
}

/** The options of `runtimeContract`. */
export interface RuntimeContractOptions {
  /** The prefix of the test names, such as `node`. */
  readonly name: string;
  /** Creates a new environment for each test. */
  readonly createHarness: () => Promise<RuntimeHarness>;
  /** The size of the largest transfer, in bytes. Default: 64 MiB. */
  readonly transferBytes?: number;
  /** If true, only the network tests are registered. */
  readonly networkOnly?: boolean;
  /**
   * Tests to skip because this runtime is known to fail them. Maps each test name to the reason.
   */
  readonly knownGaps?: Readonly<Record<string, string>>;
  /** If set, all tests are registered but skipped, with this text as the reason. */
  readonly skip?: string;
}

/** One test of the runtime contract. */
export interface ContractTest {
  /** The test title: the name of the tested function, followed by its expected behavior. */
  readonly name: string;
  /** Runs the test. Rejects if the runtime violates the contract. */
  readonly body: (harness: RuntimeHarness, options: RuntimeContractOptions) => Promise<void>;
}

export function contractTest(name: string, body: ContractTest["body"]): ContractTest {
  return { name, body };
}

/**
 * A pending wait for `bytes` received bytes in total, or for the stream to close if `bytes` is
 * null.
 */
interface Waiter {
  readonly bytes: number | null;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A stream handler that records all received chunks and the close event. */
export class StreamRecorder implements ByteStreamHandler {
  readonly stream: ByteStream;
  readonly chunks: Uint8Array[] = [];
  receivedBytes = 0;
  /** The number of times that `closed` was called. */
  closedCalls = 0;
  /** The argument of the `closed` call. Undefined until `closed` is called. */
  closedError: Error | null | undefined = undefined;
  /** Called for each chunk after it was recorded. */
  onData: (chunk: Uint8Array) => void = () => {};
  #waiters: Waiter[] = [];
  #delivering = false;

  /** The caller must pass the new recorder to `stream.start`. */
  constructor(stream: ByteStream) {
    this.stream = stream;
  }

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

  closed(error: Error | null): void {
    assert.equal(this.#delivering, false, "closed was called from within data");
    this.closedCalls += 1;
    this.closedError = error;
    this.#wake();
  }

  /** Resolves after `bytes` bytes have arrived in total. Rejects if the stream closes first. */
  received(bytes: number): Promise<void> {
    return this.#wait(bytes);
  }

  /** Resolves after the stream has closed. */
  ended(): Promise<void> {
    return this.#wait(null);
  }

  /** Returns all received bytes as one array. */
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
  /** The side that initiated the connection. */
  readonly client: StreamRecorder;
  /** The side that accepted the connection. */
  readonly server: StreamRecorder;
}

/** Opens a connection and starts a recorder on each side. */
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
 * Runs `body` with a connected pair, and then again with the two sides swapped. A runtime may
 * implement the dialing side and the accepting side differently.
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

/**
 * Runs `body` with a connected pair. Afterwards, destroys the connection and closes the listener.
 */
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
 * Makes `count` round trips of one byte. This gives data that is already in transit time to arrive,
 * without depending on a clock.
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

/**
 * The period is prime so that common buffer sizes are not multiples of it. A misplaced chunk then
 * breaks the pattern.
 */
const PATTERN_PERIOD = 251;

/** Returns a test pattern: bytes that count up from `start`, modulo `PATTERN_PERIOD`. */
export function patternBytes(length: number, start = 0): Uint8Array {
  const bytes = new Uint8Array(length);
  const first = Math.min(length, PATTERN_PERIOD);
  for (let index = 0; index < first; index += 1) bytes[index] = (start + index) % PATTERN_PERIOD;
  for (let done = first; done < length; done *= 2) bytes.copyWithin(done, 0, done);
  return bytes;
}

/** Asserts that `bytes` equals the test pattern, beginning at offset `start`. */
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
 * Returns the result of `promise`, or rejects if 100 consecutive short timers fire first. Unlike a
 * fixed timeout, this tolerates a stall of the host, because a stall of any length counts as only
 * one timer.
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
