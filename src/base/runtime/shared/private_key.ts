/**
 * A private key of any kind, RSA or elliptic, in any of its forms.
 *
 * @module
 */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { plainBytes } from "../../bytes.ts";

/** A private key in the forms that Web Cryptography and certificates have. */
export interface PrivateKeyForms {
  /** The key as PKCS #8. */
  readonly pkcs8: Uint8Array;
  /** Its public key, as it stands in a certificate (SPKI). */
  readonly publicKey: Uint8Array;
}

/**
 * Reads a key.
 *
 * @param pem PEM, not encrypted.
 * @throws Whatever the runtime says where it cannot read the key.
 */
export function readPrivateKey(pem: string): PrivateKeyForms {
  const key = createPrivateKey(pem);
  return {
    pkcs8: plainBytes(key.export({ type: "pkcs8", format: "der" })),
    publicKey: plainBytes(createPublicKey(pem).export({ type: "spki", format: "der" })),
  };
}
