/**
 * The `Network` implementation based on node:net and node:tls. Deno's native API is not used,
 * because it needs more CPU time and has about 25% lower throughput.
 *
 * @module
 */
import type { Server } from "node:net";
import { setImmediate } from "node:timers";
import { joinAddress } from "../base/address.ts";
import { net } from "../base/runtime/lazy_builtins.ts";
import {
  type ByteStream,
  type ConnectOptions,
  type Listener,
  listenError,
  type ListenOptions,
  type Network,
  NetworkError,
  type Routes,
  type TlsFacts,
  type TlsOptions,
} from "../base/runtime/runtime.ts";
import { SystemClock } from "./system_clock.ts";
import { connectErrorPrefix, superviseAttempt } from "./tcp/connection_attempt.ts";
import { ipFamily } from "./tcp/ip_family.ts";
import { type DialAddress, NameDialer } from "./tcp/name_dialer.ts";
import { NameResolver } from "./tcp/name_resolver.ts";
import { type ConnectingSocket, SocketStream, type TakeOver } from "./tcp/socket_stream.ts";
import { acceptedConnections } from "./tcp/stalled_connections.ts";
import type { UserGate } from "./peer_user.ts";
import { limitUnsentBytes, type SocketHandle } from "./process/system_calls.ts";
import { networkError } from "./system_error.ts";
import { type LookUp, lookUpBySystem } from "./tcp/system_look_up.ts";
import { openFilesMax } from "./system_machine.ts";
import { systemRoutes } from "./tcp/system_routes.ts";
import type { TlsAcceptor } from "./tls/tls.ts";

const BACKLOG = 511;

export class SocketNetwork implements Network {
  readonly #nameDialer: NameDialer;
  readonly #dialAddress: DialAddress;
  readonly examineTls = examineTls;
  readonly routes: Routes;

  constructor(
    lookUp: LookUp =
      new NameResolver({ clock: new SystemClock(), systemLookUp: lookUpBySystem }).lookUp,
    dialAddress: DialAddress = dialSocket,
  ) {
    this.#dialAddress = dialAddress;
    this.routes = systemRoutes(lookUp);
    this.#nameDialer = new NameDialer(this.routes.lookUp, dialAddress);
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const filesMax = await openFilesMax();
    const { host, port, onConnection } = options;
    const gate = await createUserGate(options);
    const tls = await createTlsAcceptor(options);
    return await new Promise((resolve, reject) => {
      const server = net.createServer((socket) => {
        if (tls !== null) return tls.accept(socket, () => gate?.refusalOf(socket) ?? null);
        const stream = new SocketStream(socket, { isAccepted: true });
        if (gate === null) onConnection(stream);
        else gate.accept(socket, stream);
      });
      // Later errors come from connections that cannot be accepted, for example because too many
      // files are open. They can be ignored, because the server keeps listening.
      server.on("error", (error) => reject(toListenError(options, error)));
      server.listen({ host, port, backlog: BACKLOG, exclusive: true }, () => {
        limitUnsentBytes((server as { _handle?: SocketHandle })._handle);
        const close = (): Promise<void> => {
          acceptedConnections.liftUnsentLimits(listener.port);
          return stopListening(server);
        };
        const listener = { port: listeningPort(server), openFilesMax: filesMax, close };
        gate?.probe(listener.port);
        resolve(tls === null ? listener : { ...listener, setTls: (next) => tls.setTls(next) });
      });
    });
  }

  connect(options: ConnectOptions): Promise<ByteStream> {
    const { host, tls } = options;
    if (ipFamily(host) !== 0) return this.#dialAddress(options);
    // Verify the certificate against the host name, whichever of its addresses responds.
    return this.#nameDialer.dial(
      tls === undefined ? options : { ...options, tls: { serverName: host, ...tls } },
    );
  }
}

/** Returns null if the listener admits every user. */
export async function createUserGate(options: ListenOptions): Promise<UserGate | null> {
  if (options.ownUserOnly === undefined || globalThis.process.platform !== "linux") return null;
  return new (await import("./peer_user.ts")).UserGate(options);
}

/** Validates the certificates and the key, and returns facts about them, such as their expiry. */
export async function examineTls(tls: TlsOptions): Promise<TlsFacts> {
  const { readTlsFacts } = await import("./tls/tls_facts.ts");
  return readTlsFacts(tls);
}

function listeningPort(server: Server): number {
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** Does not wait for the "close" event, which fires only after all connections have ended. */
function stopListening(server: Server): Promise<void> {
  server.close();
  return new Promise((resolve) => setImmediate(resolve));
}

export async function dialSocket(
  options: ConnectOptions,
  takeOver: TakeOver = () => null,
): Promise<ByteStream> {
  const what = connectErrorPrefix(options);
  const dial = await createDialer(options, takeOver).catch((error) => {
    throw networkError(what, error);
  });
  return await superviseAttempt(options, (outcome) => {
    const { socket, connectEvent, createStream } = dial();
    // Never remove this listener, because a socket without one throws on later errors.
    socket.on("error", outcome.failed);
    socket.once("close", () => {
      const message = `${what}: the other side closed the connection (ECONNRESET)`;
      outcome.failed(new NetworkError("ECONNRESET", message));
    });
    socket.once(connectEvent, () => {
      if (socket.destroyed) return;
      try {
        outcome.opened(createStream());
      } catch (error) {
        outcome.failed(error);
      }
    });
    return () => socket.destroy();
  });
}

/** The TLS code is loaded lazily, because loading it slows down CLI startup. */
async function createDialer(
  { tls, ...options }: ConnectOptions,
  takeOver: TakeOver,
): Promise<() => ConnectingSocket> {
  if (tls !== undefined) {
    return (await import("./tls/tls.ts")).tlsDialler({ ...options, tls }, takeOver);
  }
  const { host, port } = options;
  return () => {
    const socket = net.connect({ host, port, noDelay: true });
    const createStream = (): ByteStream => takeOver(socket) ?? new SocketStream(socket);
    return { socket, connectEvent: "connect", createStream };
  };
}

async function createTlsAcceptor(options: ListenOptions): Promise<TlsAcceptor | null> {
  const { tls } = options;
  if (tls === undefined) return null;
  const { TlsAcceptor } = await import("./tls/tls.ts");
  try {
    return new TlsAcceptor({ ...options, tls });
  } catch (error) {
    throw toListenError(options, error);
  }
}

export function toListenError(
  { host, port }: Pick<ListenOptions, "host" | "port">,
  error: unknown,
): NetworkError {
  if (error instanceof NetworkError) return error;
  const what = `Cannot listen on "${joinAddress({ host, port })}"`;
  const { code, message } = networkError(what, error);
  return listenError(code, message, { cause: error });
}
