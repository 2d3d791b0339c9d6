/**
 * Opens connections with Bun's native API, for CLI commands. Loading node:net and opening
 * its first socket take about 20 ms, and the native API takes 1 ms.
 *
 * The native API cannot cancel a connection attempt. An abandoned attempt keeps its socket open and
 * the process alive until the kernel times out, so the process must exit explicitly. Later attempts
 * use node:net, so that abandoned sockets do not accumulate in a long-running command.
 *
 * @module
 */
import type { ByteStream, ConnectOptions, TlsOptions } from "../../base/runtime/runtime.ts";
import type { DialAddress } from "../tcp/name_dialer.ts";
import { type AttemptOutcome, superviseAttempt } from "../tcp/connection_attempt.ts";
import { type BunSocketHandler, BunStream, socketHandler } from "./bun_stream.ts";

interface SocketSettings {
  readonly socket: BunSocketHandler;
  readonly tls?: object;
}

interface BunConnect {
  connect(
    options: SocketSettings & {
      readonly hostname: string;
      readonly port: number;
      readonly allowHalfOpen: boolean;
    },
  ): Promise<unknown>;
}

/**
 * Returns a function that opens connections with Bun's native sockets. `dialCancelable` is used
 * after the first abandoned attempt or failed TLS handshake. It also repeats that handshake, because
 * it reports the cause to both sides.
 */
export function nativeDialer(dialCancelable: DialAddress): DialAddress {
  const { Bun } = globalThis as unknown as { Bun: BunConnect };
  let isNative = true;

  const dial = (
    options: ConnectOptions,
    settingsFor: (outcome: AttemptOutcome) => SocketSettings,
  ): Promise<ByteStream> =>
    superviseAttempt(options, ({ opened, failed }) => {
      let isAbandoned = false;
      const settings = settingsFor({
        opened: (stream) => isAbandoned ? stream.destroy() : opened(stream),
        failed,
      });
      const { host: hostname, port } = options;
      Bun.connect({ hostname, port, allowHalfOpen: true, ...settings }).catch(failed);
      return () => {
        isAbandoned = true;
        isNative = false;
      };
    });

  const dialTls = async (options: ConnectOptions, tls: TlsOptions): Promise<ByteStream> => {
    const { dialPolicyOf, handshakeSettings } = await import("./bun_tls_dial.ts");
    const policy = await dialPolicyOf(tls);
    let hasHandshakeFailed = false;
    try {
      return await dial(
        options,
        ({ opened, failed }) =>
          handshakeSettings(tls.serverName ?? options.host, policy, (stream) => {
            if (stream !== null) return opened(stream);
            hasHandshakeFailed = true;
            failed(new Error("the TLS handshake failed"));
          }),
      );
    } catch (error) {
      if (!hasHandshakeFailed) throw error;
      isNative = false;
      return await dialCancelable(options);
    }
  };

  return (options) => {
    if (!isNative) return dialCancelable(options);
    if (options.tls !== undefined) return dialTls(options, options.tls);
    return dial(options, ({ opened }) => ({
      socket: socketHandler((socket) => opened(new BunStream(socket, { isDialed: true }))),
    }));
  };
}
