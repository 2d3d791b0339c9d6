/**
 * Creates and parses cluster secrets, and derives a CA and an operator's certificate from them.
 * Every release must derive the same keys and names from a secret.
 *
 * Both certificates have a fixed length, so they are filled into templates. Loading the X.509
 * library instead would multiply the CPU time of a short command.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import { type DerivedKey, deriveKey } from "../../base/crypto/derived_key.ts";
import type { TlsOptions } from "../../base/runtime/runtime.ts";
import { Sha256, sha256Of } from "../../base/crypto/sha256.ts";
import { SECRET_PREFIX } from "../../base/secret_names.ts";
import { NEW_SECRET_FIX } from "../../base/advice/security_advice.ts";
import { pemOf } from "./pem_file.ts";
import { CA_TEMPLATE, OPERATOR_TEMPLATE } from "./secret_templates.ts";

const SEED_BYTES = 32;
const CHECKSUM_DIGITS = 8;

/** The number of digits of the CA's key identifier that the CA's name shows. */
export const SECRET_ID_DIGITS = 8;

/** The templates fix the first of the serial number's 16 bytes, which keeps the number positive. */
const SERIAL_RANDOM_BYTES = 15;

/** The DER encoding of the signature algorithm, ecdsa-with-SHA256. */
const ALGORITHM = "300a06082a8648ce3d040302";

/** The certificate and key of an operator, with the CA certificates of all listed secrets. */
export interface SecretCredentials extends TlsOptions {
  /** The private key of the first CA, in PEM format. */
  readonly caKey: string;
  /** The revocation ids of the operator keys of all listed secrets. */
  readonly operatorIds: readonly string[];
}

export function newSecret(): string {
  return secretOfSeed(randomHex(SEED_BYTES));
}

/**
 * Derives the credentials of the secrets in `text`. The first secret signs, and all are trusted.
 *
 * @param origin Names the text in an error, which never quotes the text itself.
 * @throws {InvalidRequestError} If the text is not a list of secrets.
 */
export async function openSecrets(text: string, origin: string): Promise<SecretCredentials> {
  const seeds = parseSeeds(text, origin);
  const derive = (purpose: string) => Promise.all(seeds.map((seed) => deriveKey(seed, purpose)));
  const [authorities, operators] = await Promise.all([
    derive("raft secret 1 ca"),
    derive("raft secret 1 operator"),
  ]);
  const [signer, operator] = [authorities[0]!, operators[0]!];
  const [certificate, ...cas] = await Promise.all([
    fillTemplate(OPERATOR_TEMPLATE, operator, signer),
    ...authorities.map((key) => fillTemplate(CA_TEMPLATE, key, key)),
  ]);
  return {
    ca: cas.join(""),
    certificate,
    key: pemOf("PRIVATE KEY", Uint8Array.fromHex(operator.privateKey)),
    caKey: pemOf("PRIVATE KEY", Uint8Array.fromHex(signer.privateKey)),
    operatorIds: operators.map(revocationIdOf),
  };
}

function randomHex(bytes: number): string {
  return crypto.getRandomValues(new Uint8Array(bytes)).toHex();
}

function secretOfSeed(seed: string): string {
  const text = SECRET_PREFIX + seed;
  return text + sha256Of(text).slice(0, CHECKSUM_DIGITS);
}

/** Returns the random part of each secret, in hexadecimal. */
function parseSeeds(text: string, origin: string): string[] {
  const refuse = (reason: string): InvalidRequestError =>
    new InvalidRequestError(`Cannot use ${origin} as the cluster secret: ${reason}`, {
      fix: [
        "copy the cluster's secret again",
        NEW_SECRET_FIX,
      ],
    });
  const secrets = text.split(/[\s,]+/).filter((word) => word !== "");
  if (secrets.length === 0) throw refuse("it is empty");
  return secrets.map((secret) => {
    if (!secret.startsWith(SECRET_PREFIX)) throw refuse(`it does not start with ${SECRET_PREFIX}`);
    const seed = secret.slice(SECRET_PREFIX.length, -CHECKSUM_DIGITS);
    const isWellFormed = seed.length === 2 * SEED_BYTES && /^[\da-f]+$/.test(seed);
    if (isWellFormed && secretOfSeed(seed) === secret) return seed;
    throw refuse("it is mistyped or incomplete");
  });
}

/** See revocation_list.ts. */
function revocationIdOf({ publicKey }: DerivedKey): string {
  const hash = new Sha256();
  hash.update(Uint8Array.fromHex(publicKey));
  return `key:${hash.digest()}`;
}

/** Returns a certificate in PEM format. `template` is its signed part (TBSCertificate). */
async function fillTemplate(
  template: string,
  holder: DerivedKey,
  issuer: DerivedKey,
): Promise<string> {
  const signed = template
    .replace("{serial}", randomHex(SERIAL_RANDOM_BYTES))
    .replaceAll(
      "{secretId}",
      new TextEncoder().encode(issuer.identifier.slice(0, SECRET_ID_DIGITS)).toHex(),
    )
    .replace("{publicKey}", holder.publicKey)
    .replace("{holderKeyId}", holder.identifier)
    .replaceAll("{issuerKeyId}", issuer.identifier);
  // The signature is a bit string without unused bits, and is shorter than 128 bytes.
  const bits = `00${await issuer.sign(signed)}`;
  const content = `${signed}${ALGORITHM}03${byteCount(bits, 2)}${bits}`;
  // The certificate is a sequence whose length takes two bytes.
  return pemOf("CERTIFICATE", Uint8Array.fromHex(`3082${byteCount(content, 4)}${content}`));
}

/** Returns the number of bytes in `hex`, as a hexadecimal number with that many digits. */
function byteCount(hex: string, digits: number): string {
  return (hex.length / 2).toString(16).padStart(digits, "0");
}
