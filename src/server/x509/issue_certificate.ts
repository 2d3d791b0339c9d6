/**
 * Creates CA certificates, and issues node and client certificates.
 *
 * New keys use the curve P-256, for which signing is fastest on every runtime. The certificates
 * have all the extensions that `openssl verify -x509_strict` requires.
 *
 * @module
 */
import type { PrivateKeyForms } from "../../adapters/tls/private_key.ts";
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

/** Certificates are backdated by this much, so that hosts with a slow clock accept them. */
const CLOCK_TOLERANCE_MS = 3_600_000;

/** Added to every node certificate, so that the node is reachable from its own host. */
export const LOCAL_HOSTS: readonly string[] = ["localhost", "127.0.0.1", "::1"];

const UNLIMITED_FROM_MS = Date.UTC(2000, 0) + CLOCK_TOLERANCE_MS;

/**
 * From the year 2000 to 9999, for the holders of a cluster secret. They can sign a new certificate
 * at any time, so an expiry would protect nothing.
 */
export const UNLIMITED: Validity = {
  nowMs: UNLIMITED_FROM_MS,
  validMs: Date.UTC(9999, 11, 30) - UNLIMITED_FROM_MS,
};

export interface Authority {
  readonly certificate: Certificate;
  readonly key: PrivateKeyForms;
}

export interface CertificateSubject {
  readonly name: string;
  readonly cluster: string;
  readonly organizationalUnits: readonly string[];
}

export interface Validity {
  readonly nowMs: number;
  readonly validMs: number;
}

export interface CertificateSpec extends CertificateSubject, Validity {
  /** The subject alternative names. Empty for a client. */
  readonly hosts: readonly string[];
  readonly isForServers: boolean;
  /** The holder's public key in SPKI format. */
  readonly publicKey: Uint8Array;
}

/** Generates a private key, and returns it as PKCS #8 PEM. */
export async function newPrivateKey(): Promise<string> {
  const { privateKey } = await crypto.subtle.generateKey(CURVE, true, ["sign", "verify"]);
  return pemOfKey(new Uint8Array(await crypto.subtle.exportKey("pkcs8", privateKey)));
}

export function pemOfKey(pkcs8: Uint8Array): string {
  return `${PemConverter.encode(toBufferSource(pkcs8), "PRIVATE KEY")}\n`;
}

export function createAuthority(
  key: PrivateKeyForms,
  cluster: string,
  validity: Validity,
): Promise<Certificate> {
  const subject = { name: `${cluster} CA`, cluster, organizationalUnits: [] };
  return createNamedAuthority(key, subject, validity);
}

export function createNamedAuthority(
  key: PrivateKeyForms,
  subject: CertificateSubject,
  validity: Validity,
): Promise<Certificate> {
  return signSelf(key, { subject: subjectOf(subject), algorithm: CURVE, validity });
}

/**
 * Signs the CA's certificate again with a new validity. The key and subject stay the same, so
 * existing certificates remain valid.
 */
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
  const identifier = await SubjectKeyIdentifierExtension.create(toBufferSource(key.publicKey));
  const made = await X509CertificateGenerator.create({
    ...validityDates(nowMs, nowMs + validMs),
    subject,
    issuer: subject,
    publicKey: toBufferSource(key.publicKey),
    ...await importSigningKey(key, algorithm),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      identifier,
      new AuthorityKeyIdentifierExtension(identifier.keyId),
    ],
  });
  return new Certificate(made.rawData);
}

/** The certificate expires no later than the CA. */
export async function issueCertificate(
  { certificate, key }: Authority,
  spec: CertificateSpec,
): Promise<Certificate> {
  const { hosts, isForServers, publicKey, nowMs, validMs } = spec;
  const { clientAuth, serverAuth } = ExtendedKeyUsage;
  const names = hosts.map((value) => ({ type: isIpAddress(value) ? "ip" : "dns", value }) as const);
  const authorityKey = certificate.keyId === null
    ? await AuthorityKeyIdentifierExtension.create(toBufferSource(certificate.publicKey))
    : new AuthorityKeyIdentifierExtension(certificate.keyId);
  const made = await X509CertificateGenerator.create({
    ...validityDates(nowMs, Math.min(nowMs + validMs, certificate.expiresAtMs)),
    subject: subjectOf(spec),
    issuer: certificate.subjectName,
    publicKey: toBufferSource(publicKey),
    ...await importSigningKey(key, certificate.keyAlgorithm),
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension(isForServers ? [serverAuth, clientAuth] : [clientAuth]),
      await SubjectKeyIdentifierExtension.create(toBufferSource(publicKey)),
      authorityKey,
      ...names.length === 0 ? [] : [new SubjectAlternativeNameExtension(names)],
    ],
  });
  return new Certificate(made.rawData);
}

function validityDates(nowMs: number, expiresAtMs: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - CLOCK_TOLERANCE_MS), notAfter: new Date(expiresAtMs) };
}

function subjectOf(
  { name, cluster, organizationalUnits }: CertificateSubject,
): Record<string, string[]>[] {
  const organization = cluster === "" ? [] : [{ O: [cluster] }];
  return [...organization, ...organizationalUnits.map((unit) => ({ OU: [unit] })), { CN: [name] }];
}

async function importSigningKey(
  { pkcs8 }: PrivateKeyForms,
  keyAlgorithm: Algorithm,
): Promise<{ signingKey: CryptoKey; signingAlgorithm: Algorithm }> {
  const signingAlgorithm = { ...keyAlgorithm, hash: "SHA-256" };
  const key = toBufferSource(pkcs8);
  const signingKey = await crypto.subtle.importKey("pkcs8", key, signingAlgorithm, false, ["sign"]);
  return { signingKey, signingAlgorithm };
}

/** Copies the bytes, because Web Crypto does not accept shared memory. */
function toBufferSource(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes);
}

function isIpAddress(host: string): boolean {
  return host.includes(":") || /^\d+(?:\.\d+){3}$/.test(host);
}
