import type { ByteStream, ByteStreamHandler } from "../../../../src/base/runtime/runtime.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";

/** A connection whose other side is the test. */
export class HandStream implements ByteStream {
  readonly remoteAddress = "10.0.0.7:4711";
  /** What the system has not taken, as the test says. */
  writeBufferedBytes = 0;
  isPaused = false;
  /** Whether this side has closed it. */
  isClosed = false;
  writeCount = 0;
  #handler: ByteStreamHandler | null = null;
  #written: Uint8Array[] = [];

  start(handler: ByteStreamHandler): void {
    this.#handler = handler;
  }

  write(bytes: Uint8Array): boolean {
    this.writeCount += 1;
    if (!this.isClosed) this.#written.push(bytes.slice());
    return true;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  close(): void {
    this.isClosed = true;
  }

  destroy(): void {
    this.isClosed = true;
  }

  /** Has bytes arrive, which nobody changes any more. */
  receive(bytes: Uint8Array): void {
    if (!this.isClosed) this.#handler!.data(bytes);
  }

  /** The other side goes away. */
  end(): void {
    this.#handler!.closed(null);
  }

  /** What was written since the last call. */
  take(): Uint8Array {
    const written = joinBytes(this.#written);
    this.#written = [];
    return written;
  }
}
