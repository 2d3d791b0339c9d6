import type { HttpExchange, HttpOptions } from "../../../../src/server/gateways/http/calls.ts";
import { HttpConnection } from "../../../../src/server/gateways/http/connection.ts";
import { LimitReports } from "../../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { ManualStream } from "./manual_stream.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function post(body: string, headers = `Content-Length: ${body.length}\r\n`): string {
  return `POST /v3/kv/range HTTP/1.1\r\nHost: node\r\n${headers}\r\n${body}`;
}

/** A raw HTTP/1.1 client, together with the server side of its connection. */
export class Http1Peer {
  readonly stream = new ManualStream();
  readonly clock = new DriverClock();
  readonly exchanges: HttpExchange[] = [];
  readonly connection: HttpConnection;
  /** Undefined while the connection is open, and null after a close without an error. */
  closeError: string | null | undefined = undefined;

  constructor(
    answer: (exchange: HttpExchange) => void = () => {},
    options: Pick<HttpOptions, "largeRequests"> = {},
  ) {
    this.connection = new HttpConnection(this.stream, {
      ...options,
      clock: this.clock,
      limitReports: new LimitReports(this.clock, silentLogger),
      handler: {
        grpc: () => {},
        http: (exchange) => {
          this.exchanges.push(exchange);
          answer(exchange);
        },
      },
      closed: (closeError) => void (this.closeError = closeError),
    });
  }

  /** Sends raw text, and returns the server's most recent exchange. */
  send(text: string): HttpExchange {
    this.stream.receive(encoder.encode(text));
    return this.exchanges.at(-1)!;
  }

  /** Returns the server's output since the last call, without `Date` headers. */
  read(): string {
    return decoder.decode(this.stream.take()).replace(/^date: .*\r\n/gm, "");
  }
}
