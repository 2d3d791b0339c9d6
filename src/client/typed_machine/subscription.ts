/**
 * The client side of a live query. It keeps only the latest result. After a failover, it sends the
 * index of that result, so that the next node does not respond from an older state.
 *
 * @module
 */
import { isSameBytes } from "../../base/bytes.ts";
import { checkOptions } from "../../base/checks.ts";
import { AbortedError, InternalError, type RaftError } from "../../base/errors.ts";
import type { Index } from "../../base/types.ts";
import {
  decodeLiveMessage,
  encodeLiveMessage,
} from "../../core/wire/messages/live_query_messages.ts";
import { OPTIONS } from "../known_options.ts";
import type { QueryOptions } from "../proposer.ts";
import type { OpenWatch, WatchOpener, WatchReader } from "../watch_opener.ts";
import { decodeResponse } from "./messages.ts";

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

export class Subscription implements LiveQuery<unknown> {
  readonly #start: () => OpenWatch;
  readonly #signal: AbortSignal | undefined;
  #watch: OpenWatch | null = null;
  #index: Index = 0;
  /** The response that the application has received last. */
  #taken: Uint8Array | null = null;
  /** The latest response, if it differs from `#taken`. */
  #latest: Uint8Array | null = null;
  #failure: RaftError | null = null;
  #isClosed = false;
  readonly #waiters: (() => void)[] = [];

  constructor(open: WatchOpener, query: Uint8Array, options: QueryOptions = {}) {
    checkOptions(options, OPTIONS.subscribe);
    const reader: WatchReader = {
      isSubscription: true,
      request: () => encodeLiveMessage({ index: this.#index, body: query }),
      onResult: (bytes) => this.#receive(bytes),
      lost: () => {},
      failed: (error) => this.#fail(error),
    };
    this.#start = () => open(reader, options);
    this.#signal = options.signal;
  }

  async next(): Promise<IteratorResult<unknown, undefined>> {
    try {
      while (!this.#isClosed) {
        if (this.#signal?.aborted) throw new AbortedError(this.#signal, "no");
        const { processHold } = this.#watch ??= this.#start();
        if (this.#latest !== null) {
          this.#taken = this.#latest;
          this.#latest = null;
          return { done: false, value: decodeResponse(this.#taken) };
        }
        if (this.#failure !== null) throw this.#failure;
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

  return(): Promise<IteratorResult<unknown, undefined>> {
    this.close();
    return this.next();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#failure === null) this.#watch?.close();
    this.#watch = this.#taken = this.#latest = null;
    this.#wake();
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
      this.#watch?.close();
      return this.#fail(new InternalError("Cannot decode the result of a subscription", "no"));
    }
    const { index, body } = message;
    this.#index = index;
    this.#latest = this.#taken !== null && isSameBytes(body, this.#taken) ? null : body;
    this.#wake();
  }

  #fail(error: RaftError): void {
    this.#failure = error;
    this.#wake();
  }

  #wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
