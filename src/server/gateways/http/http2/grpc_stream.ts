/**
 * A gRPC call on an HTTP/2 stream: messages in both directions, followed by a final status.
 *
 * @module
 */
import { getUint32BigEndian } from "../../../../base/bytes.ts";
import { WRITE_BUFFER_BYTES_MAX } from "../../../../base/limits.ts";
import type { GrpcCall, GrpcListener } from "../calls.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";
import { Http2Stream } from "./http2_stream.ts";
import { MESSAGE_HEADER_BYTES, MessageReader, UnreadableMessage } from "./message_reader.ts";
import { NO_LISTENER } from "../exchange.ts";

/** Status messages are truncated, so that the trailers fit every client's header size limit. */
const STATUS_CHARACTERS_MAX = 1024;

/** A response up to this size may exceed the buffer limits, because it may acknowledge a write. */
const SMALL_BYTES = 1024;
/** A larger message is queued only after checking the memory use of all connections. */
const LARGE_BYTES = 64 * 1024;

const NO_CHUNKS: readonly Uint8Array[] = [];

const encoder = new TextEncoder();

export class GrpcStream extends Http2Stream implements GrpcCall {
  tally: GrpcCall["tally"] = null;
  #listener: GrpcListener = NO_LISTENER;
  /** Null as long as every DATA frame has contained exactly one message. */
  #reader: MessageReader | null = null;
  #hasSentHeaders = false;
  #status = 0;
  #statusText = "";

  listen(listener: GrpcListener): void {
    this.#listener = listener;
  }

  /** Fails the call instead if the client has too much unread data. */
  send(message: Uint8Array, rest: readonly Uint8Array[] = NO_CHUNKS): void {
    if (this.isResponseFinished) return;
    let messageBytes = message.length;
    for (const { length } of rest) messageBytes += length;
    const unreadBytes = this.sender.heldBytes;
    const mayWait = messageBytes <= SMALL_BYTES && this.queue.length === 0;
    const isTooMuch = unreadBytes > WRITE_BUFFER_BYTES_MAX ||
      (unreadBytes > 0 && messageBytes > LARGE_BYTES && this.owner.isMemoryFull);
    if (isTooMuch && !mayWait) {
      // Clients do not assume after UNAVAILABLE that the request had no effect.
      const reason = `The client has not read ${unreadBytes} bytes of responses`;
      return this.refuse(GRPC_STATUS.unavailable, reason);
    }
    if (this.heldBytes > 0 && !this.hasRequestEnded) {
      this.owner.releaseBuffered(this, this.#partialBytes);
    }
    if (!this.#hasSentHeaders) {
      this.#hasSentHeaders = true;
      this.sender.beginHeaders();
      this.sender.headers.writeGrpcStart();
      this.sender.endHeaders(this.id, false);
    }
    if (this.tally !== null) this.tally.traffic.sentBytes += messageBytes;
    this.sender.sendMessage(this, messageBytes, message, rest);
  }

  finish(status: number, message = ""): void {
    if (this.isResponseFinished) return;
    this.tally?.end(status);
    this.#status = status;
    this.#statusText = message;
    this.finishAfterQueue();
  }

  override get expectedBytes(): number {
    return this.#reader?.announcedBytes ?? 0;
  }

  override onBodyData(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start - MESSAGE_HEADER_BYTES;
    const isSingle = this.#reader === null && length >= 0 && bytes[start] === 0 &&
      getUint32BigEndian(bytes, start + 1) === length;
    if (isSingle) return this.#deliver(bytes.subarray(start + MESSAGE_HEADER_BYTES, end));
    const reader = this.#reader ??= new MessageReader();
    reader.push(bytes, start, end);
    try {
      for (let message = reader.next(); message !== null; message = reader.next()) {
        this.#deliver(message);
        if (this.isResponseFinished) return;
      }
    } catch (error) {
      if (!(error instanceof UnreadableMessage)) throw error;
      this.refuse(error.status, error.message);
    }
  }

  override onRequestEnd(): void {
    if (this.#partialBytes === 0) return this.#listener.ended();
    this.refuse(GRPC_STATUS.internal, "The last message is truncated");
  }

  override cancelled(): void {
    this.tally?.end(GRPC_STATUS.cancelled);
    this.#listener.cancelled();
  }

  override drained(): void {
    this.#listener.drained();
  }

  override refuse(status: GrpcStatus, message: string): void {
    if (this.isResponseFinished) return;
    this.finish(status, message);
    this.#listener.cancelled();
  }

  #deliver(message: Uint8Array): void {
    this.hasMessage = true;
    if (this.tally !== null) this.tally.traffic.receivedBytes += message.length;
    this.#listener.message(message);
  }

  get #partialBytes(): number {
    return this.#reader?.partialBytes ?? 0;
  }

  protected override writeEnd(): void {
    const { headers } = this.sender;
    this.sender.beginHeaders();
    if (!this.#hasSentHeaders) headers.writeGrpcStart();
    headers.writeGrpcEnd(
      this.#status,
      this.#statusText === "" ? "" : encodeStatusText(this.#statusText),
    );
    this.sender.endHeaders(this.id, true);
    this.owner.onResponseEnd(this);
  }
}

/** Truncates and percent-encodes a text for the `grpc-message` trailer. */
function encodeStatusText(text: string): string {
  const bytes = encoder.encode(text.slice(0, STATUS_CHARACTERS_MAX));
  return Array.from(
    bytes,
    (byte) =>
      byte >= 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`,
  ).join("");
}
