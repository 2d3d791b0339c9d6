/**
 * The one port of a node: accepts connections, reads how each begins, and hands it to the service
 * that wants connections of its kind: the links to peers, the service for clients, and whatever
 * else is offered. What nobody wants ends its own connection and harms nothing else.
 *
 * @module
 */
import { type HostAndPort, hostOf, joinAddress } from "../../../base/address.ts";
import { NO_TLS, PLAIN_FIX } from "../../../base/security_advice.ts";
import { HELLO_TIMEOUT_MS, MEMBERS_MAX, STOP_GRACE_MS } from "../../../base/limits.ts";
import { LimitReports } from "../../../core/observability/limit_reports.ts";
import { type Logger, silentLogger } from "../../../core/observability/logger.ts";
import {
  type ByteStream,
  type ByteStreamHandler,
  type Listener,
  type ListenOptions,
  NetworkError,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import { beginsWithTls } from "../../../base/runtime/tls_start.ts";
import type { TlsSource } from "../../../core/transport/credentials.ts";
import { writeTlsRefusal } from "../../../core/transport/tls_refusal.ts";
import type { GreetedConnection } from "../../../core/transport/transport.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import { FrameDecoder, HELLO_FRAME_BYTES_MAX } from "../../../core/wire/format/frame.ts";
import type { Hello, HelloReply } from "../../../core/wire/messages/hello.ts";
import {
  decodeHelloFrame,
  encodeGreeting,
  RefusedByDialerError,
} from "../../../core/wire/messages/hello_codec.ts";
import { describeReceiveFailure } from "../../../core/wire/receive_failure.ts";
import { type ConnectionBounds, ConnectionLimits, ServedClients } from "./connection_limits.ts";
import { MemoryLimit } from "./memory_limit.ts";
import { Ipv6Listener } from "./ipv6_listener.ts";
import { NamedListener, type Neighbours } from "./named_listener.ts";
import { NodeCertificate } from "./node_certificate.ts";

/** How often is looked whether connections that were closed have ended, in milliseconds. */
const LINGER_CHECK_MS = 5;

/** A connection that begins with something else than a hello; the decoder holds all of it. */
export interface ForeignConnection extends Omit<GreetedConnection, "hello"> {
  readonly hello: null;
}

/** Who wants connections of a kind. */
export interface Service {
  /**
   * A connection has begun. Takes it, so that it hands the stream over or ends it before it
   * returns true; or leaves it to others.
   */
  take(connection: GreetedConnection | ForeignConnection): boolean;
  /** The node stops, and has answered what waited. */
  stop?(): void;
}

/** A service for every client. */
export function clientService(serve: (connection: GreetedConnection) => void): Service {
  return {
    take: (connection) => {
      if (connection.hello === null || connection.hello.role !== "client") return false;
      serve(connection);
      return true;
    },
  };
}

/** Where to listen, and where to say what is refused. */
export interface PortOptions extends ConnectionBounds {
  readonly nodeId: NodeId;
  readonly listen: { readonly host: string; readonly port: number };
  readonly logger?: Logger;
  /** Encrypts every connection, dialed ones too; plain unless given. */
  readonly tls?: TlsSource | undefined;
  /** Takes plain connections as well. */
  readonly tlsOptional?: boolean;
  /** Nobody is to be warned that there is no TLS. */
  readonly insecure?: boolean;
}

/** What ports have in common that others reach as one. */
export type SharedParts = Pick<Port, "runtime" | "certificate" | "connections" | "memory">;

/** A port; it belongs to one node. */
export class Port {
  /** The world around the node; its network encrypts where there is a certificate. */
  readonly runtime: Runtime;
  /** What clients were refused as they met a limit of this node. */
  readonly limitReports: LimitReports;
  /** What the node proves itself with; null where nothing is encrypted. */
  readonly certificate: NodeCertificate | null;
  readonly #options: PortOptions;
  readonly #logger: Logger;
  readonly #services: Service[] = [];
  /** All connections of the node, those of its other ports too. */
  readonly connections: ConnectionLimits;
  /** What all clients have the node hold. */
  readonly memory: MemoryLimit;
  /** Those that the node serves. */
  readonly clients = new ServedClients();
  /** Answers a hello, whoever says it; there from the moment when somebody listens. */
  greet!: (hello: Hello) => HelloReply;
  #listener: NamedListener<Listener> | null = null;
  #ipv6: Ipv6Listener | null = null;
  /** Why each id or host was refused last: it dials again and again. A stranger may claim any. */
  readonly #refusals = new Map<NodeId | string, string>();

  /** Creates a port that does not listen yet; `shared` is what it has in common with others. */
  constructor(runtime: Runtime, options: PortOptions, shared?: SharedParts) {
    const { tls, logger = silentLogger } = options;
    this.certificate = shared?.certificate ??
      (tls === undefined ? null : new NodeCertificate(runtime, { ...options, tls, logger }));
    this.runtime = this.certificate?.runtime ?? runtime;
    this.#options = options;
    this.#logger = logger;
    this.limitReports = new LimitReports(runtime.clock, logger);
    this.memory = shared?.memory ?? new MemoryLimit(runtime.clock, this.limitReports);
    this.connections = shared?.connections ??
      new ConnectionLimits(options, logger, this.limitReports);
  }

  /** The address in use. */
  get address(): Address {
    return this.#listener?.address ?? joinAddress(this.#options.listen);
  }

  /** Hands connections to a further service from now on, where those before it do not want them. */
  offer(service: Service): void {
    this.#services.push(service);
  }

  /** Listens; `greet` answers the hellos that no service takes. Rejects with a NetworkError. */
  async listen(greet: (hello: Hello) => HelloReply): Promise<void> {
    this.greet = greet;
    const options: Omit<ListenOptions, keyof HostAndPort> = {
      refusal: writeTlsRefusal,
      onConnection: (stream) => this.#accept(stream),
    };
    this.#listener = await this.openListener(this.#options.listen, options);
    this.#listener.onExposed((address) => this.warnOfStrangers(address));
    this.connections.allowFiles(this.#listener.first.openFilesMax);
    const { network, clock } = this.runtime;
    if (this.#options.listen.host !== "0.0.0.0" || network.routes === undefined) return;
    this.#ipv6 = new Ipv6Listener({
      open: (at) => network.listen({ ...options, ...at }),
      routes: network.routes,
      clock,
      logger: this.#logger,
      port: this.#listener.first.port,
      onListening: (address) => this.warnOfStrangers(address),
    });
  }

  /** Makes the port reachable at this address if it needs IPv6; see {@linkcode Ipv6Listener}. */
  advertise(address: Address): void {
    this.#ipv6?.advertise(address);
  }

  /** Listens on all that a host stands for, for this port or another one of its node. */
  openListener(
    where: HostAndPort,
    options: Omit<ListenOptions, keyof HostAndPort>,
  ): Promise<NamedListener<Listener>> {
    const { network, clock } = this.runtime;
    const open = (at: HostAndPort): Promise<Listener> => network.listen({ ...options, ...at });
    return NamedListener.open(where, { open, routes: network.routes, clock, logger: this.#logger });
  }

  /** Sees to it that the other nodes reach this one by its name; see {@linkcode NamedListener}. */
  async follow(neighbours: Neighbours): Promise<void> {
    this.advertise(neighbours.own);
    await this.#listener?.follow(neighbours);
  }

  /** Whoever reaches a port without TLS may do everything: that should be meant. */
  warnOfStrangers(address: Address): void {
    const { insecure = false } = this.#options;
    if (this.certificate !== null || insecure) return;
    this.#logger.warn(
      "Accepting remote connections without TLS: anyone who can reach this port can read and " +
        "write all data",
      { address, fix: PLAIN_FIX },
    );
  }

  /**
   * Waits until the other sides have closed these too, for STOP_GRACE_MS at most: `close` resets a
   * connection, and with it the answers that are still on their way.
   */
  async linger(streams: readonly ByteStream[]): Promise<void> {
    const { clock } = this.runtime;
    const endMs = clock.nowMs() + STOP_GRACE_MS;
    while (streams.some((stream) => this.connections.has(stream)) && clock.nowMs() < endMs) {
      await new Promise<void>((resolve) => clock.setTimer(resolve, LINGER_CHECK_MS));
    }
  }

  /** Tells every service that the node stops. */
  stopServices(): void {
    for (const service of this.#services) service.stop?.();
  }

  /** Stops listening and ends every connection. */
  async close(): Promise<void> {
    this.connections.close();
    this.memory.stop();
    this.certificate?.close();
    await Promise.all([this.#listener?.close(), this.#ipv6?.close()]);
    for (const stream of this.connections.streams) stream.destroy();
  }

  /** Offers a connection to the services; whether one of them has taken it. */
  take(connection: GreetedConnection | ForeignConnection): boolean {
    return this.#services.some((service) => service.take(connection));
  }

  /** Answers a hello with a refusal, and says so once for an id and a reason. */
  refuse({ hello, stream }: GreetedConnection, reply: HelloReply): void {
    const { nodeId, role } = hello;
    const { reason, refusal } = reply;
    stream.write(encodeGreeting({ type: "helloReply", reply }));
    stream.close();
    if (this.#isNews(nodeId, reason)) {
      const { remoteAddress } = stream;
      // Nodes that are started together meet such as are not ready yet, and come again.
      const level = role !== "client" && refusal === "notReady" ? "debug" : "warn";
      this.#logger[level]("Refused a connection", { remoteAddress, nodeId, reason });
    }
  }

  /** An id was accepted: its next refusal is news. */
  accepted(nodeId: NodeId): void {
    this.#refusals.delete(nodeId);
  }

  #accept(stream: ByteStream): void {
    const { clock } = this.runtime;
    const decoder = new FrameDecoder();
    decoder.frameBytesMax = HELLO_FRAME_BYTES_MAX;
    const chunks: Uint8Array[] = [];
    let handler: ByteStreamHandler | null = null;
    const handOver = (next: ByteStreamHandler): void => void (handler = next);
    const isTaken = this.connections.began(stream);
    const timer = clock.setTimer(() => {
      if (handler !== null) return;
      this.#tellEnd(stream, `no handshake within ${HELLO_TIMEOUT_MS} ms`);
      stream.destroy();
    }, HELLO_TIMEOUT_MS);
    stream.start({
      data: (chunk) => {
        if (handler !== null) return handler.data(chunk);
        chunks.push(chunk);
        const hello = readHello(decoder, chunk);
        if (hello === null) return;
        clock.clearTimer(timer);
        if (!(hello instanceof Error)) return this.greeted({ stream, hello, decoder, handOver });
        const whole = new FrameDecoder();
        for (const part of chunks) whole.push(part);
        if (this.take({ stream, hello: null, decoder: whole, handOver })) return;
        const isTls = beginsWithTls(chunks[0]!);
        // What TLS keeps out dials again and again; of others each is told.
        if (isTls || hello instanceof RefusedByDialerError) this.tellOnce(stream, hello.message);
        else this.#tellEnd(stream, describeReceiveFailure(hello));
        if (!isTls) return stream.destroy();
        // Whoever dials with TLS learns from the first byte of this that there is none.
        stream.write(writeTlsRefusal(NO_TLS, "tls_unsupported"));
        stream.close();
      },
      closed: (error) => {
        clock.clearTimer(timer);
        this.connections.ended(stream);
        if (handler !== null) return handler.closed(error);
        const isTls = error instanceof NetworkError && error.code.startsWith("ETLS");
        if (isTls) this.tellOnce(stream, error.message);
      },
    });
    if (!isTaken) stream.destroy();
  }

  /** Hands a connection to the service that wants it, or says why it ends. */
  greeted(connection: GreetedConnection): void {
    const { hello, stream } = connection;
    const isClient = hello.role === "client";
    const reason = isClient ? this.connections.refusalOfClient(stream, this.clients) : null;
    if (reason === null && this.take(connection)) return;
    const reply = this.greet(hello);
    if (reason === null) {
      this.refuse(connection, {
        ...reply,
        refusal: "notReady",
        reason: "the node is not serving clients",
      });
      return;
    }
    const refusal = "tooManyConnections";
    stream.write(encodeGreeting({ type: "helloReply", reply: { ...reply, refusal, reason } }));
    stream.close();
  }

  /** Says why a connection was ended. */
  #tellEnd({ remoteAddress }: ByteStream, reason: string): void {
    this.#logger.warn("Closed a connection", { remoteAddress, reason });
  }

  /** The same once for a host and a reason: several may dial from there, each for its own. */
  tellOnce(stream: ByteStream, reason: string): void {
    const who = `${hostOf(stream.remoteAddress)}: ${reason}`;
    if (this.#isNews(who, reason)) this.#tellEnd(stream, reason);
  }

  /** Whether `who` is refused for another reason than the last time. */
  #isNews(who: NodeId | string, reason: string): boolean {
    if (this.#refusals.get(who) === reason) return false;
    this.#refusals.delete(who);
    const oldest = this.#refusals.keys().next();
    if (this.#refusals.size >= MEMBERS_MAX && !oldest.done) this.#refusals.delete(oldest.value);
    this.#refusals.set(who, reason);
    return true;
  }
}

/** The hello with which a connection begins, null where more is to come, or why it is none. */
function readHello(decoder: FrameDecoder, chunk: Uint8Array): Hello | Error | null {
  try {
    decoder.push(chunk);
    const frame = decoder.next();
    return frame === null ? null : decodeHelloFrame(frame);
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}
