/**
 * A network on which every connection is encrypted, and both sides prove who they are. Whoever
 * dials or listens on it need not know.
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

/** Whether those who cannot encrypt are taken too. */
export interface SecurityOptions {
  readonly isOptional?: boolean;
}

/** Encrypts what goes over `network`, with what the credentials hold when a connection begins. */
export function securedNetwork(
  network: Network,
  credentials: Credentials,
  { isOptional = false }: SecurityOptions = {},
): Network {
  return {
    connect: (options) =>
      isOptional
        ? connectEither(network, credentials, options)
        : connectSecured(network, credentials, options),
    listen: (options) =>
      listenSecured(network, credentials, { ...options, isTlsOptional: isOptional }),
    ...network.routes === undefined ? {} : { routes: network.routes },
  };
}

/** Dials; the certificate of the other side must be for the host that is dialed. */
export async function connectSecured(
  network: Pick<Network, "connect">,
  credentials: Credentials,
  options: ConnectOptions,
): Promise<ByteStream> {
  if (options.isTcpOnly === true) return await network.connect(options);
  const tls = await credentials.latest();
  // Whoever has stopped meanwhile must not have the modules of TLS loaded for it.
  if (options.signal?.aborted === true) {
    throw new NetworkError("ECANCELED", "The connection attempt was canceled");
  }
  const { resolvedFrom: serverName } = options;
  return await network.connect({ ...options, tls: serverName ? { ...tls, serverName } : tls });
}

/** What a dial ends with where nobody is there, or nobody who can be trusted. */
const FINAL_CODES = ["ECANCELED", "ECONNREFUSED", "ENOTFOUND", "ETIMEDOUT", "ETLSCERTIFICATE"];

/**
 * Dials without encryption whoever does not understand it: a program of before says so by ending
 * the connection.
 */
async function connectEither(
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
  const listener = await network.listen({ ...options, tls: await credentials.latest() });
  const release = credentials.follow((tls) => listener.setTls?.(tls));
  return {
    port: listener.port,
    openFilesMax: listener.openFilesMax,
    close: () => {
      release();
      return listener.close();
    },
  };
}
