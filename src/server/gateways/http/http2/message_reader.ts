/**
 * Splits the data of an HTTP/2 stream into gRPC messages. Each message has a five-byte prefix: a
 * compression flag and the message length.
 *
 * @module
 */
import { getUint32BigEndian } from "../../../../base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../../base/limits.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";

export const MESSAGE_HEADER_BYTES = 5;

/** Initial buffer size for a message that spans frames. */
const ASSEMBLY_BYTES_MIN = 1024;

/** Thrown if a message is compressed or too large. The call then ends with `status`. */
export class UnreadableMessage extends Error {
  override readonly name = "UnreadableMessage";
  readonly status: GrpcStatus;

  constructor(status: GrpcStatus, message: string) {
    super(message);
    this.status = status;
  }
}

const NO_BYTES = new Uint8Array(0);

/** Time and memory are linear in the number of bytes received. */
export class MessageReader {
  #inputChunk: Uint8Array = NO_BYTES;
  #readOffset = 0;
  #end = 0;
  /** Buffer for an incomplete message, including its prefix. */
  #partialMessage: Uint8Array = NO_BYTES;
  #partialBytes = 0;

  get partialBytes(): number {
    return this.#partialBytes;
  }

  /** The size in the prefix of the incomplete message, or 0. */
  get announcedBytes(): number {
    const hasPrefix = this.#partialBytes >= MESSAGE_HEADER_BYTES;
    return hasPrefix ? getUint32BigEndian(this.#partialMessage, 1) : 0;
  }

  /** Call this only after `next` has returned null. */
  push(bytes: Uint8Array, start: number, end: number): void {
    this.#inputChunk = bytes;
    this.#readOffset = start;
    this.#end = end;
  }

  /** Returns null if more input is needed. May throw {@linkcode UnreadableMessage}. */
  next(): Uint8Array | null {
    const left = this.#end - this.#readOffset;
    if (this.#partialBytes === 0 && left >= MESSAGE_HEADER_BYTES) {
      const end = this.#readOffset + MESSAGE_HEADER_BYTES +
        lengthAt(this.#inputChunk, this.#readOffset);
      if (end <= this.#end) {
        const message = this.#inputChunk.subarray(this.#readOffset + MESSAGE_HEADER_BYTES, end);
        this.#readOffset = end;
        return message;
      }
    }
    if (!this.#fillPartialMessage(MESSAGE_HEADER_BYTES)) return null;
    const wantedBytes = MESSAGE_HEADER_BYTES + lengthAt(this.#partialMessage, 0);
    if (!this.#fillPartialMessage(wantedBytes)) return null;
    const message = this.#partialMessage.subarray(MESSAGE_HEADER_BYTES, wantedBytes);
    this.#partialMessage = NO_BYTES;
    this.#partialBytes = 0;
    return message;
  }

  /** Returns true once the incomplete message has `wantedBytes` bytes. */
  #fillPartialMessage(wantedBytes: number): boolean {
    const count = Math.min(wantedBytes - this.#partialBytes, this.#end - this.#readOffset);
    if (count <= 0) return this.#partialBytes >= wantedBytes;
    const filledBytes = this.#partialBytes + count;
    if (filledBytes > this.#partialMessage.length) {
      // Grow by doubling the bytes received. Never allocate from the untrusted length prefix.
      const capacity = Math.max(2 * filledBytes, ASSEMBLY_BYTES_MIN);
      const grown = new Uint8Array(Math.min(Math.max(wantedBytes, MESSAGE_HEADER_BYTES), capacity));
      grown.set(this.#partialMessage.subarray(0, this.#partialBytes));
      this.#partialMessage = grown;
    }
    this.#partialMessage.set(
      this.#inputChunk.subarray(this.#readOffset, this.#readOffset + count),
      this.#partialBytes,
    );
    this.#partialBytes = filledBytes;
    this.#readOffset += count;
    return filledBytes >= wantedBytes;
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  if (bytes[at] !== 0) {
    throw new UnreadableMessage(
      GRPC_STATUS.unimplemented,
      "Compressed messages are not supported: disable compression in the client",
    );
  }
  const length = getUint32BigEndian(bytes, at + 1);
  if (length <= FRAME_BYTES_MAX) return length;
  const message = `A message has ${length} bytes, expected at most ${FRAME_BYTES_MAX}`;
  throw new UnreadableMessage(GRPC_STATUS.resourceExhausted, message);
}
