/**
 * A minimal gRPC client for the etcd API, with one call per HTTP/2 connection. It can simulate a
 * busy application that stops reading.
 *
 * @module
 */
import { putUint32BigEndian } from "../../../base/bytes.ts";
import {
  Flag,
  FRAME_HEADER_BYTES,
  FrameReader,
  FrameType,
  PREFACE,
} from "../../../server/gateways/http/http2/frames.ts";
import { HeaderReader } from "../../../server/gateways/http/http2/header_reader.ts";
import {
  MESSAGE_HEADER_BYTES,
  MessageReader,
} from "../../../server/gateways/http/http2/message_reader.ts";
import type { ByteStream, ByteStreamHandler } from "../../../base/runtime/runtime.ts";
import { fromByteString } from "../../../base/text/byte_string.ts";
import { decodeMessage, encodeMessage } from "../../../wire/protobuf/binary.ts";
import type { MessageType, Sendable } from "../../../wire/protobuf/message_type.ts";

const STREAM = 1;
const NO_BYTES = new Uint8Array(0);

export interface EtcdCallOptions<Request, Response> {
  /** The service and method, such as `etcdserverpb.Watch/Watch`. */
  readonly path: string;
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  /** The initial flow control window of the stream, in bytes. Default: the HTTP/2 default. */
  readonly windowBytes?: number;
  readonly onResponse: (response: Response) => void;
  /** The last callback. `status` is the gRPC status code, or null if the call was aborted. */
  readonly onEnd: (status: number | null) => void;
}

export class EtcdCall<Request, Response> implements ByteStreamHandler {
  readonly #stream: ByteStream;
  readonly #options: EtcdCallOptions<Request, Response>;
  readonly #frameReader = new FrameReader();
  readonly #headerReader = new HeaderReader();
  readonly #messageReader = new MessageReader();
  #unreadBytes = 0;
  #isReading = true;
  #hasEnded = false;

  /** `stream` must be a new connection that is used only for this call. */
  constructor(stream: ByteStream, options: EtcdCallOptions<Request, Response>) {
    this.#stream = stream;
    this.#options = options;
    stream.start(this);
    stream.write(PREFACE.slice());
    const { path, windowBytes } = options;
    this.#sendFrame(
      FrameType.settings,
      0,
      windowBytes === undefined ? NO_BYTES : encodeWindowSetting(windowBytes),
    );
    const headers = {
      ":method": "POST",
      ":scheme": "http",
      ":path": `/${path}`,
      ":authority": "node",
      "content-type": "application/grpc",
      te: "trailers",
    };
    // Encode each header as an HPACK literal. Names and values must be shorter than 127 bytes.
    const block = Object.entries(headers).map(([name, value]) =>
      `\0${String.fromCharCode(name.length)}${name}${String.fromCharCode(value.length)}${value}`
    );
    this.#sendFrame(FrameType.headers, STREAM, fromByteString(block.join("")), Flag.endHeaders);
  }

  /** Sends a request message, which must fit into one frame. */
  send(request: Sendable<Request>, { isLast = false }: { readonly isLast?: boolean } = {}): void {
    const message = encodeMessage(this.#options.request, request);
    const bytes = new Uint8Array(MESSAGE_HEADER_BYTES + message.length);
    putUint32BigEndian(bytes, 1, message.length);
    bytes.set(message, MESSAGE_HEADER_BYTES);
    this.#sendFrame(FrameType.data, STREAM, bytes, isLast ? Flag.endStream : 0);
  }

  /** While this is false, the client sends no flow control window updates. */
  set isReading(isReading: boolean) {
    this.#isReading = isReading;
    if (isReading) this.#updateWindow();
  }

  abort(): void {
    this.#stream.destroy();
    this.#end(null);
  }

  data(chunk: Uint8Array): void {
    this.#frameReader.push(chunk);
    for (let frame = this.#frameReader.next(); frame !== null; frame = this.#frameReader.next()) {
      const { type, flags, streamId, bytes, start, end } = frame;
      const isEnd = streamId === STREAM && (flags & Flag.endStream) !== 0;
      if (type === FrameType.data) this.#readMessages(bytes, start, end);
      else if (type === FrameType.headers) {
        const { fields } = this.#headerReader.read(bytes, start, end);
        const status = fields.find(({ name }) => name === "grpc-status");
        if (isEnd) return this.#end(Number(status?.value));
      } else if (type === FrameType.resetStream) return this.#end(null);
      else if (type === FrameType.ping && (flags & Flag.ack) === 0) {
        this.#sendFrame(FrameType.ping, 0, bytes.slice(start, end), Flag.ack);
      } else if (type === FrameType.settings && (flags & Flag.ack) === 0) {
        this.#sendFrame(FrameType.settings, 0, NO_BYTES, Flag.ack);
      }
      if (this.#hasEnded) return;
    }
  }

  closed(): void {
    this.#end(null);
  }

  #readMessages(bytes: Uint8Array, start: number, end: number): void {
    this.#unreadBytes += end - start;
    this.#messageReader.push(bytes, start, end);
    for (let next = this.#messageReader.next(); next !== null; next = this.#messageReader.next()) {
      this.#options.onResponse(decodeMessage(this.#options.response, next));
      if (this.#hasEnded) return;
    }
    if (this.#isReading) this.#updateWindow();
  }

  #updateWindow(): void {
    if (this.#unreadBytes === 0 || this.#hasEnded) return;
    const count = new Uint8Array(4);
    putUint32BigEndian(count, 0, this.#unreadBytes);
    this.#unreadBytes = 0;
    for (const streamId of [0, STREAM]) this.#sendFrame(FrameType.windowUpdate, streamId, count);
  }

  #sendFrame(type: number, streamId: number, payload: Uint8Array, flags = 0): void {
    const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
    putUint32BigEndian(frame, 0, payload.length * 256 + type);
    frame[4] = flags;
    putUint32BigEndian(frame, 5, streamId);
    frame.set(payload, FRAME_HEADER_BYTES);
    this.#stream.write(frame);
  }

  #end(status: number | null): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#stream.close();
    this.#options.onEnd(status);
  }
}

/** Encodes the HTTP/2 setting SETTINGS_INITIAL_WINDOW_SIZE. */
function encodeWindowSetting(bytes: number): Uint8Array {
  const setting = new Uint8Array(6);
  setting[1] = 4;
  putUint32BigEndian(setting, 2, bytes);
  return setting;
}
