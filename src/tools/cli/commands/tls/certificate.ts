/**
 * A wrapper around an X.509 certificate that exposes the fields that the `raft tls` commands need.
 *
 * @module
 */
import { isSameBytes } from "../../../../base/bytes.ts";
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
  X509Certificate,
} from "./x509_library.ts";

export class Certificate {
  readonly #read: X509Certificate;

  /** Parses a DER-encoded certificate. Throws if it is malformed. */
  constructor(content: ArrayBuffer) {
    this.#read = new X509Certificate(content);
  }

  /**
   * The common name (CN), or an empty string if there is none. If the subject has several, the last
   * is used.
   */
  get commonName(): string {
    return this.#read.subjectName.getField("CN").at(-1) ?? "";
  }

  /** The organization (O). Certificates issued by `raft tls` store the cluster name here. */
  get organization(): string {
    return this.#read.subjectName.getField("O").at(-1) ?? "";
  }

  /** The organizational units (OU). A client certificate stores its role here. */
  get units(): readonly string[] {
    return this.#read.subjectName.getField("OU");
  }

  get subject(): string {
    return this.#read.subject;
  }

  /**
   * The subject in its original encoding, for use as the issuer name of certificates that this CA
   * signs.
   */
  get subjectName(): Name {
    return this.#read.subjectName;
  }

  get issuer(): string {
    return this.#read.issuer;
  }

  /** The DNS names and IP addresses in the subject alternative names. */
  get hosts(): readonly string[] {
    const names = this.#read.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
    return names.filter(({ type }) => type === "dns" || type === "ip").map(({ value }) => value);
  }

  /** The start of the validity period, in milliseconds since the Unix epoch. */
  get startsAtMs(): number {
    return this.#read.notBefore.getTime();
  }

  /** The end of the validity period, in milliseconds since the Unix epoch. */
  get expiresAtMs(): number {
    return this.#read.notAfter.getTime();
  }

  /** True if the basic constraints mark this certificate as a CA. */
  get isAuthority(): boolean {
    return this.#read.getExtension(BasicConstraintsExtension)?.ca ?? false;
  }

  /**
   * The maximum number of intermediate CAs allowed below this CA. `Infinity` if there is no limit.
   */
  get pathLengthMax(): number {
    return this.#read.getExtension(BasicConstraintsExtension)?.pathLength ?? Infinity;
  }

  /** True if the subject equals the issuer, as in a root CA. The signature is not checked. */
  get isRoot(): boolean {
    return this.subject === this.issuer;
  }

  /** True if the extended key usage allows TLS server authentication. */
  get isForServers(): boolean {
    return this.#isFor(ExtendedKeyUsage.serverAuth);
  }

  /** True if the extended key usage allows TLS client authentication. */
  get isForClients(): boolean {
    return this.#isFor(ExtendedKeyUsage.clientAuth);
  }

  /** True if the key usage allows digital signatures, which the TLS 1.3 handshake requires. */
  get isForSigning(): boolean {
    return this.#mayBeUsedFor(KeyUsageFlags.digitalSignature);
  }

  /** True if the key usage allows signing certificates. */
  get isForCertificates(): boolean {
    return this.#mayBeUsedFor(KeyUsageFlags.keyCertSign);
  }

  /** The public key in SPKI format. */
  get publicKey(): Uint8Array {
    return new Uint8Array(this.#read.publicKey.rawData);
  }

  /** The algorithm of the public key, in Web Crypto form. */
  get keyAlgorithm(): Algorithm & {
    readonly namedCurve?: string;
    readonly modulusLength?: number;
  } {
    return this.#read.publicKey.algorithm;
  }

  /**
   * The hash algorithm of the signature, such as `SHA-256`. Empty if the signature algorithm has no
   * separate hash.
   */
  get signatureHash(): string {
    return this.#read.signatureAlgorithm.hash?.name ?? "";
  }

  /** The subject key identifier, or null if the certificate has none. */
  get keyId(): string | null {
    return this.#read.getExtension(SubjectKeyIdentifierExtension)?.keyId ?? null;
  }

  get pem(): string {
    return `${this.#read.toString("pem")}\n`;
  }

  /** True if the certificate contains this public key (in SPKI format). */
  hasKey(publicKey: Uint8Array): boolean {
    return isSameBytes(this.publicKey, publicKey);
  }

  /**
   * True if this certificate's signature verifies with the public key of `other`. Validity dates
   * are not checked.
   */
  async isSignedBy(other: Certificate): Promise<boolean> {
    const { publicKey } = other.#read;
    return await this.#read.verify({ publicKey, signatureOnly: true }).catch(() => false);
  }

  /**
   * Messages for the RFC 5280 rules that this certificate violates. `openssl verify -x509_strict`
   * rejects such a certificate.
   */
  get faults(): readonly string[] {
    const read = this.#read;
    const constraints = read.getExtension(BasicConstraintsExtension);
    const usages = read.getExtension(KeyUsagesExtension);
    const rules: readonly (readonly [boolean, string])[] = [
      [
        this.isAuthority && constraints?.critical !== true,
        "its basic constraints extension is not marked critical",
      ],
      [this.isAuthority && usages === null, "it has no key usage extension"],
      [this.isAuthority && this.keyId === null, "it has no subject key identifier"],
      [
        !this.isAuthority && constraints?.pathLength !== undefined,
        "it has a path length constraint, but is not a CA",
      ],
      [
        !this.isAuthority && usages !== null && this.isForCertificates,
        "its key usage includes keyCertSign, but it is not a CA",
      ],
      [
        !this.isRoot && read.getExtension(AuthorityKeyIdentifierExtension) === null,
        "it has no authority key identifier",
      ],
    ];
    return rules.filter(([isBroken]) => isBroken).map(([, fault]) => fault);
  }

  #isFor(purpose: ExtendedKeyUsage): boolean {
    const usages = this.#read.getExtension(ExtendedKeyUsageExtension)?.usages;
    return usages === undefined || usages.includes(purpose);
  }

  #mayBeUsedFor(usage: KeyUsageFlags): boolean {
    const usages = this.#read.getExtension(KeyUsagesExtension)?.usages;
    return usages === undefined || (usages & usage) !== 0;
  }
}

/** Parses all certificates in a PEM text, in order. */
export function parseCertificates(pem: string): Certificate[] {
  return PemConverter.decode(pem).map((content) => new Certificate(content));
}
