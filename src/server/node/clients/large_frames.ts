/**
 * Applies the node's admission of large requests (port/large_requests.ts) to one connection in the
 * native protocol. It decides while the frame is still arriving. The rest of a rejected
 * frame is then discarded, so that it takes no memory.
 *
 * @module
 */
import { getUint32, getUint64 } from "../../../base/bytes.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import {
  CHECKSUM_OFFSET,
  FRAME_HEADER_BYTES,
  type FrameDecoder,
} from "../../../wire/format/frame.ts";
import { ID_OFFSET } from "../../../wire/format/hot_frame.ts";
import type { LargeRequest, LargeRequests } from "../port/large_requests.ts";

/** A client sends a rejected request again at once, so a delayed rejection limits it to this rate. */
const RETRY_BYTES_PER_MS = 16 * 1024;

interface RejectedFrame {
  readonly frameBytes: number;
  readonly correlationId: number;
  readonly reason: string;
  readonly storedChecksum: number;
  /** The checksum of the bytes so far. */
  checksum: number;
  remainingBytes: number;
}

export class LargeFrames {
  readonly #clock: Clock;
  readonly #largeRequests: LargeRequests;
  readonly #onRejected: (correlationId: number, reason: string) => void;
  /** By correlation id. */
  readonly #admitted = new Map<number, LargeRequest>();
  #rejected: RejectedFrame | null = null;

  constructor(
    clock: Clock,
    largeRequests: LargeRequests,
    onRejected: (correlationId: number, reason: string) => void,
  ) {
    this.#clock = clock;
    this.#largeRequests = largeRequests;
    this.#onRejected = onRejected;
  }

  get isDiscarding(): boolean {
    return this.#rejected !== null;
  }

  /** Admits or rejects the large incomplete frame of the decoder. */
  onPartialFrame(decoder: FrameDecoder): void {
    const start = decoder.partialFrame;
    // Only a third-party client can put the correlation id elsewhere.
    if (!hasUsualLayout(start)) return;
    const correlationId = getUint64(start, ID_OFFSET);
    const frameBytes = FRAME_HEADER_BYTES + 8 * getUint32(start, 4);
    const request = this.#admitted.get(correlationId) ?? this.#largeRequests.admit(frameBytes);
    if (typeof request !== "string") {
      this.#admitted.set(correlationId, request);
      return request.received(start.length);
    }
    const storedChecksum = getUint32(start, CHECKSUM_OFFSET);
    const checksum = crc32(start.fill(0, CHECKSUM_OFFSET, CHECKSUM_OFFSET + 4));
    const remainingBytes = frameBytes - start.length;
    this.#rejected = {
      frameBytes,
      correlationId,
      reason: request,
      storedChecksum,
      checksum,
      remainingBytes,
    };
    decoder.dropPartialFrame();
  }

  /**
   * Returns the part of the chunk that follows the rejected frame. The rejection is reported only
   * after the checksum has proved the correlation id.
   *
   * @throws {ProtocolError} If the checksum does not match.
   */
  discard(chunk: Uint8Array): Uint8Array {
    const frame = this.#rejected!;
    const discarded = chunk.subarray(0, frame.remainingBytes);
    frame.checksum = crc32(discarded, frame.checksum);
    frame.remainingBytes -= discarded.length;
    if (frame.remainingBytes === 0) {
      if (frame.checksum !== frame.storedChecksum) {
        throw new ProtocolError("Checksum mismatch in a large message");
      }
      this.#rejected = null;
      const reject = (): void => this.#onRejected(frame.correlationId, frame.reason);
      this.#clock.setTimer(reject, frame.frameBytes / RETRY_BYTES_PER_MS);
    }
    return chunk.subarray(discarded.length);
  }

  /** Admits a request whose frame is complete. Returns the reason for its rejection, or null. */
  admit(correlationId: number, bytes: number): string | null {
    const request = this.#admitted.get(correlationId) ?? this.#largeRequests.admit(bytes);
    if (typeof request === "string") return request;
    this.#admitted.set(correlationId, request);
    return null;
  }

  release(correlationId: number): void {
    this.#admitted.get(correlationId)?.release();
    this.#admitted.delete(correlationId);
  }

  close(): void {
    for (const correlationId of this.#admitted.keys()) this.release(correlationId);
  }
}

/** True if the root struct directly follows its pointer, and is large enough to have the id. */
function hasUsualLayout(frame: Uint8Array): boolean {
  const dataWords = getUint32(frame, FRAME_HEADER_BYTES + 4) & 0xffff;
  return getUint32(frame, FRAME_HEADER_BYTES) === 0 && CHECKSUM_OFFSET + 8 * dataWords > ID_OFFSET;
}
