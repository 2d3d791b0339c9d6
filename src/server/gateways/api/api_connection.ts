/**
 * One HTTP/1.1 connection to the API. The client is authenticated once, by its certificate, and all
 * of its requests run with the permissions of that certificate.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import { HANDSHAKE_TIMEOUT_MS } from "../../../base/limits.ts";
import type { ByteStream, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { WatchConnection } from "../../../core/driver/requests/unread_events.ts";
import type { RequestIds } from "../../../core/state_machine/exactly_once/command_id.ts";
import type { Forwarders } from "../../node/clients/forwarder.ts";
import type { ServingNode } from "../../node/gateway.ts";
import type { Holder } from "../../node/port/memory_limit.ts";
import type { Port } from "../../node/port/port.ts";
import type { HttpExchange, HttpResponse } from "../http/calls.ts";
import { HttpConnection } from "../http/connection.ts";
import { Http1Exchange } from "../http/http1/http1_exchange.ts";
import { STARTING } from "../probe_pages.ts";
import { TLS_FIX } from "./api_advice.ts";
import { pageProblem } from "./browser_guard.ts";
import { ClusterCalls } from "./cluster_calls.ts";
import { EVENTS_MEDIA, rejectionStream } from "./event_source.ts";
import { PROBES, serveProbe, statusOnly } from "./probes.ts";
import { Problem, PROBLEM_TYPE, protocolProblem } from "./problems.ts";
import { handleRequest, type RouterContext } from "./router.ts";

/** The state that all connections share after the node has started. */
export interface ServedApi extends Omit<RouterContext, "cluster" | "clock"> {
  readonly host: ServingNode;
  readonly forwarders: Forwarders;
  readonly commandIds: RequestIds;
}

interface ApiConnectionOptions {
  readonly port: Port;
  /** Null while the node is starting. The connection then rejects one request and closes. */
  readonly served: ServedApi | null;
  /** The reason why the connection exceeds a limit, or null. */
  readonly overLimit: string | null;
  /** Called when the socket has closed. */
  readonly gone: () => void;
}

export class ApiConnection implements Holder, WatchConnection {
  readonly stream: ByteStream;
  readonly #options: ApiConnectionOptions;
  readonly #http: HttpConnection;
  readonly #context: RouterContext;
  /** Created for the first request, because the client's certificate is not known earlier. */
  #cluster: ClusterCalls | null = null;
  #release: () => void = () => {};
  /** The latest lock request. It needs the cluster after a disconnect, to leave the lock's queue. */
  #waiting: Promise<void> | null = null;
  /** Closes the connection of a rejected client that does not complete a request. */
  #refusedTimer: TimerHandle | null = null;
  /** True after a probe, which is not rejected for a missing certificate. */
  #isProbe = false;

  constructor(stream: ByteStream, options: ApiConnectionOptions) {
    const { port, served, gone } = options;
    const { clock } = port.runtime;
    this.stream = stream;
    this.#options = options;
    this.#context = {
      clock,
      machine: served?.machine ?? "keyValue",
      knownHosts: served?.knownHosts ?? (() => []),
      cluster: () => this.#cluster ??= this.#admit(),
    };
    this.#http = new HttpConnection(stream, {
      clock,
      limitReports: port.limitReports,
      handler: { grpc: () => {}, http: (exchange) => this.#handle(exchange) },
      takesCalls: () => false,
      errorPage,
      received: () => {
        port.memory.begin();
        if (this.#cluster !== null || this.#refusal() === null) return;
        this.#refusedTimer ??= clock.setTimer(() => this.cut(), HANDSHAKE_TIMEOUT_MS);
      },
      closed: (fault) => {
        const close = (): void => {
          this.#cluster?.close();
          this.#release();
        };
        if (this.#waiting === null) close();
        else void this.#waiting.then(close);
        if (this.#refusedTimer !== null) clock.clearTimer(this.#refusedTimer);
        const reason = fault ?? (this.#isProbe ? null : stream.refusal ?? null);
        if (reason !== null) port.logOnce(stream, reason);
      },
      gone,
    });
  }

  get clientName(): string {
    return this.stream.certificate?.commonName || hostOf(this.stream.remoteAddress);
  }

  get heldBytes(): number {
    return this.#http.heldBytes;
  }

  get unreadBytes(): number {
    return this.#http.unreadBytes;
  }

  cut(): void {
    this.#http.cut();
  }

  /** Ends a watch, or sends the pending response, and then closes the connection. */
  stop(): void {
    void this.#http.stop();
  }

  /** Like `stop`, but also serves a request that is in transit. */
  leave(): Promise<void> {
    return this.#http.drain("The node is stopping");
  }

  #handle(exchange: HttpExchange): void {
    assert(exchange instanceof Http1Exchange, "the API accepts only HTTP/1.1");
    const probe = exchange.path.startsWith("/v1/") ? undefined : PROBES.get(exchange.path);
    if (probe === undefined || this.stream.refusalCode === "tls_required") {
      const handled = handleRequest(exchange, this.#context);
      if (exchange.method === "POST" && exchange.path.startsWith("/v1/locks/")) {
        this.#waiting = handled;
      }
      return;
    }
    this.#isProbe = true;
    if (this.#refusal() !== null) this.stop();
    const page = probe.page(this.#options.served?.host.requests.readings() ?? STARTING);
    const isTrusted = (this.stream.refusal ?? null) === null &&
      pageProblem(exchange, this.#context.knownHosts) === null;
    serveProbe(exchange, isTrusted ? page : statusOnly(page));
  }

  #refusal(): Problem | null {
    const { served, overLimit } = this.#options;
    const { refusal = null, refusalCode } = this.stream;
    if (refusal !== null) {
      const detail = refusalCode === "tls_required" ? "This port requires TLS" : refusal;
      return new Problem("denied", detail, { fix: [TLS_FIX] });
    }
    if (overLimit !== null) return new Problem("overloaded", overLimit);
    return served === null ? new Problem("shutdown", "The node is starting") : null;
  }

  #admit(): ClusterCalls {
    const refusal = this.#refusal();
    if (refusal !== null) {
      this.stop();
      throw refusal;
    }
    const { host: { access, node, requests }, forwarders, commandIds } = this.#options.served!;
    const { certificate } = this.stream;
    const caller = access.callerOf(certificate, { forwarding: "none" });
    const forwarder = forwarders.take(caller);
    this.#release = forwarder.release;
    const origin = { caller, address: this.stream.remoteAddress };
    return new ClusterCalls({
      clock: node.clock,
      requests,
      forwarder: access.auditLogOf(origin).watch(forwarder.node),
      commandIds,
      judge: access.authorizerOf(origin, certificate),
      clientName: this.clientName,
      line: this,
      appliedIndex: () => node.running?.driver.appliedIndex ?? 0,
    });
  }
}

function errorPage(status: number, reason: string, request: HttpExchange): HttpResponse {
  const problem = protocolProblem(status, reason);
  const events = rejectionStream(request, problem);
  if (events !== null) return { status: 200, contentType: EVENTS_MEDIA, body: events };
  return { status, contentType: PROBLEM_TYPE, body: `${problem.toJson()}\n` };
}
