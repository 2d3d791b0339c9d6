/**
 * A minimal gRPC client over HTTP/2, for unary calls and watch streams. A load generator must use
 * less CPU than the server, and the runtime's HTTP/2 client uses several times more than this one.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { connect as connectTls } from "node:tls";
import { getUint32BigEndian, joinBytes, putUint32BigEndian } from "../../../src/base/bytes.ts";
import {
  Flag,
  type Frame,
  FRAME_HEADER_BYTES,
  FrameReader,
  FrameType,
  PAYLOAD_BYTES_MAX,
  PREFACE,
} from "../../../src/server/gateways/http/http2/frames.ts";
import { HeaderReader } from "../../../src/server/gateways/http/http2/header_reader.ts";
import {
  DEFAULT_WINDOW_BYTES,
  WINDOW_BYTES_MAX,
} from "../../../src/server/gateways/http/http2/http2_sender.ts";
import { OpenStreams } from "../../../src/server/gateways/http/http2/http2_stream.ts";
import { ByteBuilder } from "../../../src/wire/format/byte_builder.ts";
import { tlsOption } from "../../../tests/e2e/kit/tls_everywhere.ts";
import { RequestHeaders } from "./request_headers.ts";

/** The gRPC message prefix: a compression flag and the length. */
const PREFIX_BYTES = 5;
const INITIAL_WINDOW_SIZE = 4;
const NO_BYTES = new Uint8Array(0);

/** The default TLS certificate directory, or undefined if the benchmark runs without TLS. */
const defaultDirectory = process.env["RAFT_TLS_DIR"] ?? tlsOption.tls?.directory;

interface Callbacks {
  readonly answered: (message: Uint8Array) => void;
  readonly failed: (error: Error) => void;
}

interface Call extends Callbacks {
  readonly id: number;
  readonly isUnary: boolean;
  /** Called for each message of a streaming response. */
  readonly heard: (message: Uint8Array) => void;
  /** The stream's remaining flow control window, in bytes. */
  window: number;
  /** Bytes that wait for the stream window or the connection window. */
  unsent: Uint8Array;
  /** The received chunks of an incomplete message. */
  arrived: Uint8Array[];
}

/** Requests from one event loop turn share one socket write. */
export class GrpcConnection {
  readonly #socket: Socket;
  readonly #connectEvent: "connect" | "secureConnect";
  readonly #headers: RequestHeaders;
  readonly #builder = new ByteBuilder();
  readonly #frames = new FrameReader();
  readonly #headerReader = new HeaderReader();
  readonly #calls = new OpenStreams<Call>();
  /** Calls with unsent bytes, in order. */
  readonly #waiting = new Set<Call>();
  #nextId = 1;
  #window = DEFAULT_WINDOW_BYTES;
  #windowFirst = DEFAULT_WINDOW_BYTES;
  #receivedBytes = 0;
  #isFlushScheduled = false;

  /** Starts to connect. Calls can be made immediately. */
  constructor(address: string, directory: string | undefined = defaultDirectory) {
    const [host, port] = address.split(":");
    const target = { host: host!, port: Number(port), noDelay: true };
    this.#socket = directory === undefined
      ? connect(target)
      : connectTls({ ...target, ...readCertificates(directory), ALPNProtocols: ["h2"] });
    this.#connectEvent = directory === undefined ? "connect" : "secureConnect";
    this.#headers = new RequestHeaders(directory === undefined ? "http" : "https", address);
    this.#socket.on("data", (chunk: Uint8Array) => this.#read(chunk));
    // The "close" handler fails the pending calls.
    this.#socket.on("error", () => {});
    this.#socket.on("close", () => this.#end());
    this.#builder.append(PREFACE);
    const at = this.#frame(FrameType.settings, 0, 0, 6);
    this.#builder.bytes[at + 1] = INITIAL_WINDOW_SIZE;
    putUint32BigEndian(this.#builder.bytes, at + 2, WINDOW_BYTES_MAX);
    this.#growWindow(0, WINDOW_BYTES_MAX - DEFAULT_WINDOW_BYTES);
  }

  connected(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.once(this.#connectEvent, resolve);
      this.#socket.once("error", reject);
    });
  }

  /** Makes a unary call, such as `/etcdserverpb.KV/Put`. Exactly one callback is called, once. */
  call(
    { path, message }: { readonly path: string; readonly message: Uint8Array },
    answer: Callbacks,
  ): void {
    if (this.#socket.destroyed) {
      // Report the failure asynchronously, like every other failure.
      queueMicrotask(() => answer.failed(new Error(`${path}: the connection is gone`)));
      return;
    }
    this.#send(this.#begin(path, { ...answer, heard: () => {}, isUnary: true }), message);
  }

  /** Opens a bidirectional stream and returns a function that sends a message. */
  open(path: string, heard: (message: Uint8Array) => void): (message: Uint8Array) => void {
    const nobody = { answered: () => {}, failed: () => {} };
    const call = this.#begin(path, { ...nobody, heard, isUnary: false });
    return (message) => this.#send(call, message);
  }

  /** Pending calls fail. */
  close(): void {
    this.#socket.destroy();
  }

  #begin(path: string, parts: Pick<Call, "answered" | "failed" | "heard" | "isUnary">): Call {
    const call = {
      ...parts,
      id: this.#nextId,
      window: this.#windowFirst,
      unsent: NO_BYTES,
      arrived: [],
    };
    this.#nextId += 2;
    this.#calls.add(call);
    const block = this.#headers.block(path);
    const at = this.#frame(FrameType.headers, Flag.endHeaders, call.id, block.length);
    this.#builder.bytes.set(block, at);
    return call;
  }

  #send(call: Call, message: Uint8Array): void {
    const length = PREFIX_BYTES + message.length;
    const mayPass = call.unsent.length === 0 && length <= PAYLOAD_BYTES_MAX &&
      length <= call.window && length <= this.#window;
    if (mayPass) {
      const at = this.#data(call, length, call.isUnary);
      putUint32BigEndian(this.#builder.bytes, at + 1, message.length);
      this.#builder.bytes.set(message, at + PREFIX_BYTES);
      return;
    }
    const prefix = new Uint8Array(PREFIX_BYTES);
    putUint32BigEndian(prefix, 1, message.length);
    call.unsent = joinBytes([call.unsent, prefix, message]);
    this.#waiting.add(call);
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    for (const call of this.#waiting) {
      while (call.unsent.length > 0) {
        const bytesMax = Math.min(PAYLOAD_BYTES_MAX, call.window, this.#window);
        if (bytesMax <= 0) break;
        const chunk = call.unsent.subarray(0, bytesMax);
        call.unsent = call.unsent.subarray(chunk.length);
        const at = this.#data(call, chunk.length, call.isUnary && call.unsent.length === 0);
        this.#builder.bytes.set(chunk, at);
      }
      if (call.unsent.length === 0) this.#waiting.delete(call);
      if (this.#window <= 0) return;
    }
  }

  /** Starts a DATA frame and returns the offset of its payload. */
  #data(call: Call, length: number, isEnd: boolean): number {
    call.window -= length;
    this.#window -= length;
    return this.#frame(FrameType.data, isEnd ? Flag.endStream : 0, call.id, length);
  }

  #growWindow(streamId: number, bytes: number): void {
    const at = this.#frame(FrameType.windowUpdate, 0, streamId, 4);
    putUint32BigEndian(this.#builder.bytes, at, bytes);
  }

  /** Starts a frame and returns the offset of its payload. */
  #frame(type: number, flags: number, streamId: number, length: number): number {
    const at = this.#builder.reserve(FRAME_HEADER_BYTES + length);
    const { bytes } = this.#builder;
    bytes[at] = length >>> 16;
    bytes[at + 1] = length >>> 8;
    bytes[at + 2] = length;
    bytes[at + 3] = type;
    bytes[at + 4] = flags;
    putUint32BigEndian(bytes, at + 5, streamId);
    if (!this.#isFlushScheduled) {
      this.#isFlushScheduled = true;
      setImmediate(() => {
        this.#isFlushScheduled = false;
        this.#socket.write(this.#builder.take());
      });
    }
    return at + FRAME_HEADER_BYTES;
  }

  #read(chunk: Uint8Array): void {
    this.#frames.push(chunk);
    for (let frame = this.#frames.next(); frame !== null; frame = this.#frames.next()) {
      this.#take(frame);
    }
  }

  #take(frame: Frame): void {
    const { type, flags, streamId, bytes, start, end } = frame;
    const call = streamId === 0 ? null : this.#calls.get(streamId);
    switch (type) {
      case FrameType.data:
        return this.#takeData(call, bytes.subarray(start, end));
      case FrameType.headers: {
        const { fields } = this.#headerReader.read(bytes, start, end);
        if ((flags & Flag.endStream) === 0 || call === null) return;
        const field = (name: string) => fields.find((one) => one.name === name)?.value;
        const [status, reason] = [field("grpc-status"), field("grpc-message")];
        return this.#finish(call, status === "0" ? null : `status ${status}: ${reason}`);
      }
      case FrameType.resetStream:
        return call === null ? undefined : this.#finish(call, "the server has reset it");
      case FrameType.settings:
        return (flags & Flag.ack) === 0 ? this.#takeSettings(frame) : undefined;
      case FrameType.ping: {
        if ((flags & Flag.ack) !== 0) return;
        const at = this.#frame(FrameType.ping, Flag.ack, 0, end - start);
        this.#builder.bytes.set(bytes.subarray(start, end), at);
        return;
      }
      case FrameType.windowUpdate: {
        const more = getUint32BigEndian(bytes, start);
        if (streamId === 0) this.#window += more;
        else if (call !== null) call.window += more;
        if (this.#waiting.size > 0) this.#sendWaiting();
      }
    }
  }

  #takeData(call: Call | null, data: Uint8Array): void {
    this.#receivedBytes += data.length;
    if (this.#receivedBytes > WINDOW_BYTES_MAX / 2) {
      this.#growWindow(0, this.#receivedBytes);
      this.#receivedBytes = 0;
    }
    if (call === null) return;
    call.arrived.push(data);
    if (call.isUnary) return;
    if (data.length > 0) this.#growWindow(call.id, data.length);
    const arrived = joined(call.arrived);
    let at = 0;
    while (arrived.length - at >= PREFIX_BYTES) {
      const messageEnd = at + PREFIX_BYTES + getUint32BigEndian(arrived, at + 1);
      if (messageEnd > arrived.length) break;
      call.heard(arrived.subarray(at + PREFIX_BYTES, messageEnd));
      at = messageEnd;
    }
    call.arrived = [arrived.subarray(at)];
  }

  #takeSettings({ bytes, start, end }: Frame): void {
    for (let at = start; at < end; at += 6) {
      if (bytes[at + 1] !== INITIAL_WINDOW_SIZE) continue;
      const first = getUint32BigEndian(bytes, at + 2);
      for (const call of this.#calls.values()) call.window += first - this.#windowFirst;
      this.#windowFirst = first;
    }
    this.#frame(FrameType.settings, Flag.ack, 0, 0);
    this.#sendWaiting();
  }

  #finish(call: Call, failure: string | null): void {
    this.#calls.delete(call);
    if (call.unsent.length > 0) this.#waiting.delete(call);
    if (failure === null) call.answered(joined(call.arrived).subarray(PREFIX_BYTES));
    else call.failed(new Error(`The call failed: ${failure}`));
  }

  #end(): void {
    for (const call of this.#calls.values()) this.#finish(call, "the connection ended");
  }
}

function joined(chunks: readonly Uint8Array[]): Uint8Array {
  return chunks.length === 1 ? chunks[0]! : joinBytes(chunks);
}

function readCertificates(from: string) {
  const read = (name: string): string => readFileSync(join(from, name), "utf8");
  return { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
}
