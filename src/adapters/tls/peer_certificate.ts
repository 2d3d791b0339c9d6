/**
 * Extracts the identity from a peer's certificate. The subject fields come from the runtime. The
 * extensions are parsed from the DER bytes, because Deno does not expose all of them, and because
 * the runtimes' single-string list of alternative names is ambiguous.
 *
 * @module
 */
import { type DerValue, parseDerValues } from "../../base/crypto/der.ts";
import { CHAIN_CERTIFICATES_MAX } from "../../base/limits.ts";
import type { PeerCertificate } from "../../base/runtime/runtime.ts";
import { sha256Of } from "../../base/crypto/sha256.ts";

/** Keyed by abbreviation, such as `CN`. A repeated attribute is an array. */
export type DistinguishedName = Readonly<Record<string, string | readonly string[] | undefined>>;

/** The certificate fields that both node:tls and Bun's native sockets provide. */
export interface RawCertificate {
  readonly subject: DistinguishedName;
  readonly issuer: DistinguishedName;
  readonly "valid_from": string;
  readonly "valid_to": string;
  /** DER encoding. */
  readonly raw: Uint8Array;
  /** The next certificate in the chain, if the chain was requested. */
  readonly issuerCertificate?: Partial<RawCertificate>;
}

/** The extension OIDs 2.5.29.15, 2.5.29.17 and 2.5.29.37, as comma-separated DER bytes. */
const KEY_USAGE = "85,29,15";
const SUBJECT_ALTERNATIVE_NAME = "85,29,17";
const EXTENDED_KEY_USAGE = "85,29,37";

/** The first bit of the key usage. */
const DIGITAL_SIGNATURE = 0x80;

/** The OIDs of RSA and ECDSA signatures with SHA-1, as comma-separated DER bytes. */
const SHA_1_SIGNATURES = ["42,134,72,134,247,13,1,1,5", "42,134,72,206,61,4,1"];

/** The DER tags of the supported types of subject alternative name. */
const DNS_NAME = 0x82;
const IP_ADDRESS = 0x87;
/** IP addresses of other lengths are ignored. */
const ADDRESS_BYTES: readonly number[] = [4, 16];

/**
 * The extended key usage OIDs, as comma-separated DER bytes: serverAuth (1.3.6.1.5.5.7.3.1),
 * clientAuth (1.3.6.1.5.5.7.3.2) and, below, any usage (2.5.29.37.0).
 */
export const USES = { listener: "43,6,1,5,5,7,3,1", dialer: "43,6,1,5,5,7,3,2" } as const;
const ANY_USE = "85,29,37,0";

/** `listener` is the TLS server, and `dialer` is the TLS client. */
export type TlsSide = keyof typeof USES;

/** Extracts the names, key usage, expiry and revocation ids from a peer's certificate. */
export function readPeerCertificate(
  certificate:
    & Pick<RawCertificate, "subject" | "valid_to" | "raw">
    & Partial<Pick<RawCertificate, "issuer" | "valid_from">>,
): PeerCertificate {
  const { subject, issuer = {}, valid_from: start, valid_to: expiry, raw } = certificate;
  const organization = toStringArray(subject["O"]).at(-1) ?? "";
  const ids = revocationIds(raw);
  const names = readExtension(raw, SUBJECT_ALTERNATIVE_NAME) ?? [];
  return {
    commonName: commonNameOf(subject),
    organization,
    units: toStringArray(subject["OU"]),
    hosts: names.flatMap(({ tag, content }) => {
      if (tag === DNS_NAME) return [new TextDecoder().decode(content)];
      return tag === IP_ADDRESS && ADDRESS_BYTES.includes(content.length)
        ? [formatIpAddress(content)]
        : [];
    }),
    isForServers: keyUsageAllows("listener", raw),
    ...(start !== undefined && { startsAtMs: Date.parse(start) }),
    expiresAtMs: Date.parse(expiry),
    ids,
    ...(isIssuedByRaft(issuer, ids[1]) && { cluster: organization }),
  };
}

/**
 * Recognizes the subject that `raft tls ca` writes, and the length of our serial numbers. With any
 * other CA, the organization does not name a cluster.
 */
function isIssuedByRaft(issuer: DistinguishedName, serial: string): boolean {
  const hasOnlyTwoFields = Object.keys(issuer).length === 2;
  return hasOnlyTwoFields && commonNameOf(issuer) === `${issuer["O"]} CA` && serial.length === 32;
}

/** Returns the key id and the serial number of a DER certificate. See revocation_list.ts. */
export function revocationIds(certificate: Uint8Array): [keyId: string, serial: string] {
  const bytes = signedFieldsWithoutVersion(certificate)[0]?.content ?? [];
  const serial = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")
    .replace(/^0+/, "");
  return [keyIdOf(certificate), serial.padStart(serial.length > 32 ? 40 : 32, "0")];
}

/** Returns `key:` and the SHA-256 digest of the public key of a DER certificate. */
export function keyIdOf(certificate: Uint8Array): string {
  const publicKey = signedFieldsWithoutVersion(certificate)[PUBLIC_KEY_FIELD]?.encoded ?? "";
  return `key:${sha256Of(publicKey)}`;
}

/** Returns `first` followed by the issuer certificates that the runtime has linked to it. */
export function chainOf(first: Partial<RawCertificate> | null | undefined): RawCertificate[] {
  const chain: RawCertificate[] = [];
  for (let next = first; isCertificatePresent(next); next = next.issuerCertificate) {
    // Stop at a root certificate, which links to itself as its issuer.
    if (chain.includes(next) || chain.length === CHAIN_CERTIFICATES_MAX) break;
    chain.push(next);
  }
  return chain;
}

function isCertificatePresent(
  shown: Partial<RawCertificate> | null | undefined,
): shown is RawCertificate {
  return shown?.raw !== undefined;
}

export function commonNameOf(name: DistinguishedName): string {
  return toStringArray(name["CN"]).at(-1) ?? "";
}

/** True if the extended key usage of a DER certificate allows the given side. */
export function keyUsageAllows(side: TlsSide, certificate: Uint8Array): boolean {
  const uses = readExtension(certificate, EXTENDED_KEY_USAGE)?.map(({ content }) => content.join());
  return uses === undefined || uses.includes(USES[side]) || uses.includes(ANY_USE);
}

/** True if the key usage of a DER certificate is absent or includes digitalSignature. */
export function keyMaySign(certificate: Uint8Array): boolean {
  const bits = extensionContent(certificate, KEY_USAGE);
  // The first byte of a bit string counts its unused bits.
  return bits === null || ((bits[1] ?? 0) & DIGITAL_SIGNATURE) !== 0;
}

export function isSignedWithSha1(certificate: Uint8Array): boolean {
  const [algorithm] = parseDerValues(signedFieldsWithoutVersion(certificate)[1]?.content);
  return SHA_1_SIGNATURES.includes(algorithm?.content.join() ?? "");
}

/** Version 1 certificates have no extensions. */
export function hasExtensions(certificate: Uint8Array): boolean {
  return parseSignedFields(certificate).some(({ tag }) => tag === EXTENSIONS);
}

function toStringArray(value: string | readonly string[] | undefined): readonly string[] {
  return value === undefined ? [] : typeof value === "string" ? [value] : value;
}

function formatIpAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join(".");
  const groups = Array.from(
    { length: bytes.length / 2 },
    (_, i) => (bytes[2 * i]! * 256 + bytes[2 * i + 1]!).toString(16),
  );
  // Let `URL` produce the canonical compressed IPv6 form.
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}

const VERSION = 0xa0;
const EXTENSIONS = 0xa3;

/** The public key follows the serial number, algorithm, issuer, validity and subject. */
const PUBLIC_KEY_FIELD = 5;

/** Like `parseSignedFields`, but without the optional version. */
function signedFieldsWithoutVersion(certificate: Uint8Array): readonly DerValue[] {
  return parseSignedFields(certificate).filter(({ tag }) => tag !== VERSION);
}

/** Returns the fields of the signed part of a certificate (TBSCertificate). */
function parseSignedFields(certificate: Uint8Array): readonly DerValue[] {
  const [whole] = parseDerValues(certificate);
  const [signed] = parseDerValues(whole?.content);
  return parseDerValues(signed?.content);
}

/** Returns the items of the extension with the OID `id`, or null if it is absent. */
function readExtension(certificate: Uint8Array, id: string): readonly DerValue[] | null {
  const content = extensionContent(certificate, id);
  return content && parseDerValues(content);
}

/** Returns the content of the extension with the OID `id`, or null if it is absent. */
function extensionContent(certificate: Uint8Array, id: string): Uint8Array | null {
  const part = parseSignedFields(certificate).find(({ tag }) => tag === EXTENSIONS);
  const [extensions] = parseDerValues(part?.content);
  for (const { content } of parseDerValues(extensions?.content)) {
    // The value is the last field, because an optional `critical` flag may follow the OID.
    const [name, ...rest] = parseDerValues(content);
    if (name?.content.join() === id) {
      return parseDerValues(rest.at(-1)?.content)[0]?.content ?? new Uint8Array();
    }
  }
  return null;
}
