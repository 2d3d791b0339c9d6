/**
 * TCP by node:net, and TLS by node:tls, for Node, Deno and Bun alike. Deno's native calls take more
 * processor time a message and carry a quarter fewer.
 *
 * @module
 */
import * as net from "node:net";
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import { joinAddress } from "../../address.ts";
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
} from "../runtime.ts";
import { SystemClock } from "../system_clock.ts";
import { NameDialer } from "./name_dialer.ts";
import { NameResolver } from "./name_resolver.ts";
import { type Dialing, SocketStream, watchAccepted } from "./socket_stream.ts";
import { networkError } from "./system_error.ts";
import { type LookUp, lookUpBySystem } from "./system_look_up.ts";
import { openFilesMax } from "./system_machine.ts";
import { systemRoutes } from "./system_routes.ts";
import type { TlsAcceptor } from "./tls.ts";

/** Connections that wait in the kernel to be accepted. */
const BACKLOG = 511;

/** Makes the connection of a socket that has connected just now. */
type StreamOf = (socket: net.Socket) => ByteStream;

/** The network of this machine. */
export class SocketNetwork implements Network {
  readonly #names: NameDialer;
  readonly #streamOf: StreamOf;
  readonly examineTls = examineTls;
  readonly routes: Routes;

  /** Finds hosts by `lookUp`; `streamOf` takes over what was dialed without TLS. */
  constructor(
    lookUp: LookUp =
      new NameResolver({ clock: new SystemClock(), askSystem: lookUpBySystem }).lookUp,
    streamOf: StreamOf = (socket) => new SocketStream(socket),
  ) {
    this.#streamOf = streamOf;
    this.routes = systemRoutes(lookUp);
    this.#names = new NameDialer(this.routes.lookUp, (options) => dialAddress(options, streamOf));
  }

  /** Listens; connections are given to `onConnection` with TCP_NODELAY on. */
  async listen(options: ListenOptions): Promise<Listener> {
    const filesMax = await openFilesMax();
    const { host, port, onConnection } = options;
    const tls = await tlsAcceptor(options);
    return await new Promise((resolve, reject) => {
      const server = net.createServer((socket) => {
        if (tls !== null) return tls.accept(socket);
        watchAccepted(socket);
        onConnection(new SocketStream(socket));
      });
      // Later errors come from connections that cannot be accepted, as too many files are open.
      // Those end; the dialling side sees it, and listening goes on.
      server.on("error", (error) => reject(cannotListen(options, error)));
      server.listen({ host, port, backlog: BACKLOG, exclusive: true }, () => {
        const close = (): Promise<void> => stop(server);
        const listener = { port: portOf(server), openFilesMax: filesMax, close };
        resolve(tls === null ? listener : { ...listener, setTls: (next) => tls.setTls(next) });
      });
    });
  }

  /** Dials an address, or a host by its name. */
  connect(options: ConnectOptions): Promise<ByteStream> {
    const { host, tls } = options;
    if (net.isIP(host) !== 0) return dialAddress(options, this.#streamOf);
    // Whichever address answers, its certificate is that of the name.
    return this.#names.dial(
      tls === undefined ? options : { ...options, tls: { serverName: host, ...tls } },
    );
  }
}

/** What the certificates of this side say; see {@linkcode Network.examineTls}. */
export async function examineTls(tls: TlsOptions): Promise<TlsFacts> {
  const { readTlsFacts } = await import("./tls_facts.ts");
  return readTlsFacts(tls);
}

/** The port that a server listens on. */
function portOf(server: net.Server): number {
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** Stops to listen. The server's own "close" event waits for every connection to end. */
function stop(server: net.Server): Promise<void> {
  server.close();
  return new Promise((resolve) => setImmediate(resolve));
}

/** Dials an address. */
async function dialAddress(options: ConnectOptions, streamOf: StreamOf): Promise<ByteStream> {
  const { host, port, timeoutMs, signal } = options;
  const what = `Cannot connect to "${joinAddress({ host, port })}"`;
  const dial = await dialler(options, streamOf).catch((error) => {
    throw networkError(what, error);
  });
  if (signal?.aborted === true) throw new NetworkError("ECANCELED", `${what}: canceled`);
  return await new Promise((resolve, reject) => {
    const { socket, opened, open } = dial();
    const timer = setTimeout(() => {
      reject(new NetworkError("ETIMEDOUT", `${what}: no response within ${timeoutMs} ms`));
      socket.destroy();
    }, timeoutMs);
    // Once the connection stands, its stream ends it.
    const abort = (): void => {
      reject(new NetworkError("ECANCELED", `${what}: canceled`));
      socket.destroy();
    };
    signal?.addEventListener("abort", abort, { once: true });
    // Stays, as a socket without it throws what follows a failure; a promise is settled once.
    socket.on("error", (error) => {
      clearTimeout(timer);
      reject(networkError(what, error));
    });
    socket.once("close", () => {
      clearTimeout(timer);
      reject(
        new NetworkError(
          "ECONNRESET",
          `${what}: the other side closed the connection (ECONNRESET)`,
        ),
      );
    });
    socket.once(opened, () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      if (socket.destroyed) return;
      try {
        resolve(open());
      } catch (error) {
        reject(networkError(what, error));
      }
    });
  });
}

/** How to dial. What TLS takes is loaded where it is used: a command would wait for it. */
async function dialler(
  { tls, ...options }: ConnectOptions,
  streamOf: StreamOf,
): Promise<() => Dialing> {
  if (tls !== undefined) return (await import("./tls.ts")).tlsDialler({ ...options, tls });
  const { host, port } = options;
  return () => {
    const socket = net.connect({ host, port, noDelay: true });
    return { socket, opened: "connect", open: () => streamOf(socket) };
  };
}

/** What takes the connections of a listener with TLS; null for one without. */
async function tlsAcceptor(options: ListenOptions): Promise<TlsAcceptor | null> {
  const { tls } = options;
  if (tls === undefined) return null;
  const { TlsAcceptor } = await import("./tls.ts");
  try {
    return new TlsAcceptor({ ...options, tls });
  } catch (error) {
    throw cannotListen(options, error);
  }
}

/** Why there is no listener. */
export function cannotListen(
  { host, port }: Pick<ListenOptions, "host" | "port">,
  error: unknown,
): NetworkError {
  if (error instanceof NetworkError) return error;
  const what = `Cannot listen on "${joinAddress({ host, port })}"`;
  const { code, message } = networkError(what, error);
  return listenError(code, message, { cause: error });
}
