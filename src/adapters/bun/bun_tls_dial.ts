/**
 * The TLS handshake of a connection that bun_dial.ts opens. It accepts a server only if both Bun and
 * the checks of tls.ts do. It explains no failure, because the caller then repeats the attempt with
 * node:tls.
 *
 * @module
 */
import type { PeerCertificate as NodeCertificate } from "node:tls";
import { withoutFinalDot } from "../../base/address.ts";
import { orElse } from "../../base/or_else.ts";
import { nodeCrypto, nodeTls } from "../../base/runtime/lazy_builtins.ts";
import {
  type ByteStream,
  isFromSecret,
  type PeerCertificate,
  type TlsOptions,
} from "../../base/runtime/runtime.ts";
import { ipFamily } from "../tcp/ip_family.ts";
import type { RawCertificate } from "../tls/peer_certificate.ts";
import { checkHandshake, expectedHost, isFailure, type TrustSettings } from "../tls/tls_reasons.ts";
import { type BunSocketHandler, socketHandler } from "./bun_stream.ts";
import type { SecureSocket } from "./bun_tls.ts";
import type { DialPolicy } from "./bun_tls_policy.ts";
import { BunTlsStream, MIN_VERSION } from "./bun_tls_stream.ts";

/** The options of `Bun.connect` for a TLS connection. */
interface HandshakeSettings {
  readonly tls: object;
  readonly socket: BunSocketHandler & {
    handshake(socket: SecureSocket, isDone: boolean, error: Error | null): void;
  };
}

/** Throws if the certificates are unusable. Those of a secret are not parsed, which saves time. */
export async function dialPolicyOf(tls: TlsOptions): Promise<DialPolicy> {
  if (!tls[isFromSecret]) return (await import("./bun_tls_policy.ts")).certificatePolicy(tls);
  const { ca, certificate: cert, key, revoked } = tls;
  return {
    secure: { ca, cert, key, requestCert: true, rejectUnauthorized: false },
    trust: { authorities: [], revoked: new Set(revoked), leavesChainToRuntime: true },
  };
}

/** Calls `onEnd` with the verified stream, or with null. */
export function handshakeSettings(
  host: string,
  { secure, trust }: DialPolicy,
  onEnd: (stream: ByteStream | null) => void,
): HandshakeSettings {
  const serverName = withoutFinalDot(host);
  const ignore = (): void => {};
  const fail = (): void => onEnd(null);
  return {
    tls: {
      ...secure,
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
        const certificate = isTrusted &&
          orElse(() => verifyServer(socket, serverName, trust), null);
        if (certificate) return onEnd(new BunTlsStream(socket, { certificate, isDialed: true }));
        fail();
        socket.close();
      },
    },
  };
}

function verifyServer(
  socket: SecureSocket,
  host: string,
  trust: TrustSettings,
): PeerCertificate | null {
  const peerChain = socket.getPeerCertificate(false) as RawCertificate;
  const isResumed = socket.isSessionReused();
  const result = checkHandshake({
    ...trust,
    peerChain,
    verifyError: null,
    isResumed,
    side: "listener",
    host,
  });
  if (isFailure(result)) return null;
  return isValidFor(expectedHost(host, peerChain.issuer), result, peerChain) ? result : null;
}

/** Loads node:tls only for a certificate that does not list the host literally. */
function isValidFor(
  host: string,
  { hosts }: PeerCertificate,
  certificate: RawCertificate,
): boolean {
  // `hosts` does not distinguish an IP address from a DNS name with the same text.
  const isListed = ipFamily(host) === 0
    ? hosts.includes(host)
    : new nodeCrypto.X509Certificate(certificate.raw).checkIP(host) === host;
  return isListed ||
    nodeTls.checkServerIdentity(host, certificate as NodeCertificate) === undefined;
}
