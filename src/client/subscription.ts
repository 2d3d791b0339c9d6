/**
 * The client side of a live query. It keeps only the latest result. After a failover, it sends the
 * index of that result, so that the next node does not respond from an older state.
 *
 * @module
 */
import { isSameBytes } from "../base/bytes.ts";
import { checkOptions, invalidArgument } from "../base/checks.ts";
import { AbortedError, InternalError } from "../base/errors.ts";
import type { Index } from "../base/types.ts";
import { decodeLiveMessage, encodeLiveMessage } from "../wire/messages/live_query_messages.ts";
import { OPTIONS } from "./known_options.ts";
import type { QueryOptions } from "./proposer.ts";
import type { OpenWatch, WatchOpener, WatchReader } from "./watch_opener.ts";

/**
 * The current result of a query, followed by each changed result. A slow loop skips to the latest
 * result. If its node fails, the subscription continues on another node, never from an older state.
 *
 * It starts with the first call of `next`. It ends if you leave the loop or close it, or with an
 * error such as `HandlerError` or `AbortedError`.
 */
export interface LiveQuery<Result> extends AsyncIterable<Result> {
  /** Waits for a result that differs from the previous one. */
  next(): Promise<IteratorResult<Result, undefined>>;
  /** Closes the subscription. Leaving a `for await` loop calls this method. */
  return(): Promise<IteratorResult<Result, undefined>>;
  /** Closes the subscription. Pending calls of `next` resolve with `done: true`. */
  close(): void;
  /** Closes the subscription at the end of a `using` block. */
  [Symbol.dispose](): void;
  /** Closes the subscription at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** The options of a live query. `timeoutMs` applies only to the first result. */
export interface SubscribeOptions extends QueryOptions {
  /**
   * Called with true when a node starts to serve the subscription, even if the result is unchanged.
   * Called with false when the client loses that node, or when an error ends the subscription. It
   * reports only changes, and the initial state is false. Closing or aborting the subscription
   * causes no call. If this function throws, the subscription ends with that exception.
   */
  readonly onConnectionChange?: ((isConnected: boolean) => void) | undefined;
}

interface EncodedQuery<Result> {
  readonly query: Uint8Array;
  /** An exception ends the subscription. */
  readonly decode: (response: Uint8Array) => Result;
}

export class Subscription<Result> implements LiveQuery<Result> {
  readonly #decode: EncodedQuery<Result>["decode"];
  readonly #startWatch: () => OpenWatch;
  readonly #signal: AbortSignal | undefined;
  readonly #onConnectionChange: SubscribeOptions["onConnectionChange"];
  #watch: OpenWatch | null = null;
  #isConnected = false;
  #latestResultIndex: Index = 0;
  /** The response that the application has received last. */
  #lastDeliveredResult: Uint8Array | null = null;
  /** The latest response, if it differs from `#lastDeliveredResult`. */
  #undeliveredResult: Uint8Array | null = null;
  /** Set after the watch has ended. */
  #failure: { readonly error: unknown } | null = null;
  #isClosed = false;
  readonly #waiters: (() => void)[] = [];

  constructor(
    open: WatchOpener,
    { query, decode }: EncodedQuery<Result>,
    options: SubscribeOptions = {},
  ) {
    checkOptions(options, OPTIONS.subscribe);
    const onConnectionChange = options.onConnectionChange ?? undefined;
    if (onConnectionChange !== undefined && typeof onConnectionChange !== "function") {
      throw invalidArgument("onConnectionChange", onConnectionChange, "a function");
    }
    const reader: WatchReader = {
      isSubscription: true,
      request: () => encodeLiveMessage({ index: this.#latestResultIndex, body: query }),
      received: (bytes) => this.#receive(bytes),
      lost: () => this.#setConnected(false),
      failed: (error) => this.#fail(error),
    };
    this.#startWatch = () => open(reader, options);
    this.#decode = decode;
    this.#signal = options.signal;
    this.#onConnectionChange = onConnectionChange;
  }

  async next(): Promise<IteratorResult<Result, undefined>> {
    try {
      while (!this.#isClosed) {
        if (this.#signal?.aborted) throw new AbortedError(this.#signal, "no");
        const { processHold } = this.#watch ??= this.#startWatch();
        if (this.#undeliveredResult !== null) {
          this.#lastDeliveredResult = this.#undeliveredResult;
          this.#undeliveredResult = null;
          return { done: false, value: this.#decode(this.#lastDeliveredResult) };
        }
        if (this.#failure !== null) throw this.#failure.error;
        processHold.enter();
        await new Promise<void>((resolve) => this.#waiters.push(resolve));
        processHold.leave();
      }
      return { done: true, value: undefined };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  return(): Promise<IteratorResult<Result, undefined>> {
    this.close();
    return this.next();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#failure === null) this.#watch?.close();
    this.#watch = this.#lastDeliveredResult = this.#undeliveredResult = null;
    this.#wakeWaiters();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  #receive(bytes: Uint8Array): void {
    const message = decodeLiveMessage(bytes);
    if (message === null) {
      return this.#endWith(new InternalError("Cannot decode the result of a subscription", "no"));
    }
    this.#setConnected(true);
    const { index, body } = message;
    this.#latestResultIndex = index;
    this.#undeliveredResult =
      this.#lastDeliveredResult !== null && isSameBytes(body, this.#lastDeliveredResult)
        ? null
        : body;
    this.#wakeWaiters();
  }

  /** The callback runs later, because it may close the watch while the client is still using it. */
  #setConnected(isConnected: boolean): void {
    if (isConnected === this.#isConnected) return;
    this.#isConnected = isConnected;
    const onConnectionChange = this.#onConnectionChange;
    if (onConnectionChange === undefined) return;
    const report = (): void => {
      const isCancelled = this.#isClosed || this.#signal?.aborted === true;
      // Returning the result lets the rejection of an async callback end the subscription too.
      return isCancelled ? undefined : onConnectionChange(isConnected);
    };
    Promise.resolve().then(report).catch((error) => this.#endWith(error));
  }

  /** Closes the watch and fails the subscription, unless it has already failed. */
  #endWith(error: unknown): void {
    if (this.#failure !== null) return;
    this.#watch?.close();
    this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#failure = { error };
    this.#setConnected(false);
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
