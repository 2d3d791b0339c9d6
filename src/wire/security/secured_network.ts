/**
 * Wraps a network so that every connection uses mutual TLS.
 *
 * @module
 */
import {
  type ByteStream,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type Network,
  NetworkError,
} from "../../base/runtime/runtime.ts";
import type { Credentials } from "./credentials.ts";

/**
 * Wraps `network` so that it connects and listens with TLS. Each new connection uses the
 * credentials that are current at that time, and ends if they no longer trust its peer. If
 * `isOptional` is true, plaintext connections are also allowed for peers without TLS.
 */
export function securedNetwork(
  network: Network,
  credentials: Credentials,
  { isOptional = false }: { readonly isOptional?: boolean } = {},
): Network {
  return {
    connect: (options) =>
      isOptional
        ? connectTlsOrPlaintext(network, credentials, options)
        : connectSecured(network, credentials, options),
    listen: (options) =>
      listenSecured(network, credentials, { ...options, isTlsOptional: isOptional }),
    ...network.routes === undefined ? {} : { routes: network.routes },
  };
}

/** Connects with TLS. The other side's certificate must be valid for the dialed host. */
export async function connectSecured(
  network: Pick<Network, "connect">,
  credentials: Credentials,
  options: ConnectOptions,
): Promise<ByteStream> {
  if (options.isTcpOnly === true) return await network.connect(options);
  const tls = await credentials.reloadOrCurrent();
  // Check for cancellation, so that a caller that has stopped does not load the TLS modules.
  if (options.signal?.aborted === true) {
    throw new NetworkError("ECANCELED", "The connection attempt was canceled");
  }
  const { resolvedFrom: serverName } = options;
  return credentials.connections.track(
    await network.connect({ ...options, tls: serverName ? { ...tls, serverName } : tls }),
  );
}

/** Errors that rule out a plaintext retry. */
const FINAL_CODES = ["ECANCELED", "ECONNREFUSED", "ENOTFOUND", "ETIMEDOUT", "ETLSCERTIFICATE"];

/**
 * Tries TLS first, and falls back to plaintext if the peer does not support it.
 */
async function connectTlsOrPlaintext(
  network: Network,
  credentials: Credentials,
  options: ConnectOptions,
): Promise<ByteStream> {
  try {
    return await connectSecured(network, credentials, options);
  } catch (error) {
    if (!(error instanceof NetworkError) || FINAL_CODES.includes(error.code)) throw error;
    return await network.connect(options);
  }
}

async function listenSecured(
  network: Network,
  credentials: Credentials,
  options: ListenOptions,
): Promise<Listener> {
  const tls = await credentials.reloadOrCurrent();
  const listener = await network.listen({
    ...options,
    tls,
    onConnection: (stream) => options.onConnection(credentials.connections.track(stream)),
  });
  // The files may have changed while the listener was starting.
  if (credentials.current !== tls) listener.setTls?.(credentials.current!);
  const release = credentials.subscribe((tls) => listener.setTls?.(tls));
  return {
    port: listener.port,
    openFilesMax: listener.openFilesMax,
    close: () => {
      release();
      return listener.close();
    },
  };
}
