/**
 * The clients of a node: takes over their connections after the hello, and bounds them.
 *
 * Whoever listens reads the first message of a connection; a hello with the role `client` and
 * whatever arrived behind it are handed to {@linkcode ClientService.accept}.
 *
 * A connection ends with the certificate of its client. That of another node, which hands requests
 * on or asks for its program, stays: certificates that were made on one day would stop the cluster
 * in one second.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Requests } from "../../../core/driver/requests/requests.ts";
import { CONNECTIONS_MAX } from "../../../base/limits.ts";
import { LimitReports } from "../../../core/observability/limit_reports.ts";
import { silentLogger } from "../../../core/observability/logger.ts";
import { afterExpiry } from "../../../base/runtime/after_expiry.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  Runtime,
} from "../../../base/runtime/runtime.ts";
import { expiryReason } from "../../../core/transport/certificate_expiry.ts";
import { ByteBuilder } from "../../../core/wire/format/byte_builder.ts";
import { writeClientMessage } from "../../../core/wire/messages/client_codec.ts";
import {
  EVERY_WATCH_PROTOCOL,
  type Hello,
  type HelloReply,
  SIGN_OF_LIFE_PROTOCOL,
} from "../../../core/wire/messages/hello.ts";
import type { AccessControl } from "./access_control.ts";
import type { MemoryLimit } from "../port/memory_limit.ts";
import {
  ClientServiceConnection,
  type ClientServiceConnectionOptions,
} from "./client_service_connection.ts";
import { Forwarders } from "./forwarder.ts";

/** How often a client that reads too slowly is looked at, in milliseconds. */
const SLOW_READER_CHECK_MS = 5;

/** What clients are told from the moment when they are to leave. */
const STOPPING = "the node is stopping";

/** A connection whose hello named a client. */
export interface AcceptedClient {
  /** Already started: its handler must pass everything on to what `accept` returns. */
  readonly stream: ByteStream;
  readonly hello: Hello;
  /** What arrived behind the hello; may be empty. */
  readonly bufferedBytes: Uint8Array;
}

/** A node that answers requests, and judges who asks. */
export interface ServedNode extends Requests {
  /** Accepts or refuses a client: wrong cluster, no common version, not ready. */
  helloReply(hello: Hello): HelloReply;
}

/** What a {@linkcode ClientService} is made of. */
export interface ClientServiceOptions {
  readonly node: ServedNode;
  /** Takes what clients are refused as they meet a limit; nobody hears of it unless given. */
  readonly limitReports?: LimitReports;
  /** Bounds what all clients have the node hold; nobody does unless given. */
  readonly memory?: MemoryLimit;
  /** Called with a line for the log when a client is refused, breaks the protocol or is cut off. */
  readonly warn: (message: string) => void;
  /** Says who may do what; without it everybody may do everything. */
  readonly access?: AccessControl;
  /** Retires the node; such requests are refused unless given. */
  readonly retire?: ClientServiceConnectionOptions["retire"];
}

/** Answers clients. */
export class ClientService {
  readonly #clock: Clock;
  readonly #options: ClientServiceOptions;
  readonly #limitReports: LimitReports;
  /** Answers those who cannot reach the leader. */
  readonly #forwarders: Forwarders;
  readonly #connections = new Map<ClientServiceConnection, ByteStream>();
  /** Connections that are not read from before their client has read. */
  readonly #paused = new Set<ClientServiceConnection>();
  #isTimerSet = false;
  #isClosed = false;
  /** Hears that the last client is gone. */
  #emptied: () => void = () => {};

  /** Creates a service without clients. */
  constructor(runtime: Runtime, options: ClientServiceOptions) {
    this.#clock = runtime.clock;
    this.#options = options;
    this.#limitReports = options.limitReports ?? new LimitReports(runtime.clock, silentLogger);
    this.#forwarders = new Forwarders(runtime, options.node);
  }

  /** Clients that are connected. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /**
   * Takes over a connection: replies to its hello, then answers its requests.
   *
   * @returns The handler that the stream's events go to from now on.
   */
  accept(client: AcceptedClient): ByteStreamHandler {
    const reply = this.#reply(client.hello);
    const builder = new ByteBuilder();
    writeClientMessage(builder, { type: "helloReply", reply });
    client.stream.write(builder.take());
    if (reply.refusal !== "none") {
      // One that comes too early is told so, and comes again: nobody has to act.
      if (reply.refusal !== "notReady") {
        this.#options.warn(`Refused client ${client.stream.remoteAddress}: ${reply.reason}`);
      }
      client.stream.close();
      return REFUSED;
    }
    const { node, access } = this.#options;
    const caller = access?.callerOf(client.stream.certificate, client.hello) ?? null;
    const isForwarded = client.hello.forwarding === "wanted";
    const served = isForwarded ? this.#forwarders.take(caller) : { node, release: () => {} };
    let forgetExpiry = (): void => {};
    const connection = new ClientServiceConnection({
      stream: client.stream,
      clock: this.#clock,
      limitReports: this.#limitReports,
      node,
      leaderRequests: served.node,
      callerName: caller?.name ?? null,
      judge: access?.judgeOf(caller, client.stream.certificate) ?? null,
      retire: this.#options.retire,
      program: client.hello,
      isToldForAll: reply.protocol >= EVERY_WATCH_PROTOCOL,
      isShownLife: reply.protocol >= SIGN_OF_LIFE_PROTOCOL,
      holdsMuch: () => this.#options.memory?.begin(),
      paused: (paused) => this.#onPaused(paused),
      closed: (closed, complaint) => {
        served.release();
        forgetExpiry();
        this.#onClosed(closed, complaint);
      },
    });
    this.#connections.set(connection, client.stream);
    this.#options.memory?.add(connection);
    forgetExpiry = this.#endAtExpiry(connection, client.stream);
    if (client.bufferedBytes.length > 0) connection.data(client.bufferedBytes);
    return connection;
  }

  /**
   * Takes no client and no request any more, and closes each connection behind its last answer.
   *
   * @returns The streams, once all of them are closed from this side.
   */
  async leave(): Promise<readonly ByteStream[]> {
    this.#isClosed = true;
    const streams = [...this.#connections.values()];
    for (const connection of [...this.#connections.keys()]) connection.dismiss(STOPPING, null);
    if (this.#connections.size > 0) await new Promise<void>((resolve) => this.#emptied = resolve);
    return streams;
  }

  /** Sends what is answered and closes every connection; what is unanswered stays so. */
  close(): void {
    this.#isClosed = true;
    this.#forwarders.close();
    for (const connection of [...this.#connections.keys()]) connection.close();
    assert(this.#connections.size === 0, () => `${this.#connections.size} connections are left`);
  }

  /** Returns what takes that back. */
  #endAtExpiry(connection: ClientServiceConnection, { certificate }: ByteStream): () => void {
    if (!certificate) return () => {};
    const expired = (): void => {
      if (this.#options.access?.isOfNode(certificate) === true) return;
      connection.dismiss(expiryReason(certificate));
    };
    return afterExpiry(certificate, { clock: this.#clock, expired });
  }

  #reply(hello: Hello): HelloReply {
    const reply = this.#options.node.helloReply(hello);
    if (reply.refusal !== "none") return reply;
    if (this.#isClosed) return { ...reply, refusal: "notReady", reason: STOPPING };
    if (this.#connections.size < CONNECTIONS_MAX) return reply;
    const reason = `the limit of ${CONNECTIONS_MAX} client connections is reached`;
    return { ...reply, refusal: "tooManyConnections", reason };
  }

  #onClosed(connection: ClientServiceConnection, complaint: string | null): void {
    this.#connections.delete(connection);
    this.#options.memory?.delete(connection);
    this.#paused.delete(connection);
    if (this.#connections.size === 0) this.#emptied();
    if (complaint === null) return;
    this.#options.warn(`Closed the connection of client ${connection.remoteAddress}: ${complaint}`);
  }

  #onPaused(connection: ClientServiceConnection): void {
    this.#paused.add(connection);
    if (this.#isTimerSet) return;
    this.#isTimerSet = true;
    this.#clock.setTimer(() => this.#checkPaused(), SLOW_READER_CHECK_MS);
  }

  /** A stream does not say when it drained, so while one is paused this looks. */
  #checkPaused(): void {
    this.#isTimerSet = false;
    for (const connection of [...this.#paused]) {
      this.#paused.delete(connection);
      connection.resumeIfDrained();
    }
  }
}

/** The handler of a connection that was refused: nothing is read. */
const REFUSED: ByteStreamHandler = { data: () => {}, closed: () => {} };
