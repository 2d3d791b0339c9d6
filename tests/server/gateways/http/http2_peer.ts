import { getUint32BigEndian, joinBytes, putUint32BigEndian } from "../../../../src/base/bytes.ts";
import type {
  GrpcCall,
  GrpcListener,
  HttpExchange,
  HttpOptions,
} from "../../../../src/server/gateways/http/calls.ts";
import { HttpConnection } from "../../../../src/server/gateways/http/connection.ts";
import { Flag, FrameType, PREFACE } from "../../../../src/server/gateways/http/http2/frames.ts";
import { HeaderReader } from "../../../../src/server/gateways/http/http2/header_reader.ts";
import { LimitReports } from "../../../../src/core/driver/limit_reports.ts";
import type { LogFields } from "../../../../src/base/logger.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { ManualStream } from "./manual_stream.ts";
import { drainMicrotasks } from "../../../kit/microtask_drain.ts";

const encoder = new TextEncoder();

export function bytesOf(text: string): Uint8Array {
  return encoder.encode(text);
}

export type Headers = readonly (readonly [name: string, value: string])[];

export function callHeaders(path: string, others: Headers = []): Headers {
  return [
    [":method", "POST"],
    [":scheme", "http"],
    [":path", path],
    [":authority", "node"],
    ["content-type", "application/grpc"],
    ["te", "trailers"],
    ...others,
  ];
}

/** Encodes a header block with literal fields only (RFC 7541, 6.2.2). */
export function blockOf(headers: Headers): Uint8Array {
  const text = (value: string): number[] => {
    const bytes = bytesOf(value);
    return [...integer(0, 7, bytes.length), ...bytes];
  };
  return Uint8Array.from(headers.flatMap(([name, value]) => [0, ...text(name), ...text(value)]));
}

/** Encodes an HPACK integer (RFC 7541, 5.1). */
export function integer(firstBits: number, bits: number, value: number): number[] {
  const mask = 2 ** bits - 1;
  if (value < mask) return [firstBits | value];
  const rest: number[] = [];
  for (let left = value - mask;; left = Math.floor(left / 128)) {
    if (left < 128) return [firstBits | mask, ...rest, left];
    rest.push((left % 128) | 128);
  }
}

export function frameOf(
  type: number,
  streamId: number,
  payload: Uint8Array = new Uint8Array(0),
  flags = 0,
): Uint8Array {
  const frame = new Uint8Array(9 + payload.length);
  putUint32BigEndian(frame, 0, payload.length * 256 + type);
  frame[4] = flags;
  putUint32BigEndian(frame, 5, streamId);
  frame.set(payload, 9);
  return frame;
}

/** Encodes 32-bit big-endian integers. */
export function numbers(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * values.length);
  for (const [i, value] of values.entries()) putUint32BigEndian(bytes, 4 * i, value);
  return bytes;
}

/** Encodes one entry of a SETTINGS frame. */
export function setting(name: number, value: number): Uint8Array {
  return Uint8Array.from([0, name, ...numbers(value)]);
}

/** Adds the five-byte gRPC prefix to a message. */
export function messageOf(message: Uint8Array | string): Uint8Array {
  const bytes = typeof message === "string" ? bytesOf(message) : message;
  return joinBytes([Uint8Array.of(0), numbers(bytes.length), bytes]);
}

/** Records the messages and events on the server side of a call. */
class RecordedCall implements GrpcListener {
  readonly call: GrpcCall;
  readonly messages: Uint8Array[] = [];
  readonly events: string[] = [];

  constructor(call: GrpcCall) {
    this.call = call;
    call.listen(this);
  }

  message(bytes: Uint8Array): void {
    this.messages.push(bytes);
    this.events.push(`message of ${bytes.length}`);
  }

  ended(): void {
    this.events.push("ended");
  }

  cancelled(): void {
    this.events.push("cancelled");
  }

  drained(): void {
    this.events.push("drained");
  }
}

/** A raw HTTP/2 client, together with the server side of its connection. */
export class Http2Peer {
  readonly stream = new ManualStream();
  readonly clock = new DriverClock();
  readonly calls: RecordedCall[] = [];
  readonly exchanges: HttpExchange[] = [];
  /** The fields of each logged warning. */
  readonly logged: LogFields[] = [];
  readonly limitReports: LimitReports;
  /** Undefined while the connection is open, and null after a close without an error. */
  closeError: string | null | undefined = undefined;
  /** Whether other connections use too much memory. */
  isMemoryFull = false;
  readonly connection: HttpConnection;
  readonly #headers = new HeaderReader();

  constructor(options: Pick<HttpOptions, "largeRequests"> = {}) {
    const logger = {
      ...silentLogger,
      warn: (_: string, fields: LogFields = {}) => void this.logged.push(fields),
    };
    this.limitReports = new LimitReports(this.clock, logger);
    this.connection = new HttpConnection(this.stream, {
      ...options,
      clock: this.clock,
      limitReports: this.limitReports,
      isMemoryFull: () => this.isMemoryFull,
      handler: {
        grpc: (call) => void this.calls.push(new RecordedCall(call)),
        http: (exchange) => void this.exchanges.push(exchange),
      },
      closed: (closeError) => void (this.closeError = closeError),
    });
  }

  /** Returns a client that has completed the handshake. */
  static opened(settings: Uint8Array = new Uint8Array(0)): Http2Peer {
    const peer = new Http2Peer();
    peer.send(PREFACE, frameOf(FrameType.settings, 0, settings));
    peer.stream.take();
    return peer;
  }

  send(...chunks: readonly Uint8Array[]): void {
    this.stream.receive(joinBytes(chunks));
  }

  request(streamId: number, headers: Headers, { isEnd = false } = {}): void {
    const flags = isEnd ? Flag.endHeaders | Flag.endStream : Flag.endHeaders;
    this.send(frameOf(FrameType.headers, streamId, blockOf(headers), flags));
  }

  /** Sends a unary call, and returns its server side. */
  call(streamId: number, path: string, message: Uint8Array | string): RecordedCall {
    this.request(streamId, callHeaders(path));
    this.send(frameOf(FrameType.data, streamId, messageOf(message), Flag.endStream));
    return this.calls.at(-1)!;
  }

  /** Returns the server's output since the last call, one line per frame. */
  async read(): Promise<string[]> {
    await drainMicrotasks();
    const bytes = this.stream.take();
    const lines: string[] = [];
    for (let at = 0; at < bytes.length;) {
      const length = getUint32BigEndian(bytes, at) >>> 8;
      lines.push(this.#describe(bytes.subarray(at, at + 9 + length)));
      at += 9 + length;
    }
    return lines;
  }

  #describe(frame: Uint8Array): string {
    const [type, flags] = [frame[3]!, frame[4]!];
    const streamId = getUint32BigEndian(frame, 5);
    const payload = frame.subarray(9);
    const end = (flags & Flag.endStream) !== 0 ? " end" : "";
    switch (type) {
      case FrameType.data:
        return `${streamId} data ${payload.length}${end}`;
      case FrameType.headers: {
        const { fields } = this.#headers.read(payload, 0, payload.length);
        const logged = fields.map(({ name, value }) => `${name}=${value}`);
        return `${streamId} headers ${logged.join(" ")}${end}`;
      }
      case FrameType.goAway:
        return `goAway ${getUint32BigEndian(payload, 0)} code ${getUint32BigEndian(payload, 4)}`;
      case FrameType.resetStream:
      case FrameType.windowUpdate: {
        const name = type === FrameType.resetStream ? "reset" : "window";
        return `${streamId} ${name} ${getUint32BigEndian(payload, 0)}`;
      }
      case FrameType.settings:
      case FrameType.ping: {
        const name = type === FrameType.ping ? "ping" : "settings";
        return (flags & Flag.ack) !== 0 ? `${name} ack` : name;
      }
      default:
        return `frame ${type}`;
    }
  }
}
