/**
 * The `Network` implementation for Bun.
 *
 * Listening uses Bun's native API, which needs 10 to 15% less CPU time per message than node:net,
 * with or without TLS. Connecting uses node:net, because Bun's native API cannot cancel a slow
 * connection attempt. After a plaintext connection is established, its native socket is taken over
 * from node:net.
 *
 * The Bun APIs are declared here and in bun_stream.ts, so that the code also type-checks on the
 * other runtimes.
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

/** The DNS lookup function, shared by all `BunNetwork` instances of the process. */
const lookUp = createBunLookUp(process.versions["bun"] ?? "");

/** The Bun versions on which taking over a native socket from node:net has been tested. */
const TRIED_VERSIONS = /^1\.[45]\./;

/** The undocumented internals of a node:net socket on Bun. */
interface WrappedSocket {
  readonly _handle?: BunSocket & { reload?(options: { readonly socket: BunSocketHandler }): void };
}

/**
 * Wraps an outbound node:net socket as a stream. Uses the underlying native socket on tested Bun
 * versions, and node:net otherwise.
 */
function streamOfDialed(socket: net.Socket): ByteStream {
  const own = (socket as WrappedSocket)._handle;
  const isTried = TRIED_VERSIONS.test(process.versions["bun"] ?? "");
  if (!isTried || own?.reload === undefined) return new SocketStream(socket);
  own.reload({ socket: socketHandler(() => {}) });
  return new BunStream(own, { isDialed: true });
}

export class BunNetwork implements Network {
  readonly #sockets = new SocketNetwork(lookUp, streamOfDialed);
  readonly examineTls = examineTls;
  readonly routes: Routes = this.#sockets.routes;

  async listen(options: ListenOptions): Promise<Listener> {
    const { host, port, tls, onConnection } = options;
    const filesMax = await openFilesMax();
    const { Bun } = globalThis as unknown as { Bun: BunSockets };
    try {
      // Load the TLS code lazily, only for listeners that use it.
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

  connect(options: ConnectOptions): Promise<ByteStream> {
    return this.#sockets.connect(options);
  }
}

/** Types for the TCP listener API of the `Bun` global. */
interface BunSockets {
  listen(options: {
    readonly hostname: string;
    readonly port: number;
    readonly exclusive: boolean;
    /** If true, the socket stays writable after the remote side's FIN. */
    readonly allowHalfOpen: boolean;
    readonly socket: BunSocketHandler;
  }): {
    readonly port: number;
    /** Stops listening. Existing connections stay open. */
    stop(): void;
  };
}
