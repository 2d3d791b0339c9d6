/** Wraps a parsed X.509 certificate. */
import { isSameBytes } from "../../base/bytes.ts";
import { revocationIds } from "../../adapters/tls/peer_certificate.ts";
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
  readonly #x509: X509Certificate;

  constructor(content: ArrayBuffer) {
    this.#x509 = new X509Certificate(content);
  }

  /** The ids that revoke this certificate. */
  get ids(): readonly string[] {
    return revocationIds(new Uint8Array(this.#x509.rawData));
  }

  /** The id of the key, which revokes every certificate for that key. */
  get id(): string {
    return this.ids[0]!;
  }

  /** The last common name (CN), or an empty string if there is none. */
  get commonName(): string {
    return this.#x509.subjectName.getField("CN").at(-1) ?? "";
  }

  /** `raft tls` stores the cluster name in the organization (O). */
  get organization(): string {
    return this.#x509.subjectName.getField("O").at(-1) ?? "";
  }

  /** A client certificate stores its role in the organizational units (OU). */
  get units(): readonly string[] {
    return this.#x509.subjectName.getField("OU");
  }

  get subject(): string {
    return this.#x509.subject;
  }

  /** The subject in its original encoding, for use as an issuer name. */
  get subjectName(): Name {
    return this.#x509.subjectName;
  }

  get issuer(): string {
    return this.#x509.issuer;
  }

  get hosts(): readonly string[] {
    const names = this.#x509.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
    return names.filter(({ type }) => type === "dns" || type === "ip").map(({ value }) => value);
  }

  get startsAtMs(): number {
    return this.#x509.notBefore.getTime();
  }

  get expiresAtMs(): number {
    return this.#x509.notAfter.getTime();
  }

  get isAuthority(): boolean {
    return this.#x509.getExtension(BasicConstraintsExtension)?.ca ?? false;
  }

  /** The maximum number of intermediate CAs below this CA. */
  get pathLengthMax(): number {
    return this.#x509.getExtension(BasicConstraintsExtension)?.pathLength ?? Infinity;
  }

  /** The signature is not checked. */
  get isRoot(): boolean {
    return this.subject === this.issuer;
  }

  get isForServers(): boolean {
    return this.#allowsExtendedKeyUsage(ExtendedKeyUsage.serverAuth);
  }

  get isForClients(): boolean {
    return this.#allowsExtendedKeyUsage(ExtendedKeyUsage.clientAuth);
  }

  /** The TLS 1.3 handshake requires this key usage. */
  get isForSigning(): boolean {
    return this.#allowsKeyUsage(KeyUsageFlags.digitalSignature);
  }

  get canSignCertificates(): boolean {
    return this.#allowsKeyUsage(KeyUsageFlags.keyCertSign);
  }

  /** The public key in SPKI format. */
  get publicKey(): Uint8Array {
    return new Uint8Array(this.#x509.publicKey.rawData);
  }

  get keyAlgorithm(): Algorithm & {
    readonly namedCurve?: string;
    readonly modulusLength?: number;
  } {
    return this.#x509.publicKey.algorithm;
  }

  get isSignedWithSha1(): boolean {
    return this.#x509.signatureAlgorithm.hash?.name === "SHA-1";
  }

  get keyId(): string | null {
    return this.#x509.getExtension(SubjectKeyIdentifierExtension)?.keyId ?? null;
  }

  get pem(): string {
    return `${this.#x509.toString("pem")}\n`;
  }

  hasKey(publicKey: Uint8Array): boolean {
    return isSameBytes(this.publicKey, publicKey);
  }

  /** Validity dates are not checked. */
  async isSignedBy(other: Certificate): Promise<boolean> {
    const { publicKey } = other.#x509;
    return await this.#x509.verify({ publicKey, signatureOnly: true }).catch(() => false);
  }

  /**
   * The violations of RFC 5280 for which `openssl verify -x509_strict` rejects this certificate.
   */
  get rfcViolations(): readonly string[] {
    const x509 = this.#x509;
    const constraints = x509.getExtension(BasicConstraintsExtension);
    const usages = x509.getExtension(KeyUsagesExtension);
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
        !this.isAuthority && usages !== null && this.canSignCertificates,
        "its key usage includes keyCertSign, but it is not a CA",
      ],
      [
        !this.isRoot && x509.getExtension(AuthorityKeyIdentifierExtension) === null,
        "it has no authority key identifier",
      ],
    ];
    return rules.filter(([isBroken]) => isBroken).map(([, fault]) => fault);
  }

  #allowsExtendedKeyUsage(purpose: ExtendedKeyUsage): boolean {
    const usages = this.#x509.getExtension(ExtendedKeyUsageExtension)?.usages;
    return usages === undefined || usages.includes(purpose);
  }

  #allowsKeyUsage(usage: KeyUsageFlags): boolean {
    const usages = this.#x509.getExtension(KeyUsagesExtension)?.usages;
    return usages === undefined || (usages & usage) !== 0;
  }
}

export function parseCertificates(pem: string): Certificate[] {
  return PemConverter.decode(pem).map((content) => new Certificate(content));
}
