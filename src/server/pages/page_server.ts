/**
 * The server of pages: HTTP/1.1 as the gateways speak it, for GET and HEAD. Everybody is let in: a
 * certificate is judged when its connection begins and told with each request, and what it opens is
 * decided there.
 *
 * Everything is bounded: connections, the bytes of a request, the time that it may take. Each page
 * that somebody looks at keeps a connection. Where there are too many, one that has been answered
 * makes room: its browser comes again by itself, and whoever asks for the health gets in.
 *
 * @module
 */
import type { HostAndPort } from "../../base/address.ts";
import { type HttpAnswer, TEXT_TYPE } from "../gateways/http/calls.ts";
import { Http1Connection } from "../gateways/http/http1/http1_connection.ts";
import type { Http1Exchange } from "../gateways/http/http1/http1_exchange.ts";
import {
  HTTP_CONNECTIONS_MAX,
  HTTP_REQUEST_BYTES_MAX,
  HTTP_REQUEST_MS_MAX,
  HTTP_UNREAD_MS_MAX,
} from "../../base/limits.ts";
import type { Opened } from "../node/port/named_listener.ts";
import { afterExpiry } from "../../base/runtime/after_expiry.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  Network,
  PeerCertificate,
  TimerHandle,
} from "../../base/runtime/runtime.ts";
import { expiryReason } from "../../core/transport/certificate_expiry.ts";
import type { Credentials } from "../../core/transport/credentials.ts";
import { securedNetwork } from "../../core/transport/secured_network.ts";

/** What a request says besides its path. */
export interface PageRequest {
  /** The header of this name; empty where there is none. */
  readonly authorization: string;
  /** What follows the `?` of its address; empty unless given. */
  readonly query?: string;
  /** Who asks, or why a certificate does not tell; left out where nothing is encrypted. */
  readonly certificate?: PeerCertificate | { readonly reason: string };
}

/** What is answered to it. */
export interface Page extends HttpAnswer {
  /** What else its head says. */
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * Whoever asks for it does so again within seconds: an encrypted connection is kept for that. A
   * plain one always is.
   */
  readonly isAskedOften?: boolean;
}

/** What is served, and how. */
export interface PageServerOptions {
  readonly network: Network;
  readonly clock: Clock;
  /** Answers a GET of this path, which comes without its query; anything else is refused. */
  readonly answer: (path: string, request: PageRequest) => Promise<Page>;
  /** What to encrypt with; read again for each connection. Plain unless given. */
  readonly tls?: Credentials | undefined;
}

const TLS_WANTED = "This port requires TLS: use https://\n";

const WRONG_METHOD: Page = {
  status: 405,
  contentType: TEXT_TYPE,
  body: "Method not allowed: use GET or HEAD\n",
  headers: { allow: "GET, HEAD" },
};

/**
 * Listens. What it returns ends with all its connections.
 *
 * @throws {NetworkError} If the address cannot be listened on.
 */
export async function servePages(at: HostAndPort, options: PageServerOptions): Promise<Opened> {
  const { network, tls } = options;
  const connections = new Set<PageConnection>();
  const listener = await (tls === undefined ? network : securedNetwork(network, tls)).listen({
    ...at,
    hearsRefused: true,
    ...tls && { beforeHandshake: () => tls.latest() },
    onConnection(stream) {
      if (connections.size >= HTTP_CONNECTIONS_MAX) firstToMakeRoom(connections)?.cut();
      const connection = new PageConnection(stream, { ...options, connections });
      if (connections.size > HTTP_CONNECTIONS_MAX) connection.cut();
    },
  });
  return {
    port: listener.port,
    close() {
      for (const connection of connections) connection.cut();
      return listener.close();
    },
  };
}

/**
 * The one that was answered first, if possible of those that ask nothing now; else the first that
 * has asked nothing yet, or those who say nothing would keep everybody out.
 */
function firstToMakeRoom(connections: ReadonlySet<PageConnection>): PageConnection | undefined {
  const all = [...connections];
  return all.find(({ isAnswered, isWaiting }) => isAnswered && !isWaiting) ??
    all.find(({ isAnswered }) => isAnswered) ??
    all.find(({ isWaiting }) => !isWaiting);
}

interface PageConnectionOptions extends PageServerOptions {
  /** All of one listener, in the order of their last answers. Each enters and leaves by itself. */
  readonly connections: Set<PageConnection>;
}

/** A connection, which is not kept for long where it asks nothing or reads nothing. */
class PageConnection implements ByteStreamHandler {
  /** Whether it has had an answer. */
  isAnswered = false;
  /** Whether a page is being made for it. */
  isWaiting = false;
  readonly #stream: ByteStream;
  readonly #options: PageConnectionOptions;
  /** Null until something has come: who is there is not known earlier. */
  #http: Http1Connection | null = null;
  /** Runs until it asks. */
  #timer: TimerHandle | null = null;
  #forgetExpiry: () => void = () => {};

  constructor(stream: ByteStream, options: PageConnectionOptions) {
    this.#stream = stream;
    this.#options = options;
    options.connections.add(this);
    this.#awaitRequest();
    stream.start(this);
  }

  data(chunk: Uint8Array): void {
    (this.#http ??= this.#begin()).data(chunk);
  }

  closed(error: Error | null): void {
    this.#leave();
    this.#http?.closed(error);
  }

  /** Ends it at once. */
  cut(): void {
    this.#leave();
    this.#stream.destroy();
  }

  #begin(): Http1Connection {
    const { clock } = this.#options;
    const http = new Http1Connection(this.#stream, {
      clock,
      handler: { http: (exchange) => void this.#answer(exchange) },
      headBytesMax: HTTP_REQUEST_BYTES_MAX,
      // It counts until its stream has ended, as it takes a file so long.
      closed: () => {},
    });
    const { certificate } = this.#stream;
    if (certificate) {
      const expired = (): void => http.dismiss(expiryReason(certificate));
      this.#forgetExpiry = afterExpiry(certificate, { clock, expired });
    }
    return http;
  }

  async #answer(exchange: Http1Exchange): Promise<void> {
    const { connections } = this.#options;
    this.#stopTimer();
    exchange.dropBody();
    this.isWaiting = true;
    const page = await this.#pageFor(exchange);
    if (!connections.delete(this)) return;
    // Now it is the last that would make room.
    connections.add(this);
    this.isWaiting = false;
    this.isAnswered = true;
    // Before the answer, which lets in a request that was sent ahead.
    this.#awaitRequest();
    if (!this.#isKept(exchange, page)) this.#http!.dismissSoon();
    exchange.addHeaders(this.#headersOf(page));
    exchange.answer(page.status, page.contentType, page.body);
  }

  async #pageFor(exchange: Http1Exchange): Promise<Page> {
    const { method, path, query } = exchange;
    const { refusal, refusalCode } = this.#stream;
    if (refusalCode === "tls_required") {
      return { status: 400, contentType: TEXT_TYPE, body: TLS_WANTED };
    }
    if (method !== "GET" && method !== "HEAD") return WRONG_METHOD;
    const authorization = exchange.header("authorization") ?? "";
    const certificate = refusal ? { reason: refusal } : this.#stream.certificate;
    try {
      return await this.#options.answer(path, {
        authorization,
        query,
        ...certificate && { certificate },
      });
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      return {
        status: 500,
        contentType: TEXT_TYPE,
        body: `Cannot handle the request: ${reason}\n`,
      };
    }
  }

  #isKept(exchange: Http1Exchange, page: Page): boolean {
    // Nobody reads what else the client has to say.
    const hasBody = exchange.header("content-length") ?? exchange.header("transfer-encoding");
    if (hasBody !== null || page === WRONG_METHOD || !exchange.isKeptAlive) return false;
    return this.#options.tls === undefined || page.isAskedOften === true;
  }

  #headersOf({ status, headers }: Page): Record<string, string> {
    return {
      ...headers,
      "cache-control": "no-store",
      "x-content-type-options": "nosniff",
      // A browser asks for a password then.
      ...status === 401 && { "www-authenticate": 'Basic realm="raft"' },
      date: new Date(this.#options.clock.wallMs()).toUTCString(),
      ...!this.#http!.isStopping && { "keep-alive": `timeout=${HTTP_REQUEST_MS_MAX / 1000}` },
    };
  }

  /** It has so long to ask, and longer while it takes some of an answer that is not sent yet. */
  #awaitRequest(): void {
    const { clock } = this.#options;
    let unsentBytes = Infinity;
    let movedMs = clock.nowMs();
    const look = (): void => {
      const { writeBufferedBytes } = this.#stream;
      if (writeBufferedBytes === 0) return this.#stream.close();
      if (writeBufferedBytes < unsentBytes) movedMs = clock.nowMs();
      unsentBytes = writeBufferedBytes;
      if (clock.nowMs() - movedMs >= HTTP_UNREAD_MS_MAX) return this.cut();
      this.#timer = clock.setTimer(look, HTTP_REQUEST_MS_MAX);
    };
    this.#timer = clock.setTimer(look, HTTP_REQUEST_MS_MAX);
  }

  #stopTimer(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #leave(): void {
    this.#options.connections.delete(this);
    this.#stopTimer();
    this.#forgetExpiry();
  }
}
