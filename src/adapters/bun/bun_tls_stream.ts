/**
 * A `ByteStream` over a native Bun socket with TLS.
 *
 * @module
 */
import { BunStream } from "./bun_stream.ts";

/** TLS 1.3. */
export const MIN_VERSION = 0x0304;

/**
 * Bun decrypts many records at once, and delivers all of them even if the stream is paused in
 * between. This class buffers those events until the stream is resumed.
 */
export class BunTlsStream extends BunStream {
  #isPaused = false;
  readonly #heldEvents: (() => void)[] = [];

  override pause(): void {
    this.#isPaused = true;
    super.pause();
  }

  override resume(): void {
    super.resume();
    this.#isPaused = false;
    // Defer, because `resume` may be called from inside a handler callback.
    if (this.#heldEvents.length > 0) queueMicrotask(() => this.#deliverHeldEvents());
  }

  override close(): void {
    super.close();
    this.resume();
  }

  override received(chunk: Uint8Array): void {
    if (this.#mayDeliver) super.received(chunk);
    else this.#heldEvents.push(() => super.received(chunk));
  }

  override remoteEnded(): void {
    if (this.#mayDeliver) super.remoteEnded();
    else this.#heldEvents.push(() => super.remoteEnded());
  }

  override closed(error: Error | null): void {
    this.#isPaused = false;
    this.#deliverHeldEvents();
    super.closed(error);
  }

  get #mayDeliver(): boolean {
    return !this.#isPaused && this.#heldEvents.length === 0;
  }

  #deliverHeldEvents(): void {
    while (!this.#isPaused && this.#heldEvents.length > 0) this.#heldEvents.shift()!();
  }
}
