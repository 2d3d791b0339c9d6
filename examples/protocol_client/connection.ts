/** A TCP connection to one node. It sends one message at a time, and waits for the response. */
import { Message } from "capnp-ts";
import { Buffer } from "node:buffer";
import { connect, type Socket } from "node:net";
import { crc32 } from "node:zlib";
import { ClientMessage } from "./generated/client.ts";

const WORD_BYTES = 8;
/** The segment table has two 32-bit numbers: zero, and the length of the only segment in words. */
const SEGMENT_TABLE_BYTES = 8;
/** The checksum is the first field after the root pointer. */
const CHECKSUM_OFFSET = SEGMENT_TABLE_BYTES + WORD_BYTES;
const FRAME_BYTES_MAX = 16 * 1024 * 1024;

/** Another attempt may succeed. The failed attempt may have been applied. */
export class RetryableError extends Error {
  /** The node to try next, or "" if the leader is unknown. */
  readonly leaderAddress: string;

  constructor(message: string, leaderAddress = "") {
    super(message);
    this.leaderAddress = leaderAddress;
  }
}

export class Connection {
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  #received = Buffer.alloc(0);
  /** The handshake has the id 0, and the requests count from 1. */
  #nextRequestId = 0n;

  constructor(address: string, timeoutMs: number) {
    const { hostname, port } = new URL(`tcp://${address}`);
    const host = hostname.replace(/[[\]]/g, ""); // An IPv6 address is written in brackets.
    this.#socket = connect({ host, port: Number(port), noDelay: true });
    this.#socket.setTimeout(timeoutMs, () => this.#socket.destroy(new Error("timed out")));
    this.#chunks = this.#socket[Symbol.asyncIterator]();
  }

  /** Sends the message that `fill` writes, and returns the response. */
  async send(fill: (request: ClientMessage) => void): Promise<ClientMessage> {
    const requestId = this.#nextRequestId++;
    const message = new Message();
    const request = message.initRoot(ClientMessage);
    request.setRequestId(requestId);
    fill(request);
    // The checksum covers the whole frame, in which the checksum field is still zero.
    request.setChecksum(crc32(toFrame(message)));
    const frame = toFrame(message);
    if (frame.length > FRAME_BYTES_MAX) {
      throw new Error(`The request is too large: the limit is ${FRAME_BYTES_MAX} bytes`);
    }
    this.#socket.write(frame);

    while (true) {
      const response = decodeFrame(await this.#readFrame());
      // Skip keepalives, and the `shutdown` error before a node disconnects. Both have the id 0.
      if (response.getRequestId() === requestId) return response;
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  async #readFrame(): Promise<Buffer> {
    await this.#receiveAtLeast(SEGMENT_TABLE_BYTES);
    const length = SEGMENT_TABLE_BYTES + this.#received.readUInt32LE(4) * WORD_BYTES;
    if (this.#received.readUInt32LE(0) !== 0 || length > FRAME_BYTES_MAX) {
      throw new Error("The response is not a frame: use the node's main port, without TLS");
    }
    await this.#receiveAtLeast(length);
    const frame = this.#received.subarray(0, length);
    this.#received = this.#received.subarray(length);
    return frame;
  }

  /** TCP can split a frame into several chunks, or join several frames in one chunk. */
  async #receiveAtLeast(length: number): Promise<void> {
    while (this.#received.length < length) {
      const chunk = await this.#chunks.next().catch((error: Error) => {
        throw new RetryableError(`The connection failed: ${error.message}`);
      });
      if (chunk.done) throw new RetryableError("The node closed the connection");
      this.#received = Buffer.concat([this.#received, chunk.value]);
    }
  }
}

function toFrame(message: Message): Uint8Array {
  return new Uint8Array(message.toArrayBuffer());
}

/** Verifies the checksum first, so that damaged bytes are never parsed. */
function decodeFrame(frame: Buffer): ClientMessage {
  const checksum = frame.readUInt32LE(CHECKSUM_OFFSET);
  frame.writeUInt32LE(0, CHECKSUM_OFFSET);
  if (crc32(frame) !== checksum) throw new RetryableError("A response is damaged");
  return fromFlatBytes(frame.subarray(SEGMENT_TABLE_BYTES)).getRoot(ClientMessage);
}

/** The messages of kv.capnp are flat: they have one segment, and no segment table. */
export function toFlatBytes(message: Message): Uint8Array {
  return toFrame(message).subarray(SEGMENT_TABLE_BYTES);
}

export function fromFlatBytes(bytes: Uint8Array): Message {
  const isPacked = false;
  const isSingleSegment = true;
  return new Message(new Uint8Array(bytes).buffer, isPacked, isSingleSegment);
}
