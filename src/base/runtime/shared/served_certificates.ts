/**
 * The certificates that a server shows to whoever dials it, trusted or not.
 *
 * @module
 */
import * as tls from "node:tls";
import { joinAddress } from "../../address.ts";
import { plainBytes } from "../../bytes.ts";
import type { TlsOptions } from "../runtime.ts";
import { chainOf } from "./peer_certificate.ts";
import { networkError } from "./system_error.ts";

/** Whom to look at, and as whom. */
export interface LookOptions {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
  /** What this side shows; a server logs whoever shows nothing. */
  readonly own: TlsOptions | null;
}

/**
 * The certificates that a server shows, its own first, in DER. Nothing is judged, nothing is sent.
 *
 * @throws {NetworkError} Where it cannot be reached, or speaks no TLS.
 */
export function servedCertificates(options: LookOptions): Promise<Uint8Array[]> {
  const { host, port, timeoutMs, own } = options;
  const identity = own === null ? {} : { cert: own.certificate, key: own.key };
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
