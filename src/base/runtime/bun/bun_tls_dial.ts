/**
 * The TLS handshake of a connection that bun_dial.ts opens. It accepts a server only if both Bun and
 * the checks of tls.ts do. It explains no failure, because the caller then repeats the attempt with
 * node:tls.
 *
 * @module
 */
import { X509Certificate } from "node:crypto";
import type { PeerCertificate as NodeCertificate } from "node:tls";
import { withoutFinalDot } from "../../address.ts";
import { orElse } from "../../or_else.ts";
import { nodeTls } from "../lazy_builtins.ts";
import type { ByteStream, PeerCertificate, TlsOptions } from "../runtime.ts";
import { ipFamily } from "../shared/network/ip_family.ts";
import type { RawCertificate } from "../shared/tls/peer_certificate.ts";
import { expectedHost, secureOptions } from "../shared/tls/secure_options.ts";
import { readTrust } from "../shared/tls/tls_facts.ts";
import { checkHandshake, isFailure } from "../shared/tls/tls_reasons.ts";
import { type BunSocketHandler, socketHandler } from "./bun_stream.ts";
import { MIN_VERSION, type SecureSocket } from "./bun_tls.ts";
import { BunTlsStream } from "./bun_tls_stream.ts";

/** The options of `Bun.connect` for a TLS connection. */
interface HandshakeSettings {
  readonly tls: object;
  readonly socket: BunSocketHandler & {
    handshake(socket: SecureSocket, isDone: boolean, error: Error | null): void;
  };
}

/** Calls `onEnd` with the verified stream, or with null. Throws if the certificates are unusable. */
export function handshakeSettings(
  host: string,
  tls: TlsOptions,
  onEnd: (stream: ByteStream | null) => void,
): HandshakeSettings {
  const serverName = withoutFinalDot(tls.serverName ?? host);
  const ignore = (): void => {};
  const fail = (): void => onEnd(null);
  return {
    tls: {
      ...secureOptions(tls),
      ...ipFamily(serverName) === 0 ? { serverName } : {},
      minVersion: MIN_VERSION,
    },
    socket: {
      ...socketHandler((socket) => {
        const remoteEnded = (): void => socket.close();
        socket.data = { received: ignore, drained: ignore, remoteEnded, closed: fail };
      }),
      handshake(socket, isDone, error): void {
        const isTrusted = isDone && !error;
        const certificate = isTrusted && orElse(() => verifyServer(socket, serverName, tls), null);
        if (certificate) return onEnd(new BunTlsStream(socket, { certificate, isDialed: true }));
        fail();
        socket.close();
      },
    },
  };
}

function verifyServer(socket: SecureSocket, host: string, tls: TlsOptions): PeerCertificate | null {
  const peerChain = socket.getPeerCertificate(false);
  const result = checkHandshake({
    ...readTrust(tls),
    peerChain,
    verifyError: null,
    isResumed: socket.isSessionReused(),
    side: "listener",
    host,
  });
  return isFailure(result) || !isValidFor(host, peerChain as RawCertificate) ? null : result;
}

/** Loads node:tls only for a certificate that does not list the host literally. */
function isValidFor(dialed: string, certificate: RawCertificate): boolean {
  const host = expectedHost(dialed, certificate.issuer);
  const parsed = new X509Certificate(certificate.raw);
  const listed = ipFamily(host) === 0
    ? parsed.checkHost(host, { subject: "never", wildcards: false })
    : parsed.checkIP(host);
  if (listed === host) return true;
  return nodeTls.checkServerIdentity(host, certificate as NodeCertificate) === undefined;
}
