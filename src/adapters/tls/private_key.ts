/**
 * Parses an RSA or elliptic-curve private key in any PEM format.
 *
 * @module
 */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { plainBytes } from "../../base/bytes.ts";

/** A key pair in DER encoding. */
export interface PrivateKeyForms {
  readonly pkcs8: Uint8Array;
  /** In SPKI format, as it appears in a certificate. */
  readonly publicKey: Uint8Array;
}

/**
 * Converts a PEM private key to its PKCS #8 form and its public key, both in DER. The key must be
 * unencrypted. Throws the runtime's own error if it cannot be parsed.
 */
export function readPrivateKey(pem: string): PrivateKeyForms {
  const key = createPrivateKey(pem);
  return {
    pkcs8: plainBytes(key.export({ type: "pkcs8", format: "der" })),
    publicKey: plainBytes(createPublicKey(pem).export({ type: "spki", format: "der" })),
  };
}
