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
import type { TestRunnerOptions } from "./_test_runner.ts";

/** The environment for one runtime contract test. Each test gets a new one. */
export interface RuntimeHarness {
  /** The runtime under test. */
  readonly runtime: Runtime;
  /** The host name or address that tests listen on and connect to. */
  readonly host: string;
  /** A directory that exists and is empty. */
  readonly directory: string;
  /** Runs the body of a test. A simulated runtime advances its virtual time during this call. */
  run(body: () => Promise<void>): Promise<void>;
  /**
   * Returns an address that neither accepts nor refuses connections. Without this method, the tests
   * that need one do nothing.
   */
  silentAddress?(): Promise<{ readonly host: string; readonly port: number }>;
  /** Releases the resources of this environment after the test. */
  dispose(): Promise<void>;
}

/** The options of `runtimeContract`. */
export interface RuntimeContractOptions extends TestRunnerOptions {
  /** The prefix of the test names, such as `node`. */
  readonly name: string;
  /** Creates a new environment for each test. */
  readonly createHarness: () => Promise<RuntimeHarness>;
  /** The size of the largest transfer, in bytes. Default: 64 MiB. */
  readonly transferBytes?: number;
  /** If true, only the network tests are registered. */
  readonly networkOnly?: boolean;
  /** Maps the name of each test to skip to the reason why this runtime fails it. */
  readonly knownGaps?: Readonly<Record<string, string>>;
  /** If set, all tests are registered but skipped, with this text as the reason. */
  readonly skip?: string;
}

/** One test of the runtime contract. */
export interface ContractTest {
  /** The test title. `knownGaps` selects a test by this title, or by an earlier one. */
  readonly name: string;
  /** Runs the test. Rejects if the runtime violates the contract. */
  readonly body: (harness: RuntimeHarness, options: RuntimeContractOptions) => Promise<void>;
}

/** Pairs a test's name with its body. It does not register or run the test. */
export function contractTest(name: string, body: ContractTest["body"]): ContractTest {
  return { name, body };
}

/** Waits for `bytes` received bytes in total, or for the close if `bytes` is null. */
interface Waiter {
  readonly bytes: number | null;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class StreamRecorder implements ByteStreamHandler {
  readonly stream: ByteStream;
  readonly chunks: Uint8Array[] = [];
  receivedBytes = 0;
  closedCalls = 0;
  /** Undefined until `closed` is called. */
  closedError: Error | null | undefined = undefined;
  onData: (chunk: Uint8Array) => void = () => {};
  #waiters: Waiter[] = [];
  #delivering = false;

  /** Starts the stream, with this recorder as its handler. */
  constructor(stream: ByteStream) {
    this.stream = stream;
    stream.start(this);
  }

  data(chunk: Uint8Array): void {
    assert.equal(this.#delivering, false, "data was called from within data or closed");
    assert.equal(this.closedCalls, 0, "data was called after closed");
    assert.ok(chunk.length > 0, "data was called with no bytes");
    this.#delivering = true;
    this.chunks.push(chunk);
    this.receivedBytes += chunk.length;
    this.onData(chunk);
    this.#wakeWaiters();
    this.#delivering = false;
  }

  closed(error: Error | null): void {
    assert.equal(this.#delivering, false, "closed was called from within data");
    this.closedCalls += 1;
    this.closedError = error;
    this.#wakeWaiters();
  }

  /** Resolves after `bytes` bytes have arrived in total. Rejects if the stream closes first. */
  waitForBytes(bytes: number): Promise<void> {
    return this.#waitForBytesOrClose(bytes);
  }

  waitForClose(): Promise<void> {
    return this.#waitForBytesOrClose(null);
  }

  bytes(): Uint8Array {
    return joinBytes(this.chunks);
  }

  #waitForBytesOrClose(bytes: number | null): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ bytes, resolve, reject });
      this.#wakeWaiters();
    });
  }

  #wakeWaiters(): void {
    const ended = this.closedCalls > 0;
    this.#waiters = this.#waiters.filter(({ bytes, resolve, reject }) => {
      if (bytes === null ? ended : this.receivedBytes >= bytes) resolve();
      else if (ended) reject(new Error(`Ended after ${this.receivedBytes} of ${bytes} bytes`));
      else return true;
      return false;
    });
  }
}

export interface StreamPair {
  readonly listener: Listener;
  readonly client: StreamRecorder;
  readonly server: StreamRecorder;
}

export async function connectPair(harness: RuntimeHarness): Promise<StreamPair> {
  const { runtime, host } = harness;
  let onAccepted: (recorder: StreamRecorder) => void = () => {};
  const accepted = new Promise<StreamRecorder>((resolve) => onAccepted = resolve);
  const listener = await runtime.network.listen({
    host,
    port: 0,
    onConnection: (stream) => onAccepted(new StreamRecorder(stream)),
  });
  const stream = await runtime.network.connect({ host, port: listener.port, timeoutMs: 10_000 });
  return { listener, client: new StreamRecorder(stream), server: await accepted };
}

/**
 * Runs `body` twice, the second time with the sides swapped, because a runtime may implement the
 * dialing and accepting sides differently.
 */
export async function withPairBothWays(
  harness: RuntimeHarness,
  body: (pair: StreamPair) => Promise<void>,
): Promise<void> {
  await withOnePair(harness, body);
  await withOnePair(harness, (pair) => {
    return body({ listener: pair.listener, client: pair.server, server: pair.client });
  });
}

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

/** Gives data in transit time to arrive, without depending on a clock. */
export async function waitRoundTrips(pair: StreamPair, count: number): Promise<void> {
  const { client, server } = pair;
  for (let trip = 0; trip < count; trip += 1) {
    const atServer = server.receivedBytes + 1;
    const atClient = client.receivedBytes + 1;
    client.stream.write(new Uint8Array(1));
    await server.waitForBytes(atServer);
    server.stream.write(new Uint8Array(1));
    await client.waitForBytes(atClient);
  }
}

/** The period is prime, so that a misplaced chunk of any common size breaks the pattern. */
const PATTERN_PERIOD = 251;

/** Returns bytes that count up from `start`, modulo `PATTERN_PERIOD`. */
export function patternBytes(length: number, start = 0): Uint8Array {
  const bytes = new Uint8Array(length);
  const first = Math.min(length, PATTERN_PERIOD);
  for (let index = 0; index < first; index += 1) bytes[index] = (start + index) % PATTERN_PERIOD;
  for (let done = first; done < length; done *= 2) bytes.copyWithin(done, 0, done);
  return bytes;
}

/** Asserts that the bytes are those of `patternBytes`, counted from `start`. */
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
 * Rejects if 100 consecutive short timers fire before `promise` settles. Unlike a fixed timeout,
 * this tolerates a stall of the host, which counts as only one timer.
 */
export function withTickTimeout<Result>(clock: Clock, promise: Promise<Result>): Promise<Result> {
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
