/**
 * One connection of a client of etcd's. Who is there is judged once, by the certificate, and asks
 * for everything as a client of the cluster. Who may not come in for want of a certificate is told
 * so once, in place of the first answer: over HTTP/2 clients read nothing else.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { ETCD_WAY_IN } from "./etcd_advice.ts";
import type { WatchLine } from "../../../core/driver/requests/unread_news.ts";
import { HELLO_TIMEOUT_MS } from "../../../base/limits.ts";
import type { ByteStream, TimerHandle } from "../../../base/runtime/runtime.ts";
import type {
  GrpcCall,
  HttpClient,
  HttpExchange,
  HttpHandler,
  HttpOptions,
} from "../http/calls.ts";
import { acceptHttp, type HttpConnection } from "../http/connection.ts";
import type { Holder, MemoryLimit } from "../../node/port/memory_limit.ts";
import type { Answering } from "./etcd_calls.ts";
import { etcdError, GRPC_STATUS } from "./etcd_error.ts";
import type { EtcdGateway } from "./etcd_gateway.ts";
import { answerGrpc } from "./protocols/grpc_calls.ts";
import { answerHttp } from "./protocols/json_gateway.ts";

/** What a connection has of its port. */
export interface EtcdConnectionOptions
  extends Required<Pick<HttpOptions, "closed" | "gone" | "takesCalls">> {
  /** What all connections together may hold. */
  readonly memory: Pick<MemoryLimit, "begin" | "isReached">;
}

export class EtcdConnection implements HttpHandler, Holder, WatchLine {
  readonly #stream: ByteStream;
  readonly #gateway: EtcdGateway;
  readonly #http: HttpConnection;
  readonly #takesCalls: () => boolean;
  /** Null before the first call: who is there is not known earlier. */
  #answering: Answering | null = null;
  #release: () => void = () => {};
  /** Ends a connection of somebody who may not come in, and asks for nothing. */
  #refusedTimer: TimerHandle | null = null;

  /** Takes it over. */
  constructor(
    stream: ByteStream,
    gateway: EtcdGateway,
    { closed, memory, ...others }: EtcdConnectionOptions,
  ) {
    this.#gateway = gateway;
    this.#stream = stream;
    this.#takesCalls = others.takesCalls;
    this.#http = acceptHttp(stream, {
      ...gateway.world,
      ...others,
      handler: this,
      isCrowded: () => memory.isReached,
      received: () => {
        memory.begin();
        if (this.#refusal !== null) this.#hurry();
      },
      closed: (complaint) => {
        this.#release();
        if (this.#refusedTimer !== null) gateway.world.clock.clearTimer(this.#refusedTimer);
        closed(complaint ?? this.#refusal);
      },
    });
  }

  /** See {@linkcode Holder}, as for the next one and `cut`. */
  get clientName(): string {
    return this.#stream.certificate?.commonName || hostOf(this.#stream.remoteAddress);
  }

  get heldBytes(): number {
    return this.#http.heldBytes;
  }

  /** See {@linkcode WatchLine}. */
  get unreadBytes(): number {
    return this.#http.unreadBytes;
  }

  cut(): void {
    this.#http.cut();
  }

  /** Answers a call of gRPC. */
  grpc(call: GrpcCall): void {
    if (this.#refusal !== null) {
      call.finish(GRPC_STATUS.unauthenticated, `etcdserver: ${this.#refusal}; ${ETCD_WAY_IN}`);
      return this.stop();
    }
    answerGrpc(call, this.#answeringOf(call.client));
  }

  /** Answers a request of the JSON gateway, or for a page. */
  http(exchange: HttpExchange): void {
    if (this.#refusal !== null) {
      exchange.answer(400, "text/plain; charset=utf-8", `${this.#refusal}; ${ETCD_WAY_IN}\n`);
      return this.stop();
    }
    // Clients that are cut off ask another node; what they are told here would be the last word.
    if (exchange.method === "POST" && !this.#takesCalls()) return this.cut();
    const metrics = () => this.#gateway.metrics();
    answerHttp(exchange, { ...this.#answeringOf(exchange.client), metrics });
  }

  /** The node stops: what waits is answered, and the client told to go elsewhere. */
  stop(): void {
    void this.#http.stop();
  }

  /** The node is about to stop. Resolves once the client has been sent all its answers. */
  leave(): Promise<void> {
    return this.#http.leave(etcdError("stopped").message);
  }

  /** Why the client may do nothing; null where it may. */
  get #refusal(): string | null {
    return this.#stream.refusal ?? null;
  }

  #hurry(): void {
    const { clock } = this.#gateway.world;
    this.#refusedTimer ??= clock.setTimer(() => this.cut(), HELLO_TIMEOUT_MS);
  }

  #answeringOf(who: HttpClient): Answering {
    if (this.#answering !== null) return this.#answering;
    const { client, release } = this.#gateway.admit(who, this);
    this.#release = release;
    const { calls, stopping } = this.#gateway;
    return this.#answering = { client, calls, stopping };
  }
}
