/**
 * The TLS policy that node:tls and Bun's native sockets share. This file does not load node:tls.
 *
 * @module
 */
import { constants } from "node:crypto";
import { ANY_NODE_HOST, isSecretAuthority } from "../../../secret_names.ts";
import type { TlsOptions } from "../../runtime.ts";
import { commonNameOf, type DistinguishedName } from "./peer_certificate.ts";
import { readTlsFacts } from "./tls_facts.ts";
import { type TrustAnchors, trustAnchors } from "./trust_anchors.ts";

export interface SecureOptions extends TrustAnchors {
  readonly cert: string;
  readonly key: string;
  readonly requestCert: true;
  /** `checkHandshake` accepts or rejects the peer after the handshake instead. */
  readonly rejectUnauthorized: false;
  readonly secureOptions: number;
}

/**
 * Converts `options` to the options of `node:tls`. Throws if the certificates are unusable. Deno
 * would otherwise fail every handshake silently.
 */
export function secureOptions(options: TlsOptions): SecureOptions {
  readTlsFacts(options);
  const { ca, certificate, key } = options;
  const policy = { requestCert: true, rejectUnauthorized: false } as const;
  const own = { cert: certificate, key };
  return { ...trustAnchors(ca), ...own, ...policy, secureOptions: constants.SSL_OP_NO_TICKET };
}

/**
 * Returns the host that a server's certificate must list. If a cluster secret has signed it, the
 * name that all nodes share replaces the dialed host, so balancers and published ports work. This is
 * safe, because only the holders of the secret have server certificates from its CA.
 */
export function expectedHost(dialed: string, issuer: DistinguishedName): string {
  return isSecretAuthority(commonNameOf(issuer)) ? ANY_NODE_HOST : dialed;
}
