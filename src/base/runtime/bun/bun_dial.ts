/**
 * Opens plaintext connections with Bun's native API, for CLI commands. Loading node:net and opening
 * its first socket take about 20 ms, and the native API takes 1 ms.
 *
 * The native API cannot cancel a connection attempt. An abandoned attempt keeps its socket open and
 * the process alive until the kernel times out, so the process must exit explicitly. Later attempts
 * use node:net, so that abandoned sockets do not accumulate in a long-running command.
 *
 * @module
 */
import type { DialAddress } from "../shared/network/name_dialer.ts";
import { superviseAttempt } from "../shared/network/connection_attempt.ts";
import { type BunSocketHandler, BunStream, socketHandler } from "./bun_stream.ts";

interface BunConnect {
  connect(options: {
    readonly hostname: string;
    readonly port: number;
    readonly allowHalfOpen: boolean;
    readonly socket: BunSocketHandler;
  }): Promise<unknown>;
}

/**
 * Returns a function that opens connections with Bun's native sockets. `dialCancelable` is used for
 * TLS, and after the first abandoned attempt.
 */
export function nativeDialer(dialCancelable: DialAddress): DialAddress {
  const { Bun } = globalThis as unknown as { Bun: BunConnect };
  let hasAbandoned = false;
  return (options) => {
    if (options.tls !== undefined || hasAbandoned) return dialCancelable(options);
    return superviseAttempt(options, ({ opened, failed }) => {
      let isAbandoned = false;
      const socket = socketHandler((socket) => {
        const stream = new BunStream(socket, { isDialed: true });
        if (isAbandoned) stream.destroy();
        else opened(stream);
      });
      const { host: hostname, port } = options;
      Bun.connect({ hostname, port, allowHalfOpen: true, socket }).catch(failed);
      return () => isAbandoned = hasAbandoned = true;
    });
  };
}
