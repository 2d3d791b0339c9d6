/**
 * An HTTP/1.1 server for GET and HEAD requests, built on the same HTTP code as the gateways.
 *
 * The server does not authorize clients. It verifies a client certificate when the connection
 * opens, and passes the result with each request to the handler, which decides about access.
 *
 * The number of connections, the request size and the request time are all limited. Each open
 * browser tab holds a connection. At the connection limit, the server closes a connection that has
 * already received a response. The browser reconnects automatically, and health checks can still
 * connect.
 *
 * @module
 */
import { type HostAndPort, isLoopbackHost } from "../../base/address.ts";
import { errorMessage } from "../../base/errors.ts";
import { type HttpResponse, TEXT_TYPE } from "../gateways/http/calls.ts";
import { hostHeaderProblem } from "../gateways/http/host_header.ts";
import { HOST_FIX } from "../gateways/http/http_advice.ts";
import { Http1Connection } from "../gateways/http/http1/http1_connection.ts";
import type { Http1Exchange } from "../gateways/http/http1/http1_exchange.ts";
import {
  HTTP_CONNECTIONS_MAX,
  HTTP_FILES_SHARE,
  HTTP_REQUEST_BYTES_MAX,
  HTTP_REQUEST_MS_MAX,
} from "../../base/limits.ts";
import type { OpenListener } from "../node/port/named_listener.ts";
import { afterExpiry } from "../../base/runtime/after_expiry.ts";
import { startInputTimeout } from "../../base/runtime/input_timeout.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  ListenOptions,
  Network,
  PeerCertificate,
} from "../../base/runtime/runtime.ts";
import { expiryReason } from "../../wire/security/certificate_expiry.ts";
import type { Credentials } from "../../wire/security/credentials.ts";
import { hostProblem } from "../../wire/security/node_identity.ts";
import { securedNetwork } from "../../wire/security/secured_network.ts";
import { onDistrust } from "../../wire/security/trusted_connections.ts";

export interface PageRequest {
  /** See {@linkcode authorizationOf}. */
  readonly authorization: string;
  /** The query string, without the `?`. */
  readonly query?: string;
  /**
   * The verified client certificate, or the reason why there is no valid one. Absent without TLS.
   */
  readonly certificate?: PeerCertificate | { readonly reason: string };
  /** Set if a browser made the request for a page on another origin. */
  readonly isCrossOrigin?: true;
  /** Set if the request has a certificate, but names a host that may not be this server. */
  readonly hostProblem?: string;
  /** Aborted when the client has gone. */
  readonly signal?: AbortSignal;
}

/**
 * Returns the `Authorization` header, or "" if it is missing. A `Raft-Token` header takes its place
 * as a bearer token, because a proxy may need `Authorization` for its own password.
 */
export function authorizationOf(header: (name: string) => string | null): string {
  const token = header("raft-token");
  return token === null ? header("authorization") ?? "" : `Bearer ${token}`;
}

/**
 * Returns `isCrossOrigin: true` if the headers show a request from another origin. Browsers send no
 * `Origin` header with a GET request to the page's own origin.
 */
export function originFields(
  header: (name: string) => string | null,
): Pick<PageRequest, "isCrossOrigin"> {
  const site = header("sec-fetch-site") ?? "none";
  const isOwn = header("origin") === null && (site === "none" || site === "same-origin");
  return isOwn ? {} : { isCrossOrigin: true };
}

/**
 * After DNS rebinding, a browser treats this server as the attacker's origin, and can present its
 * certificate. The `Host` header then has the attacker's name. An IP address cannot be rebound.
 */
function checkHostHeader(
  header: string | null,
  tls: Credentials,
): Pick<PageRequest, "hostProblem"> {
  const host = (header ?? "").replace(/:\d+$/, "");
  if (/^(?:localhost|\d+(?:\.\d+){3}|\[[\da-f:.]+\])$/i.test(host)) return {};
  const problem = tls.certificateFacts === null
    ? "the node cannot read the host names in its certificate, so open the page by IP address"
    : hostProblem(tls.certificateFacts.own, `${host}:443`);
  return problem === null ? {} : { hostProblem: problem };
}

export interface Page extends HttpResponse {
  readonly headers?: Readonly<Record<string, string>>;
  /** True if a TLS connection should be kept alive for this page. Plain connections always are. */
  readonly isPolled?: boolean;
}

export interface PageServerOptions extends Pick<ListenOptions, "ownUserOnly"> {
  readonly network: Network;
  readonly clock: Clock;
  /** Handles a GET or HEAD request. `path` excludes the query string. */
  readonly respond: (path: string, request: PageRequest) => Promise<Page>;
  /** The TLS credentials, reloaded for each connection. Default: plain HTTP. */
  readonly tls?: Credentials | undefined;
  /** The host names, besides `localhost`, that a request may use on a plain loopback port. */
  readonly knownHosts?: () => readonly string[];
}

const TLS_WANTED = "This port requires TLS: use https://\n";

export const WRONG_METHOD: Page = {
  status: 405,
  contentType: TEXT_TYPE,
  body: "Method not allowed: use GET or HEAD\n",
  headers: { allow: "GET, HEAD" },
};

export function failurePage(error: unknown): Page {
  const reason = errorMessage(error);
  return { status: 500, contentType: TEXT_TYPE, body: `Cannot handle the request: ${reason}\n` };
}

/** Returns the response headers that do not depend on the connection. */
export function pageHeaders({ status, headers }: Page): Record<string, string> {
  return {
    ...headers,
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    // This header makes a browser prompt for a password.
    ...status === 401 && { "www-authenticate": 'Basic realm="raft"' },
  };
}

/**
 * Starts the server. Closing the returned listener also closes all its connections.
 *
 * @throws {NetworkError} If the server cannot listen on the address.
 */
export async function servePages(
  at: HostAndPort,
  options: PageServerOptions,
): Promise<OpenListener> {
  const { network, tls, ownUserOnly } = options;
  // On a network address, browsers and scrapers use names that the server cannot know.
  const checksHost = tls === undefined && isLoopbackHost(at.host);
  const connections = new Set<PageConnection>();
  let connectionsMax = HTTP_CONNECTIONS_MAX;
  const listener = await (tls === undefined ? network : securedNetwork(network, tls)).listen({
    ...at,
    ownUserOnly,
    hearsRefused: true,
    ...tls && { beforeHandshake: () => tls.reloadOrCurrent() },
    onConnection(stream) {
      if (connections.size >= connectionsMax) firstToEvict(connections)?.cut();
      const connection = new PageConnection(stream, { ...options, connections, checksHost });
      if (connections.size > connectionsMax) connection.cut();
    },
  });
  const filesMax = Math.ceil((listener.openFilesMax ?? Infinity) * HTTP_FILES_SHARE);
  connectionsMax = Math.min(connectionsMax, filesMax);
  return {
    port: listener.port,
    close() {
      // After this, the kernel accepts more of each pending response.
      const closing = listener.close();
      for (const connection of connections) connection.cut();
      return closing;
    },
  };
}

/**
 * Picks the connection to close when the limit is reached. In order of preference:
 *
 * 1. The idle connection with the oldest response.
 * 2. Any connection that has received a response.
 * 3. The oldest connection that has not sent a request. Otherwise such connections could lock out
 *    all other clients.
 * 4. A connection that is still sending a response.
 */
function firstToEvict(connections: ReadonlySet<PageConnection>): PageConnection | undefined {
  const all = [...connections].filter(({ isSending }) => !isSending);
  return all.find(({ hasResponded, isPreparingResponse }) =>
    hasResponded && !isPreparingResponse
  ) ??
    all.find(({ hasResponded }) => hasResponded) ??
    all.find(({ isPreparingResponse }) => !isPreparingResponse) ??
    [...connections].find(({ isSending }) => isSending);
}

interface PageConnectionOptions extends PageServerOptions {
  /** Least recently served first. Each connection adds and removes itself. */
  readonly connections: Set<PageConnection>;
  readonly checksHost: boolean;
}

class PageConnection implements ByteStreamHandler {
  hasResponded = false;
  /** True while a response is being prepared. */
  isPreparingResponse = false;
  readonly #stream: ByteStream;
  readonly #options: PageConnectionOptions;
  /** Created when the first bytes arrive, because the client certificate is unknown until then. */
  #http: Http1Connection | null = null;
  /** The idle timer runs until the next request arrives. */
  #stopIdleTimer: () => void = () => {};
  #cancelExpiry: () => void = () => {};

  constructor(stream: ByteStream, options: PageConnectionOptions) {
    this.#stream = stream;
    this.#options = options;
    options.connections.add(this);
    this.#startIdleTimer();
    stream.start(this);
    stream.setPaced?.(true);
  }

  get isSending(): boolean {
    return this.#stream.writeBufferedBytes > 0;
  }

  data(chunk: Uint8Array): void {
    (this.#http ??= this.#createHttpConnection()).data(chunk);
  }

  halfClosed(): void {
    if (this.#http !== null) this.#http.halfClosed();
    else this.#stream.close();
  }

  closed(error: Error | null): void {
    this.#unregisterConnection();
    this.#http?.closed(error);
  }

  cut(): void {
    this.#unregisterConnection();
    // After `close`, the kernel still delivers the part of a response that it has accepted.
    if (this.hasResponded) this.#stream.close();
    this.#stream.destroy();
  }

  #createHttpConnection(): Http1Connection {
    const { clock } = this.#options;
    const http = new Http1Connection(this.#stream, {
      clock,
      handler: { http: (exchange) => void this.#respond(exchange) },
      headBytesMax: HTTP_REQUEST_BYTES_MAX,
      // The connection counts towards the limit until its stream releases the file descriptor.
      closed: () => {},
    });
    const { certificate } = this.#stream;
    if (certificate) {
      const onExpired = (): void => http.dismiss(expiryReason(certificate));
      this.#cancelExpiry = afterExpiry(certificate, { clock, onExpired });
      onDistrust(this.#stream, (reason) => http.dismiss(reason));
    }
    return http;
  }

  async #respond(exchange: Http1Exchange): Promise<void> {
    const { connections } = this.#options;
    this.#stopIdleTimer();
    exchange.dropBody();
    this.isPreparingResponse = true;
    const page = await this.#pageFor(exchange);
    if (!connections.delete(this)) return;
    // Re-insert the connection at the end of the set, so that it is evicted last.
    connections.add(this);
    this.isPreparingResponse = false;
    this.hasResponded = true;
    // Start the idle timer first, because the response lets a pipelined request proceed at once.
    this.#startIdleTimer();
    if (!this.#isKeepAlive(exchange, page)) this.#http!.closeAfterResponse();
    exchange.addHeaders(this.#responseHeaders(page));
    exchange.respond(page.status, page.contentType, page.body);
  }

  async #pageFor(exchange: Http1Exchange): Promise<Page> {
    const { method, path, query } = exchange;
    const { refusal, refusalCode } = this.#stream;
    const { tls, checksHost, knownHosts = () => [] } = this.#options;
    if (refusalCode === "tls_required") {
      return { status: 400, contentType: TEXT_TYPE, body: TLS_WANTED };
    }
    if (refusalCode === "other_user") {
      return { status: 403, contentType: TEXT_TYPE, body: `Forbidden: ${refusal}\n` };
    }
    const wrongHost = checksHost ? hostHeaderProblem(exchange.header("host"), knownHosts) : null;
    if (wrongHost !== null) {
      return { status: 403, contentType: TEXT_TYPE, body: `${wrongHost}; ${HOST_FIX}\n` };
    }
    if (method !== "GET" && method !== "HEAD") return WRONG_METHOD;
    const authorization = authorizationOf((name) => exchange.header(name));
    const certificate = refusal ? { reason: refusal } : this.#stream.certificate;
    try {
      return await this.#options.respond(path, {
        authorization,
        query,
        signal: exchange.signal,
        ...certificate && { certificate },
        ...originFields((name) => exchange.header(name)),
        ...tls && this.#stream.certificate && checkHostHeader(exchange.header("host"), tls),
      });
    } catch (error) {
      return failurePage(error);
    }
  }

  #isKeepAlive(exchange: Http1Exchange, page: Page): boolean {
    // Request bodies are not read, so do not reuse a connection after a request with a body.
    const hasBody = exchange.header("content-length") ?? exchange.header("transfer-encoding");
    if (hasBody !== null || page === WRONG_METHOD || !exchange.isKeptAlive) return false;
    return this.#options.tls === undefined || page.isPolled === true;
  }

  #responseHeaders(page: Page): Record<string, string> {
    return {
      ...pageHeaders(page),
      ...!this.#http!.isStopping && { "keep-alive": `timeout=${HTTP_REQUEST_MS_MAX / 1000}` },
    };
  }

  /**
   * Starts the idle timer, which restarts while a response is being sent. The runtime disconnects a
   * client that has stopped reading.
   */
  #startIdleTimer(): void {
    this.#stopIdleTimer = startInputTimeout(this.#stream, {
      clock: this.#options.clock,
      timeoutMs: HTTP_REQUEST_MS_MAX,
      onTimeout: () => this.isSending ? this.#startIdleTimer() : this.#stream.close(),
    });
  }

  #unregisterConnection(): void {
    this.#options.connections.delete(this);
    this.#stopIdleTimer();
    this.#cancelExpiry();
  }
}
