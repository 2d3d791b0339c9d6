/**
 * Serves the etcd API as JSON over HTTP, for clients such as curl and Patroni. Also serves etcd's
 * version, health and metrics pages.
 *
 * A streaming call takes a single request message, and sends each response as one line: `{"result":
 * …}`.
 *
 * @module
 */
import { ProtocolError } from "../../../../base/errors.ts";
import { fromJson, parseJson } from "../../../../wire/protobuf/json.ts";
import type { MessageType, Sendable } from "../../../../wire/protobuf/message_type.ts";
import {
  type HttpExchange,
  type HttpResponse,
  type ResponseBody,
  type Tally,
  TEXT_TYPE,
} from "../../http/calls.ts";
import { RESENDING_DENO_FIX, resendRefusal } from "../../http/resending_clients.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import type {
  CallContext,
  RequestStream,
  ResponseStream,
  SharedFields,
  StreamCall,
  UnaryCall,
} from "../etcd_calls.ts";
import { EtcdError, etcdError, GRPC_STATUS, type GrpcStatus } from "../etcd_error.ts";
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from "../cluster/etcd_version.ts";
import { HEALTH_PAGES } from "./health_pages.ts";
import { encodeResponse, encodeResultLine } from "./json_response.ts";
import { PromisedReply } from "./promised_reply.ts";
import { invalidError, toEtcdError } from "../cluster/refusal.ts";

/** Clients written for etcd 3.3 use the `/v3beta/` prefix. */
const PREFIXES = ["/v3/", "/v3beta/"];
const JSON_TYPE = "application/json";

/** All other gRPC codes map to 500. */
const HTTP_STATUS: Readonly<Partial<Record<GrpcStatus, number>>> = {
  [GRPC_STATUS.invalidArgument]: 400,
  [GRPC_STATUS.failedPrecondition]: 400,
  [GRPC_STATUS.outOfRange]: 400,
  [GRPC_STATUS.unauthenticated]: 401,
  [GRPC_STATUS.permissionDenied]: 403,
  [GRPC_STATUS.notFound]: 404,
  [GRPC_STATUS.resourceExhausted]: 429,
  [GRPC_STATUS.unimplemented]: 501,
  [GRPC_STATUS.unavailable]: 503,
};

const decoder = new TextDecoder();

export interface JsonContext extends CallContext {
  metrics(): Promise<HttpResponse>;
}

type Page = (context: JsonContext, query: string) => Promise<HttpResponse>;

const pages: ReadonlyMap<string, Page> = new Map<string, Page>([
  ["/version", versionPage],
  ...HEALTH_PAGES,
  ["/metrics", (context) => context.metrics()],
]);

export function handleHttp(exchange: HttpExchange, context: JsonContext): void {
  const { method, path } = exchange;
  const refuse = (status: number, reason: string): void =>
    exchange.respond(status, TEXT_TYPE, `${reason}\n`);
  // Otherwise any web page could write to a node that the visitor's browser can reach.
  if (exchange.header("origin") !== null) {
    return refuse(403, "Browser requests are not allowed: the request has an Origin header");
  }
  const page = pages.get(path);
  if (page !== undefined) {
    if (method === "GET" || method === "HEAD") {
      return void page(context, exchange.query).then(({ status, contentType, body }) =>
        exchange.respond(status, contentType, body)
      );
    }
    return refuse(405, "Method Not Allowed");
  }
  const prefix = PREFIXES.find((known) => path.startsWith(known));
  if (prefix === undefined) return refuse(404, "404 page not found");
  const served = context.calls.byJsonPath.get(path.slice(prefix.length));
  if (served === undefined) return refuse(404, "Not Found");
  exchange.isLongLived = served.unary === null || served.unary.isLongLived === true;
  if (method !== "POST") return refuse(405, "Method Not Allowed");
  const tally = served.tally.begin();
  if (served.unary === null) {
    void new StreamHandler(exchange, served.stream, tally).run(context);
  } else void handleUnary(exchange, context.client, { call: served.unary, tally });
}

function versionPage(): Promise<HttpResponse> {
  const body = JSON.stringify({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_CLUSTER_VERSION });
  return Promise.resolve({ status: 200, contentType: JSON_TYPE, body });
}

async function readRequest<Request>(
  exchange: HttpExchange,
  type: MessageType<Request>,
): Promise<Request> {
  const bytes = await exchange.body().catch(() => {
    throw etcdError("requestTooLarge");
  });
  const text = decoder.decode(bytes);
  try {
    return fromJson(type, text.trim() === "" ? {} : parseJson(text));
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    throw new EtcdError(GRPC_STATUS.invalidArgument, error.message);
  }
}

/** etcd's API has no request ids, so a write that is sent again would be applied again. */
function checkIsSentOnce(exchange: HttpExchange): void {
  if (exchange.header("idempotency-key") !== null) {
    throw invalidError(
      "the header Idempotency-Key is not supported: remove it, and compare a revision instead",
    );
  }
  const reason = resendRefusal(exchange);
  if (reason !== null) throw invalidError(`${reason}: ${RESENDING_DENO_FIX}`);
}

export function sendError(exchange: HttpExchange, { status, message }: EtcdError): void {
  const body = JSON.stringify({ error: message, message, code: status });
  exchange.respond(HTTP_STATUS[status] ?? 500, JSON_TYPE, body);
}

async function handleUnary(
  exchange: HttpExchange,
  client: EtcdClient,
  { call, tally }: { readonly call: UnaryCall; readonly tally: Tally },
): Promise<void> {
  const reply = new PromisedReply(call);
  exchange.listen({ cancelled: () => reply.abort(), drained: () => {} });
  try {
    const request = await readRequest(exchange, call.request);
    const isWrite = call.isUnsafeToRepeat?.(request) === true;
    if (isWrite) checkIsSentOnce(exchange);
    const value = await reply.run(client, request);
    const response = { type: call.response, value, mayRefuse: !isWrite };
    exchange.respond(200, JSON_TYPE, await encodeResponse(client.node, response));
    tally.end(GRPC_STATUS.ok);
  } catch (error) {
    if (reply.aborted) return tally.end(GRPC_STATUS.cancelled);
    const known = toEtcdError(error as Error);
    tally.end(known.status);
    sendError(exchange, known);
  }
}

class StreamHandler implements ResponseStream<unknown> {
  readonly messageBytesMax = Infinity;
  readonly #exchange: HttpExchange;
  readonly #stream: StreamCall;
  readonly #callMetrics: Tally;
  #requests: RequestStream<unknown> | null = null;
  #hasSentHeaders = false;
  #isFinished = false;
  #unlisten: () => void = () => {};

  constructor(exchange: HttpExchange, stream: StreamCall, tally: Tally) {
    this.#exchange = exchange;
    this.#stream = stream;
    this.#callMetrics = tally;
  }

  get canAcceptMore(): boolean {
    return this.#exchange.canAcceptMore;
  }

  async run({ client, stopping }: CallContext): Promise<void> {
    this.#exchange.listen({
      cancelled: () => this.#cancelStream(),
      drained: () => this.#requests?.drained(),
      filler: " ",
    });
    try {
      const request = await readRequest(this.#exchange, this.#stream.request);
      if (this.#isFinished) return;
      const stop = (): void => {
        this.finish(etcdError("stopped"));
        this.#requests?.cancelled();
      };
      this.#unlisten = stopping.listen(stop);
      this.#requests = this.#stream.open(client, this);
      this.#requests.message(request);
      this.#requests.ended();
      if (stopping.hasBegun) stop();
    } catch (error) {
      this.finish(error as Error);
    }
  }

  send(response: Sendable<unknown>, shared?: SharedFields<unknown>): void {
    const merged = shared === undefined ? response : { ...response, ...shared.value };
    this.#write(encodeResultLine(this.#stream.response, merged));
  }

  finish(error: Error | null): void {
    if (this.#isFinished) return;
    const known = error === null ? null : toEtcdError(error);
    if (known !== null && !this.#hasSentHeaders) sendError(this.#exchange, known);
    else {
      if (known !== null) this.#write(errorLine(known));
      this.#sendHeadersOnce();
      this.#exchange.end();
    }
    this.#end(known?.status ?? GRPC_STATUS.ok);
  }

  #write(line: ResponseBody): void {
    if (this.#isFinished) return;
    this.#sendHeadersOnce();
    this.#exchange.write(line);
  }

  #sendHeadersOnce(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.#exchange.beginStream(200, JSON_TYPE);
  }

  #cancelStream(): void {
    if (this.#isFinished) return;
    this.#end(GRPC_STATUS.cancelled);
    this.#requests?.cancelled();
  }

  #end(status: GrpcStatus): void {
    this.#callMetrics.end(status);
    this.#isFinished = true;
    this.#unlisten();
  }
}

/** The error must go in the body, because HTTP status 200 has already been sent. */
function errorLine({ status, message }: EtcdError): string {
  const error = { "grpc_code": status, "http_code": HTTP_STATUS[status] ?? 500, message };
  return `${JSON.stringify({ error })}\n`;
}
