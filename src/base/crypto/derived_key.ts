/**
 * Derives a P-256 key pair from a seed. It uses Web Crypto, because node:crypto is slow to load.
 *
 * @module
 */

/** The DER encoding of a P-256 public key in SPKI format, up to its point. */
const SPKI_PREFIX = "3059301306072a8648ce3d020106082a8648ce3d030107034200";

/** The DER encodings of a P-256 key in PKCS #8 format, without and with its public point. */
const ALGORITHM = "020100301306072a8648ce3d020106082a8648ce3d030107";
const bareKey = (scalar: string): string => `3041${ALGORITHM}042730250201010420${scalar}`;
const fullKey = (scalar: string, point: string): string =>
  `308187${ALGORITHM}046d306b0201010420${scalar}a144034200${point}`;

const COORDINATE_BYTES = 32;

/** DER tags. */
const INTEGER = "02";
const SEQUENCE = "30";

const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const HMAC = { name: "HMAC", hash: "SHA-256" };

/** Binary values are in hexadecimal. */
export interface DerivedKey {
  /** The private key in PKCS #8 format. */
  readonly privateKey: string;
  /** The public key in SPKI format. */
  readonly publicKey: string;
  /** The key identifier of RFC 5280, section 4.2.1.2. */
  readonly identifier: string;
  /** Returns the DER encoding of an ECDSA signature with SHA-256. */
  sign(content: string): Promise<string>;
}

/** `seed` is in hexadecimal. The same seed and purpose always give the same key. */
export async function deriveKey(seed: string, purpose: string): Promise<DerivedKey> {
  const { subtle } = crypto;
  const master = await subtle.importKey("raw", Uint8Array.fromHex(seed), HMAC, false, ["sign"]);
  const bytes = new Uint8Array(await subtle.sign(HMAC, master, new TextEncoder().encode(purpose)));
  // With the top bits 01, the scalar is above zero and below the order of the curve.
  bytes[0] = (bytes[0]! & 0x3f) | 0x40;
  const scalar = bytes.toHex();
  const key = await subtle.importKey("pkcs8", Uint8Array.fromHex(bareKey(scalar)), ECDSA, true, [
    "sign",
  ]);
  const { x, y } = await subtle.exportKey("jwk", key);
  // The point is uncompressed: one byte for that format, and then both coordinates.
  const point = `04${hexOfCoordinate(x!)}${hexOfCoordinate(y!)}`;
  return {
    privateKey: fullKey(scalar, point),
    publicKey: SPKI_PREFIX + point,
    identifier: new Uint8Array(await subtle.digest("SHA-1", Uint8Array.fromHex(point))).toHex(),
    async sign(content): Promise<string> {
      const pair = new Uint8Array(await subtle.sign(ECDSA, key, Uint8Array.fromHex(content)));
      const [r, s] = [pair.subarray(0, COORDINATE_BYTES), pair.subarray(COORDINATE_BYTES)];
      return derValue(SEQUENCE, derInteger(r) + derInteger(s));
    },
  };
}

function hexOfCoordinate(text: string): string {
  return Uint8Array.fromBase64(text, { alphabet: "base64url" }).toHex();
}

/** Encodes an unsigned number. DER forbids a leading zero, unless the next bit is set. */
function derInteger(bytes: Uint8Array): string {
  const digits = bytes.subarray(bytes.findIndex((byte) => byte !== 0)).toHex();
  return derValue(INTEGER, digits < "8" ? digits : `00${digits}`);
}

/** The content must be shorter than 128 bytes. */
function derValue(tag: string, content: string): string {
  return tag + Uint8Array.of(content.length / 2).toHex() + content;
}
