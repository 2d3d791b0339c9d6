/**
 * The reader of the messages of gRPC in the data of a stream. Each has five bytes in front: whether
 * it is compressed, and its length.
 *
 * @module
 */
import { getUint32BigEndian } from "../../../../base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../../base/limits.ts";
import { GRPC_STATUS, type GrpcStatus } from "../grpc_status.ts";

/** The bytes in front of a message. */
export const MESSAGE_HEADER_BYTES = 5;

/** What is allocated at first for a message that spans frames. */
const ASSEMBLY_BYTES_MIN = 1024;

/** A message cannot be taken; its call ends with `status`. */
export class UnreadableMessage extends Error {
  /** Stable, also where class names are minified. */
  override readonly name = "UnreadableMessage";
  /** That of gRPC. */
  readonly status: GrpcStatus;

  /** Creates the error; the client is told `message`. */
  constructor(status: GrpcStatus, message: string) {
    super(message);
    this.status = status;
  }
}

const NOTHING = new Uint8Array(0);

/** Puts together what spans frames, in time and memory that are linear in what has come. */
export class MessageReader {
  #bytes: Uint8Array = NOTHING;
  #at = 0;
  #end = 0;
  /** The message that has begun, with its header. */
  #partial: Uint8Array = NOTHING;
  #partialBytes = 0;

  /** What has come of a message that is not whole. */
  get partialBytes(): number {
    return this.#partialBytes;
  }

  /** Takes what has come, once `next` has found no more. */
  push(bytes: Uint8Array, start: number, end: number): void {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  /** The next message, or null if more has to come. Throws an {@linkcode UnreadableMessage}. */
  next(): Uint8Array | null {
    const left = this.#end - this.#at;
    if (this.#partialBytes === 0 && left >= MESSAGE_HEADER_BYTES) {
      const end = this.#at + MESSAGE_HEADER_BYTES + lengthAt(this.#bytes, this.#at);
      if (end <= this.#end) {
        const message = this.#bytes.subarray(this.#at + MESSAGE_HEADER_BYTES, end);
        this.#at = end;
        return message;
      }
    }
    if (!this.#fill(MESSAGE_HEADER_BYTES)) return null;
    const wantedBytes = MESSAGE_HEADER_BYTES + lengthAt(this.#partial, 0);
    if (!this.#fill(wantedBytes)) return null;
    const message = this.#partial.subarray(MESSAGE_HEADER_BYTES, wantedBytes);
    this.#partial = NOTHING;
    this.#partialBytes = 0;
    return message;
  }

  /** Copies until so many bytes of the message are there; false if too few have come. */
  #fill(wantedBytes: number): boolean {
    const count = Math.min(wantedBytes - this.#partialBytes, this.#end - this.#at);
    if (count <= 0) return this.#partialBytes >= wantedBytes;
    const filledBytes = this.#partialBytes + count;
    if (filledBytes > this.#partial.length) {
      // Twice what has come: a header alone makes nobody allocate what it announces.
      const capacity = Math.max(2 * filledBytes, ASSEMBLY_BYTES_MIN);
      const grown = new Uint8Array(Math.min(Math.max(wantedBytes, MESSAGE_HEADER_BYTES), capacity));
      grown.set(this.#partial.subarray(0, this.#partialBytes));
      this.#partial = grown;
    }
    this.#partial.set(this.#bytes.subarray(this.#at, this.#at + count), this.#partialBytes);
    this.#partialBytes = filledBytes;
    this.#at += count;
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
