/**
 * Fetches the certificate chain that a TLS server presents, whether or not it is trusted.
 *
 * @module
 */
import * as tls from "node:tls";
import { joinAddress } from "../../base/address.ts";
import { plainBytes } from "../../base/bytes.ts";
import type { TlsOptions } from "../../base/runtime/runtime.ts";
import { chainOf } from "../../adapters/tls/peer_certificate.ts";
import { networkError } from "../../adapters/system_error.ts";

export interface FetchOptions {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
  /** The client certificate. A server logs connections that present none. */
  readonly clientTls: TlsOptions | null;
}

/**
 * Connects to a TLS server and returns its DER certificates, leaf first. Rejects with a
 * `NetworkError` if the server is unreachable or does not use TLS.
 */
export function fetchServerChain(options: FetchOptions): Promise<Uint8Array[]> {
  const { host, port, timeoutMs, clientTls } = options;
  const identity = clientTls === null ? {} : { cert: clientTls.certificate, key: clientTls.key };
  return new Promise((resolve, reject) => {
    const dialing = { host, port, rejectUnauthorized: false, minVersion: "TLSv1.3" } as const;
    const socket = tls.connect({ ...dialing, ...identity });
    const fail = (error: unknown): void => {
      socket.destroy();
      reject(
        networkError(`Cannot fetch the certificate of "${joinAddress({ host, port })}"`, error),
      );
    };
    const timer = setTimeout(() => fail({ code: "ETIMEDOUT" }), timeoutMs);
    socket.on("close", () => {
      clearTimeout(timer);
      fail({ code: "ECONNRESET" });
    });
    socket.on("error", fail);
    socket.on("secureConnect", () => {
      resolve(chainOf(socket.getPeerCertificate(true)).map(({ raw }) => plainBytes(raw)));
      socket.destroy();
    });
  });
}
