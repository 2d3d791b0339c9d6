/**
 * The `Network` implementation for Bun.
 *
 * Listening uses Bun's native API, which needs 10 to 15% less CPU time per message than node:net.
 * Connecting uses node:net, because the native API cannot cancel a connection attempt. The native
 * socket is then taken over from node:net, or after the handshake from node:tls. CLI commands connect with the
 * native API (see bun_dial.ts).
 *
 * The Bun APIs are declared locally, so that the code type-checks on the other runtimes.
 *
 * @module
 */
import type * as net from "node:net";
import type {
  ByteStream,
  ConnectOptions,
  Listener,
  ListenOptions,
  Network,
  PeerCertificate,
  Routes,
} from "../../base/runtime/runtime.ts";
import {
  createUserGate,
  dialSocket,
  examineTls,
  SocketNetwork,
  toListenError,
} from "../socket_network.ts";
import { acceptedConnections } from "../tcp/stalled_connections.ts";
import { limitUnsentBytes } from "../process/system_calls.ts";
import { openFilesMax } from "../system_machine.ts";
import { nativeDialer } from "./bun_dial.ts";
import { IS_TESTED_BUN } from "../supported_versions.ts";
import { createBunLookUp } from "./bun_look_up.ts";
import { type BunSocket, type BunSocketHandler, BunStream, socketHandler } from "./bun_stream.ts";
import { BunTlsStream } from "./bun_tls_stream.ts";

const lookUp = createBunLookUp();

/** The undocumented internals of a node:net socket on Bun. */
interface WrappedSocket {
  readonly _handle?: BunSocket & { reload?(options: { readonly socket: BunSocketHandler }): void };
}

function takeOverSocket(socket: net.Socket, certificate?: PeerCertificate): ByteStream | null {
  const own = (socket as WrappedSocket)._handle;
  if (!IS_TESTED_BUN || own?.reload === undefined) return null;
  own.reload({ socket: socketHandler(() => {}) });
  if (certificate === undefined) return new BunStream(own, { isDialed: true });
  return new BunTlsStream(own, { certificate, isDialed: true });
}

export class BunNetwork implements Network {
  readonly #socketNetwork: SocketNetwork;
  readonly examineTls = examineTls;
  readonly routes: Routes;

  /** Set `exitsExplicitly` only if the process does not wait for its event loop to become empty. */
  constructor({ exitsExplicitly = false } = {}) {
    const dial = (options: ConnectOptions) => dialSocket(options, takeOverSocket);
    const isNative = exitsExplicitly && IS_TESTED_BUN;
    this.#socketNetwork = new SocketNetwork(lookUp, isNative ? nativeDialer(dial) : dial);
    this.routes = this.#socketNetwork.routes;
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const { host, port, tls } = options;
    const filesMax = await openFilesMax();
    const gate = await createUserGate(options);
    const { Bun } = globalThis as unknown as { Bun: BunSockets };
    try {
      const acceptor = tls === undefined
        ? null
        : new (await import("./bun_tls.ts")).BunTlsAcceptor({ ...options, tls }, gate);
      const listener = Bun.listen({
        hostname: host,
        port,
        exclusive: true,
        allowHalfOpen: true,
        socket: socketHandler((socket) => {
          if (acceptor !== null) return acceptor.accept(socket);
          const stream = new BunStream(socket);
          if (gate === null) options.onConnection(stream);
          else gate.accept(socket, stream);
        }),
      });
      limitUnsentBytes(listener);
      gate?.probe(listener.port);
      const close = async (): Promise<void> => {
        acceptedConnections.liftUnsentLimits(open.port);
        listener.stop();
      };
      const open = { port: listener.port, openFilesMax: filesMax, close };
      return acceptor === null ? open : { ...open, setTls: (next) => acceptor.setTls(next) };
    } catch (error) {
      throw toListenError(options, error);
    }
  }

  connect(options: ConnectOptions): Promise<ByteStream> {
    return this.#socketNetwork.connect(options);
  }
}

interface BunSockets {
  listen(options: {
    readonly hostname: string;
    readonly port: number;
    readonly exclusive: boolean;
    readonly allowHalfOpen: boolean;
    readonly socket: BunSocketHandler;
  }): {
    readonly fd?: number;
    readonly port: number;
    stop(): void;
  };
}
