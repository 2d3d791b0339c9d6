import type { ByteStream, ByteStreamHandler } from "../../../../src/base/runtime/runtime.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";

/** A connection in which the test acts as the remote side. */
export class ManualStream implements ByteStream {
  readonly remoteAddress = "10.0.0.7:4711";
  /** The test sets this to simulate bytes that the OS has not accepted yet. */
  writeBufferedBytes = 0;
  isPaused = false;
  isPaced = false;
  heldTurnCount = 0;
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

  setPaced(isPaced: boolean): void {
    this.isPaced = isPaced;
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

  /** Delivers incoming bytes. The caller must not modify them afterwards. */
  receive(bytes: Uint8Array): void {
    if (!this.isClosed) this.#handler!.data(bytes);
  }

  /** Simulates a FIN from a client that may still be reading. */
  halfClose(): void {
    this.#handler!.halfClosed!();
  }

  /** Simulates a remote disconnect. */
  end(): void {
    this.#handler!.closed(null);
  }

  /** Returns the bytes written since the last call. */
  take(): Uint8Array {
    const written = joinBytes(this.#written);
    this.#written = [];
    return written;
  }
}
