/**
 * Parses the local certificates for bun_tls_dial.ts. This loads node:crypto.
 *
 * @module
 */
import type { TlsOptions } from "../../base/runtime/runtime.ts";
import { secureOptions } from "../tls/secure_options.ts";
import { readTrust } from "../tls/tls_facts.ts";
import type { TrustSettings } from "../tls/tls_reasons.ts";

export interface DialPolicy {
  /** The certificates, as Bun's options. */
  readonly secure: object;
  readonly trust: TrustSettings;
}

/** Throws if the certificates are unusable. */
export function certificatePolicy(tls: TlsOptions): DialPolicy {
  return { secure: secureOptions(tls), trust: readTrust(tls) };
}
