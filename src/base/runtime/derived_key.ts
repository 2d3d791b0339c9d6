/**
 * Derives a P-256 key pair from a seed.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { createECDH, createHash, createHmac, createPrivateKey, sign } from "node:crypto";

/** The DER encoding of a P-256 public key in SPKI format, up to its point. */
const SPKI_PREFIX = "3059301306072a8648ce3d020106082a8648ce3d030107034200";

const COORDINATE_BYTES = 32;

/** Binary values are in hexadecimal. */
export interface DerivedKey {
  /** The private key as PKCS #8 PEM. */
  readonly pem: string;
  /** The public key in SPKI format. */
  readonly publicKey: string;
  /** The key identifier of RFC 5280, section 4.2.1.2. */
  readonly identifier: string;
  /** Returns the DER encoding of an ECDSA signature with SHA-256. */
  sign(content: string): string;
}

/** `seed` is in hexadecimal. The same seed and purpose always give the same key. */
export function deriveKey(seed: string, purpose: string): DerivedKey {
  const scalar = createHmac("sha256", Buffer.from(seed, "hex")).update(purpose).digest();
  // With the top bits 01, the scalar is above zero and below the order of the curve.
  scalar[0] = (scalar[0]! & 0x3f) | 0x40;
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(scalar);
  // The point is uncompressed: one byte for that format, and then both coordinates.
  const point = curve.getPublicKey();
  const jwk = {
    kty: "EC",
    crv: "P-256",
    d: scalar.toString("base64url"),
    x: point.subarray(1, 1 + COORDINATE_BYTES).toString("base64url"),
    y: point.subarray(1 + COORDINATE_BYTES).toString("base64url"),
  };
  const key = createPrivateKey({ format: "jwk", key: jwk });
  return {
    pem: key.export({ type: "pkcs8", format: "pem" }) as string,
    publicKey: SPKI_PREFIX + point.toString("hex"),
    identifier: createHash("sha1").update(point).digest("hex"),
    sign: (content) => sign("sha256", Buffer.from(content, "hex"), key).toString("hex"),
  };
}
