/**
 * The issuing of authorities, and of the certificates that they sign.
 *
 * Keys are those of P-256, which every runtime signs with fastest. The fields are what
 * `openssl verify -x509_strict` wants to see.
 *
 * @module
 */
import type { PrivateKeyForms } from "../../../../base/runtime/shared/private_key.ts";
import { Certificate } from "./certificate.ts";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  type Name,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509CertificateGenerator,
} from "./x509_library.ts";

const CURVE = { name: "ECDSA", namedCurve: "P-256" };

/** The clocks of other machines may be late. */
const CLOCK_TOLERANCE_MS = 3_600_000;

/** Who signs. */
export interface Authority {
  readonly certificate: Certificate;
  readonly key: PrivateKeyForms;
}

/** The subject of a certificate. */
export interface Subject {
  readonly name: string;
  readonly cluster: string;
  readonly units: readonly string[];
}

/** When a certificate is valid. */
export interface Validity {
  readonly nowMs: number;
  readonly validMs: number;
}

/** What a certificate is to say. */
export interface CertificateOrder extends Subject, Validity {
  /** DNS names and IP addresses; none for a client. */
  readonly hosts: readonly string[];
  /** Whether it is for a node, which takes connections. */
  readonly isForServers: boolean;
  /** The key that it is about (SPKI). */
  readonly publicKey: Uint8Array;
}

/** A new private key, as PEM. */
export async function newPrivateKey(): Promise<string> {
  const { privateKey } = await crypto.subtle.generateKey(CURVE, true, ["sign", "verify"]);
  const content = await crypto.subtle.exportKey("pkcs8", privateKey);
  return `${PemConverter.encode(content, "PRIVATE KEY")}\n`;
}

/** A new authority of a cluster, which signs itself. */
export function createAuthority(
  key: PrivateKeyForms,
  cluster: string,
  validity: Validity,
): Promise<Certificate> {
  const subject = subjectOf({ name: `${cluster} CA`, cluster, units: [] });
  return signSelf(key, { subject, algorithm: CURVE, validity });
}

/** The same authority for longer: what it has signed stays valid. */
export function renewAuthority(
  { certificate, key }: Authority,
  validity: Validity,
): Promise<Certificate> {
  const { subjectName: subject, keyAlgorithm: algorithm } = certificate;
  return signSelf(key, { subject, algorithm, validity });
}

async function signSelf(
  key: PrivateKeyForms,
  { subject, algorithm, validity: { nowMs, validMs } }: {
    readonly subject: Name | Record<string, string[]>[];
    readonly algorithm: Algorithm;
    readonly validity: Validity;
  },
): Promise<Certificate> {
  const identifier = await SubjectKeyIdentifierExtension.create(asSource(key.publicKey));
  const made = await X509CertificateGenerator.create({
    ...datesOf(nowMs, nowMs + validMs),
    subject,
    issuer: subject,
    publicKey: asSource(key.publicKey),
    ...await signing(key, algorithm),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      identifier,
      new AuthorityKeyIdentifierExtension(identifier.keyId),
    ],
  });
  return new Certificate(made.rawData);
}

/** A certificate by `authority`, which is valid no longer than that is. */
export async function issueCertificate(
  { certificate, key }: Authority,
  order: CertificateOrder,
): Promise<Certificate> {
  const { hosts, isForServers, publicKey, nowMs, validMs } = order;
  const { clientAuth, serverAuth } = ExtendedKeyUsage;
  const names = hosts.map((value) => ({ type: isAddress(value) ? "ip" : "dns", value }) as const);
  const authorityKey = certificate.keyId === null
    ? await AuthorityKeyIdentifierExtension.create(asSource(certificate.publicKey))
    : new AuthorityKeyIdentifierExtension(certificate.keyId);
  const made = await X509CertificateGenerator.create({
    ...datesOf(nowMs, Math.min(nowMs + validMs, certificate.expiresAtMs)),
    subject: subjectOf(order),
    issuer: certificate.subjectName,
    publicKey: asSource(publicKey),
    ...await signing(key, certificate.keyAlgorithm),
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension(isForServers ? [serverAuth, clientAuth] : [clientAuth]),
      await SubjectKeyIdentifierExtension.create(asSource(publicKey)),
      authorityKey,
      ...names.length === 0 ? [] : [new SubjectAlternativeNameExtension(names)],
    ],
  });
  return new Certificate(made.rawData);
}

function datesOf(nowMs: number, expiresAtMs: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - CLOCK_TOLERANCE_MS), notAfter: new Date(expiresAtMs) };
}

function subjectOf({ name, cluster, units }: Subject): Record<string, string[]>[] {
  const organization = cluster === "" ? [] : [{ O: [cluster] }];
  return [...organization, ...units.map((unit) => ({ OU: [unit] })), { CN: [name] }];
}

/** What signs with a key of any kind that Web Cryptography knows. */
async function signing(
  { pkcs8 }: PrivateKeyForms,
  keyAlgorithm: Algorithm,
): Promise<{ signingKey: CryptoKey; signingAlgorithm: Algorithm }> {
  const signingAlgorithm = { ...keyAlgorithm, hash: "SHA-256" };
  const signingKey = await crypto.subtle.importKey(
    "pkcs8",
    asSource(pkcs8),
    signingAlgorithm,
    false,
    ["sign"],
  );
  return { signingKey, signingAlgorithm };
}

/** The bytes as Web Cryptography takes them: not those of a memory that threads share. */
function asSource(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes);
}

/** Whether a host is an IP address. */
function isAddress(host: string): boolean {
  return host.includes(":") || /^\d+(?:\.\d+){3}$/.test(host);
}
