/**
 * TCP on Bun: Bun's own listener, which costs 10 to 15 % less processor time a message than
 * node:net, with TLS as well; and node:net for dialling, where, unlike with Bun's own call, a dial
 * that takes too long can be given up. What was dialed without TLS is then taken from node:net.
 *
 * The few of Bun's own calls are typed here and in bun_stream.ts, so that the other runtimes' type
 * checkers pass.
 *
 * @module
 */
import type * as net from "node:net";
import process from "node:process";
import type {
  ByteStream,
  ConnectOptions,
  Listener,
  ListenOptions,
  Network,
  Routes,
} from "../runtime.ts";
import { cannotListen, examineTls, SocketNetwork } from "../shared/socket_network.ts";
import { SocketStream } from "../shared/socket_stream.ts";
import { openFilesMax } from "../shared/system_machine.ts";
import { createBunLookUp } from "./bun_look_up.ts";
import { type BunSocket, type BunSocketHandler, BunStream, socketHandler } from "./bun_stream.ts";

/** Shared by all networks of this process. */
const lookUp = createBunLookUp(process.versions["bun"] ?? "");

/** The versions of Bun in which a socket was seen to leave node:net for other callbacks. */
const TRIED_VERSIONS = /^1\.[45]\./;

/** A socket of node:net as Bun makes it; nobody has promised that. */
interface WrappedSocket {
  readonly _handle?: BunSocket & { reload?(options: { readonly socket: BunSocketHandler }): void };
}

/** The connection of a socket that node:net has dialed: Bun's own below it, where that is known. */
function streamOfDialed(socket: net.Socket): ByteStream {
  const own = (socket as WrappedSocket)._handle;
  const isTried = TRIED_VERSIONS.test(process.versions["bun"] ?? "");
  if (!isTried || own?.reload === undefined) return new SocketStream(socket);
  own.reload({ socket: socketHandler(() => {}) });
  return new BunStream(own, { isDialed: true });
}

/** The network of this machine, seen from Bun. */
export class BunNetwork implements Network {
  readonly #sockets = new SocketNetwork(lookUp, streamOfDialed);
  readonly examineTls = examineTls;
  readonly routes: Routes = this.#sockets.routes;

  /** Listens. */
  async listen(options: ListenOptions): Promise<Listener> {
    const { host, port, tls, onConnection } = options;
    const filesMax = await openFilesMax();
    const { Bun } = globalThis as unknown as { Bun: BunSockets };
    try {
      // What TLS takes is loaded where it is used.
      const acceptor = tls === undefined
        ? null
        : new (await import("./bun_tls.ts")).BunTlsAcceptor({ ...options, tls });
      const listener = Bun.listen({
        hostname: host,
        port,
        exclusive: true,
        allowHalfOpen: true,
        socket: socketHandler((socket) => {
          if (acceptor === null) onConnection(new BunStream(socket));
          else acceptor.accept(socket);
        }),
      });
      const close = async () => listener.stop();
      const open = { port: listener.port, openFilesMax: filesMax, close };
      return acceptor === null ? open : { ...open, setTls: (next) => acceptor.setTls(next) };
    } catch (error) {
      throw cannotListen(options, error);
    }
  }

  /** Dials. */
  connect(options: ConnectOptions): Promise<ByteStream> {
    return this.#sockets.connect(options);
  }
}

/** The part of the global `Bun` that is used here. */
interface BunSockets {
  listen(options: {
    readonly hostname: string;
    readonly port: number;
    readonly exclusive: boolean;
    /** Whether the other side's FIN leaves this side open. */
    readonly allowHalfOpen: boolean;
    readonly socket: BunSocketHandler;
  }): {
    readonly port: number;
    /** Stops listening; connections live on. */
    stop(): void;
  };
}
