import type { HttpExchange } from "../../../../src/server/gateways/http/calls.ts";
import {
  acceptHttp,
  type HttpConnection,
} from "../../../../src/server/gateways/http/connection.ts";
import { LimitReports } from "../../../../src/core/observability/limit_reports.ts";
import { silentLogger } from "../../../../src/core/observability/logger.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { HandStream } from "./hand_stream.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A request with a body. */
export function post(body: string, headers = `Content-Length: ${body.length}\r\n`): string {
  return `POST /v3/kv/range HTTP/1.1\r\nHost: node\r\n${headers}\r\n${body}`;
}

/** A client made by hand, and the requests as the node has them. */
export class Http1Peer {
  readonly stream = new HandStream();
  readonly clock = new DriverClock();
  readonly exchanges: HttpExchange[] = [];
  readonly connection: HttpConnection;
  /** Undefined while the connection stands; then what the node had to complain of. */
  complaint: string | null | undefined = undefined;

  constructor(answer: (exchange: HttpExchange) => void = () => {}) {
    this.connection = acceptHttp(this.stream, {
      clock: this.clock,
      limitReports: new LimitReports(this.clock, silentLogger),
      handler: {
        grpc: () => {},
        http: (exchange) => {
          this.exchanges.push(exchange);
          answer(exchange);
        },
      },
      closed: (complaint) => void (this.complaint = complaint),
    });
  }

  /** Sends a text, and returns the request that it made or went on with. */
  send(text: string): HttpExchange {
    this.stream.receive(encoder.encode(text));
    return this.exchanges.at(-1)!;
  }

  /** What the node has written since the last call. */
  heard(): string {
    return decoder.decode(this.stream.take());
  }
}
