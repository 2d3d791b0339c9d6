/**
 * Parses an RSA or elliptic-curve private key in any PEM format.
 *
 * @module
 */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { plainBytes } from "../../bytes.ts";

/** A key pair in the encodings that WebCrypto and X.509 certificates use. */
export interface PrivateKeyForms {
  /** The private key in PKCS #8 DER encoding. */
  readonly pkcs8: Uint8Array;
  /** The public key in SPKI DER encoding, as it appears in a certificate. */
  readonly publicKey: Uint8Array;
}

/**
 * Parses an unencrypted PEM private key.
 *
 * @throws The runtime's own error if the key cannot be parsed.
 */
export function readPrivateKey(pem: string): PrivateKeyForms {
  const key = createPrivateKey(pem);
  return {
    pkcs8: plainBytes(key.export({ type: "pkcs8", format: "der" })),
    publicKey: plainBytes(createPublicKey(pem).export({ type: "spki", format: "der" })),
  };
}
