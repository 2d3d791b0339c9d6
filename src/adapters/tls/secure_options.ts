/**
 * The TLS policy that node:tls and Bun's native sockets share. This file does not load node:tls.
 *
 * @module
 */
import { constants } from "node:crypto";
import type { TlsOptions } from "../../base/runtime/runtime.ts";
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
