/**
 * A certificate, and what of it matters to nodes and clients.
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

/** A certificate that was read. */
export class Certificate {
  readonly #read: X509Certificate;

  /** Reads one; throws where it is none. */
  constructor(content: ArrayBuffer) {
    this.#read = new X509Certificate(content);
  }

  /** The common name, the last one where there are several; empty for none. */
  get commonName(): string {
    return this.#read.subjectName.getField("CN").at(-1) ?? "";
  }

  /** The organization: the cluster, in a certificate of ours. */
  get organization(): string {
    return this.#read.subjectName.getField("O").at(-1) ?? "";
  }

  /** The organizational units, of which one may be a role. */
  get units(): readonly string[] {
    return this.#read.subjectName.getField("OU");
  }

  /** The whole subject. */
  get subject(): string {
    return this.#read.subject;
  }

  /** The same as it was encoded, for those that this one signs. */
  get subjectName(): Name {
    return this.#read.subjectName;
  }

  /** The subject of the certificate that has signed this one. */
  get issuer(): string {
    return this.#read.issuer;
  }

  /** The DNS names and IP addresses that it is valid for. */
  get hosts(): readonly string[] {
    const names = this.#read.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
    return names.filter(({ type }) => type === "dns" || type === "ip").map(({ value }) => value);
  }

  /** From when on it is valid, in milliseconds since 1970. */
  get startsAtMs(): number {
    return this.#read.notBefore.getTime();
  }

  /** Until when it is valid, likewise. */
  get expiresAtMs(): number {
    return this.#read.notAfter.getTime();
  }

  /** Whether it may sign others. */
  get isAuthority(): boolean {
    return this.#read.getExtension(BasicConstraintsExtension)?.ca ?? false;
  }

  /** How many authorities may stand between it and a certificate of no authority. */
  get pathLengthMax(): number {
    return this.#read.getExtension(BasicConstraintsExtension)?.pathLength ?? Infinity;
  }

  /** Whether it is its own authority, as a root is. */
  get isRoot(): boolean {
    return this.subject === this.issuer;
  }

  /** Whether it may prove who a server is. */
  get isForServers(): boolean {
    return this.#isFor(ExtendedKeyUsage.serverAuth);
  }

  /** Whether it may prove who a client is. */
  get isForClients(): boolean {
    return this.#isFor(ExtendedKeyUsage.clientAuth);
  }

  /** Whether its key may sign the beginning of a connection, as TLS 1.3 has it. */
  get isForSigning(): boolean {
    return this.#mayBeUsedFor(KeyUsageFlags.digitalSignature);
  }

  /** Whether its key may sign certificates. */
  get isForCertificates(): boolean {
    return this.#mayBeUsedFor(KeyUsageFlags.keyCertSign);
  }

  /** Its public key (SPKI). */
  get publicKey(): Uint8Array {
    return new Uint8Array(this.#read.publicKey.rawData);
  }

  /** The algorithm of its key, as Web Cryptography names it. */
  get keyAlgorithm(): Algorithm & {
    readonly namedCurve?: string;
    readonly modulusLength?: number;
  } {
    return this.#read.publicKey.algorithm;
  }

  /** By way of which hash it is signed; empty where the signature needs none. */
  get signatureHash(): string {
    return this.#read.signatureAlgorithm.hash?.name ?? "";
  }

  /** The name that it gives its key; null for none. */
  get keyId(): string | null {
    return this.#read.getExtension(SubjectKeyIdentifierExtension)?.keyId ?? null;
  }

  /** The certificate as PEM. */
  get pem(): string {
    return `${this.#read.toString("pem")}\n`;
  }

  /** Whether it is about this public key (SPKI). */
  hasKey(publicKey: Uint8Array): boolean {
    return isSameBytes(this.publicKey, publicKey);
  }

  /** Whether the key of `other` has signed it. */
  async isSignedBy(other: Certificate): Promise<boolean> {
    const { publicKey } = other.#read;
    return await this.#read.verify({ publicKey, signatureOnly: true }).catch(() => false);
  }

  /** What RFC 5280 wants and this certificate lacks: `openssl verify -x509_strict` refuses it. */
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

/** The certificates of a PEM text, in their order. */
export function parseCertificates(pem: string): Certificate[] {
  return PemConverter.decode(pem).map((content) => new Certificate(content));
}
