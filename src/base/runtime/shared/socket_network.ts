/**
 * The `Network` implementation based on node:net and node:tls. Deno's native API is not used,
 * because it needs more CPU time and has about 25% lower throughput.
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

const BACKLOG = 511;

type StreamOf = (socket: net.Socket) => ByteStream;

export class SocketNetwork implements Network {
  readonly #names: NameDialer;
  readonly #streamOf: StreamOf;
  readonly examineTls = examineTls;
  readonly routes: Routes;

  constructor(
    lookUp: LookUp =
      new NameResolver({ clock: new SystemClock(), askSystem: lookUpBySystem }).lookUp,
    streamOf: StreamOf = (socket) => new SocketStream(socket),
  ) {
    this.#streamOf = streamOf;
    this.routes = systemRoutes(lookUp);
    this.#names = new NameDialer(this.routes.lookUp, (options) => dialAddress(options, streamOf));
  }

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
      // Later errors come from connections that cannot be accepted, for example because too many
      // files are open. They can be ignored, because the server keeps listening.
      server.on("error", (error) => reject(cannotListen(options, error)));
      server.listen({ host, port, backlog: BACKLOG, exclusive: true }, () => {
        const close = (): Promise<void> => stop(server);
        const listener = { port: portOf(server), openFilesMax: filesMax, close };
        resolve(tls === null ? listener : { ...listener, setTls: (next) => tls.setTls(next) });
      });
    });
  }

  connect(options: ConnectOptions): Promise<ByteStream> {
    const { host, tls } = options;
    if (net.isIP(host) !== 0) return dialAddress(options, this.#streamOf);
    // Verify the certificate against the host name, whichever of its addresses responds.
    return this.#names.dial(
      tls === undefined ? options : { ...options, tls: { serverName: host, ...tls } },
    );
  }
}

export async function examineTls(tls: TlsOptions): Promise<TlsFacts> {
  const { readTlsFacts } = await import("./tls_facts.ts");
  return readTlsFacts(tls);
}

function portOf(server: net.Server): number {
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** Does not wait for the "close" event, which fires only after all connections have ended. */
function stop(server: net.Server): Promise<void> {
  server.close();
  return new Promise((resolve) => setImmediate(resolve));
}

async function dialAddress(options: ConnectOptions, streamOf: StreamOf): Promise<ByteStream> {
  const { host, port, timeoutMs, signal } = options;
  const what = `Cannot connect to "${joinAddress({ host, port })}"`;
  const dial = await dialler(options, streamOf).catch((error) => {
    throw networkError(what, error);
  });
  if (signal?.aborted === true) throw new NetworkError("ECANCELED", `${what}: canceled`);
  return await new Promise((resolve, reject) => {
    const { socket, opened, open } = dial();
    const fail = (code: "ETIMEDOUT" | "ECANCELED", why: string): void => {
      reject(new NetworkError(code, `${what}: ${why}`));
      socket.destroy();
    };
    const timer = setTimeout(
      () => fail("ETIMEDOUT", `no response within ${timeoutMs} ms`),
      timeoutMs,
    );
    // The signal applies only until the connection is established.
    const abort = (): void => fail("ECANCELED", "canceled");
    signal?.addEventListener("abort", abort, { once: true });
    // Never remove this listener, because a socket without one throws on later errors.
    socket.on("error", (error) => {
      clearTimeout(timer);
      reject(networkError(what, error));
    });
    socket.once("close", () => {
      clearTimeout(timer);
      const message = `${what}: the other side closed the connection (ECONNRESET)`;
      reject(new NetworkError("ECONNRESET", message));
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

/** The TLS code is loaded lazily, because loading it slows down CLI startup. */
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

export function cannotListen(
  { host, port }: Pick<ListenOptions, "host" | "port">,
  error: unknown,
): NetworkError {
  if (error instanceof NetworkError) return error;
  const what = `Cannot listen on "${joinAddress({ host, port })}"`;
  const { code, message } = networkError(what, error);
  return listenError(code, message, { cause: error });
}
