/**
 * HTTP by node:http, whose limits Node, Deno and Bun, the binary too, keep alike. Everything is
 * bounded: connections, the bytes of a request, the time that it may take.
 *
 * @module
 */
import * as http from "node:http";
import type { Server, Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { joinAddress } from "../../address.ts";
import { HTTP_REQUEST_BYTES_MAX, HTTP_REQUEST_MS_MAX } from "../../limits.ts";
import type { HttpAnswer, HttpRequest, HttpServer, HttpServerOptions } from "../process.ts";
import { afterExpiry } from "../after_expiry.ts";
import { SystemClock } from "../system_clock.ts";
import { HttpConnections } from "./http_connections.ts";
import { createHttpsEntrance } from "./https_entrance.ts";
import { portOf } from "./socket_network.ts";
import { networkError } from "./system_error.ts";

/** Who is on an encrypted connection. */
type Judgement = NonNullable<HttpRequest["certificate"]>;

const TEXT = "text/plain; charset=utf-8";

/** Its server answers one request on a connection that it has not accepted itself. */
const isDeno = "Deno" in globalThis;

/** How often connections are looked at that take too long, in milliseconds. */
const CHECK_MS = 1_000;

/**
 * Listens.
 *
 * @throws {NetworkError} If the address cannot be listened on.
 */
export function listenHttp(options: HttpServerOptions): Promise<HttpServer> {
  const { host, port, answer, tls, clock = new SystemClock() } = options;
  const limits = {
    maxHeaderSize: HTTP_REQUEST_BYTES_MAX,
    headersTimeout: HTTP_REQUEST_MS_MAX,
    requestTimeout: HTTP_REQUEST_MS_MAX,
    connectionsCheckingInterval: CHECK_MS,
  };
  const connections = new HttpConnections();
  const judgements = new WeakMap<Socket, Judgement>();
  const server = http.createServer(limits, (request, response) => {
    const { socket } = request;
    // It ends with the answers that are under way.
    if (connections.isEnding(socket)) return void socket.pause();
    if (!connections.asked(socket)) return void socket.destroy();
    response.once("finish", () => connections.answered(socket));
    respond(request, { answer, certificate: judgements.get(socket) }).then(
      (given) => {
        const isAskedOften = given.isAskedOften === true && !connections.isEnding(socket);
        send(request, response, { ...given, isAskedOften });
      },
      () => void response.destroy(),
    );
  });
  server.on("connection", (socket) => connections.take(socket));
  const enter = (socket: Socket, judgement: Judgement): void => {
    judgements.set(socket, judgement);
    server.emit("connection", socket);
    if ("reason" in judgement) return;
    socket.once("close", afterExpiry(judgement, { clock, expired: () => connections.end(socket) }));
  };
  const entrance = tls === undefined ? server : createHttpsEntrance(enter, tls);
  if (entrance !== server) entrance.on("connection", (socket) => connections.take(socket));
  return new Promise((resolve, reject) => {
    // Later errors come from connections that cannot be accepted: those end, and this goes on.
    entrance.on("error", (error) => {
      reject(networkError(`Cannot listen on "${joinAddress({ host, port })}"`, error));
    });
    entrance.listen({ host, port, exclusive: true }, () => {
      entrance.unref();
      resolve({ port: portOf(entrance), close: () => close(entrance, connections) });
    });
  });
}

async function respond(
  { method, url, headers }: http.IncomingMessage,
  { answer, certificate }: Pick<HttpServerOptions, "answer"> & {
    readonly certificate: Judgement | undefined;
  },
): Promise<HttpAnswer> {
  // Of an answer to HEAD the runtime sends the head alone.
  if (method !== "GET" && method !== "HEAD") {
    return { status: 405, contentType: TEXT, body: "Cannot take this method: want GET or HEAD\n" };
  }
  try {
    const { authorization = "" } = headers;
    const [path, query = ""] = (url ?? "/").split("?", 2);
    return await answer(path!, {
      authorization,
      query,
      ...certificate && { certificate },
    });
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return { status: 500, contentType: TEXT, body: `Cannot answer: ${reason}\n` };
  }
}

function send(
  request: http.IncomingMessage,
  response: http.ServerResponse,
  { status, contentType, body, headers: own = {}, isAskedOften = false }: HttpAnswer,
): void {
  const { headers, socket } = request;
  const hasBody = "content-length" in headers || "transfer-encoding" in headers;
  const isKept = !(socket instanceof TLSSocket) || (isAskedOften && !isDeno);
  const isLast = hasBody || status === 405 || !isKept;
  const bytes = new TextEncoder().encode(body);
  response.writeHead(status, {
    ...own,
    "content-type": contentType,
    "content-length": bytes.length,
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    ...(status === 405 ? { allow: "GET, HEAD" } : {}),
    // A browser asks for a password then.
    ...(status === 401 ? { "www-authenticate": 'Basic realm="raft"' } : {}),
    // Nobody reads what else the client has to say, nor waits for it where that costs a timer.
    ...(isLast ? { connection: "close" } : {}),
  });
  response.end(bytes);
}

/** Ends a server with all its connections. */
function close(server: Server, connections: HttpConnections): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    connections.close();
  });
}
