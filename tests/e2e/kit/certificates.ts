/**
 * Creates test certificates, including invalid ones: expired, for other hosts, or without a cluster
 * name.
 *
 * @module
 */
import "reflect-metadata";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  PemConverter,
  SubjectAlternativeNameExtension,
  type X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const CURVE = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;

export interface CertificateSpec {
  /** The common name. */
  readonly name: string;
  /** The cluster name. Default: none. */
  readonly organization?: string;
  readonly units?: readonly string[];
  /** Host names and IP addresses. Default: loopback. */
  readonly hosts?: readonly string[];
  /** True for a node certificate. Default: false. */
  readonly isForServers?: boolean;
  /** Whether client authentication is allowed. Default: true. */
  readonly isForClients?: boolean;
  /** Additional extensions. */
  readonly extensions?: readonly Extension[];
  /** Validity in days from now. Default: -1 to 365. */
  readonly fromDays?: number;
  readonly toDays?: number;
}

export interface AuthoritySpec {
  readonly name?: string;
  /** Days from now. Default: ten years. */
  readonly toDays?: number;
  /** The CA whose key is reused. Default: a new key. */
  readonly renews?: TestAuthority;
}

export interface IntermediateSpec {
  readonly name?: string;
  /** Days from now. Default: -1. */
  readonly fromDays?: number;
  /** By default, the extensions allow it to sign certificates. */
  readonly extensions?: readonly Extension[];
}

interface Signed {
  readonly subject: string | Record<string, string[]>[];
  readonly fromDays: number;
  readonly toDays: number;
  readonly extensions: Extension[];
}

/** PEM texts. */
export interface CertificateTexts {
  readonly ca: string;
  readonly certificate: string;
  readonly key: string;
}

export class TestAuthority {
  readonly #keys: CryptoKeyPair;
  readonly #certificate: X509Certificate;
  /** The signing CA, if this one is an intermediate CA. */
  readonly #root: TestAuthority | null;

  private constructor(
    keys: CryptoKeyPair,
    certificate: X509Certificate,
    root: TestAuthority | null = null,
  ) {
    this.#root = root;
    this.#keys = keys;
    this.#certificate = certificate;
  }

  static async create(
    { name = "test CA", toDays = 3650, renews }: AuthoritySpec = {},
  ): Promise<TestAuthority> {
    const keys = renews === undefined ? await newKeys() : renews.#keys;
    const certificate = await X509CertificateGenerator.createSelfSigned({
      name: `CN=${name}`,
      notBefore: new Date(Date.now() - DAY_MS),
      notAfter: new Date(Date.now() + toDays * DAY_MS),
      signingAlgorithm: CURVE,
      keys,
      extensions: [new BasicConstraintsExtension(true, undefined, true)],
    });
    return new TestAuthority(keys, certificate);
  }

  /** The CA certificate in PEM format. */
  get ca(): string {
    return this.#certificate.toString("pem");
  }

  /** Creates an intermediate CA that expires in `toDays` days. */
  async intermediate(toDays: number, spec: IntermediateSpec = {}): Promise<TestAuthority> {
    const { name = "test intermediate", fromDays = -1 } = spec;
    const { extensions = [new BasicConstraintsExtension(true, undefined, true)] } = spec;
    const keys = await newKeys();
    const certificate = await this.#sign(keys, {
      subject: `CN=${name}`,
      fromDays,
      toDays,
      extensions: [...extensions],
    });
    return new TestAuthority(keys, certificate, this);
  }

  async issue(spec: CertificateSpec): Promise<CertificateTexts> {
    const { name, organization, hosts = ["localhost", "127.0.0.1"], isForServers = false } = spec;
    const { fromDays = -1, toDays = 365, units = [], isForClients = true } = spec;
    const keys = await newKeys();
    const { clientAuth, serverAuth } = ExtendedKeyUsage;
    const uses = isForServers ? [serverAuth, clientAuth] : [clientAuth];
    const names = hosts.map((value) =>
      ({ type: /^[\d.]+$|:/.test(value) ? "ip" : "dns", value }) as const
    );
    const certificate = await this.#sign(keys, {
      subject: [
        ...organization === undefined ? [] : [{ O: [organization] }],
        ...units.map((unit) => ({ OU: [unit] })),
        { CN: [name] },
      ],
      fromDays,
      toDays,
      extensions: [
        new ExtendedKeyUsageExtension(isForClients ? uses : [serverAuth]),
        new SubjectAlternativeNameExtension(names),
        ...spec.extensions ?? [],
      ],
    });
    const key = PemConverter.encode(
      await crypto.subtle.exportKey("pkcs8", keys.privateKey),
      "PRIVATE KEY",
    );
    const [own, signer] = [certificate.toString("pem"), this.ca];
    if (this.#root === null) return { ca: signer, certificate: own, key };
    return { ca: this.#root.ca, certificate: `${own}\n${signer}`, key };
  }

  #sign(keys: CryptoKeyPair, { fromDays, toDays, ...content }: Signed): Promise<X509Certificate> {
    return X509CertificateGenerator.create({
      ...content,
      issuer: this.#certificate.subjectName,
      notBefore: new Date(Date.now() + fromDays * DAY_MS),
      notAfter: new Date(Date.now() + toDays * DAY_MS),
      signingAlgorithm: CURVE,
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
    });
  }

  /** Writes a node's TLS directory. The common name defaults to `node-ID`. */
  async node(path: string, id: number, spec: Partial<CertificateSpec> = {}): Promise<string> {
    const texts = await this.issue({ name: `node-${id}`, isForServers: true, ...spec });
    return writeCredentials(path, "node", texts);
  }

  async client(path: string, name: string, spec: Partial<CertificateSpec> = {}): Promise<string> {
    return writeCredentials(path, "client", await this.issue({ name, ...spec }));
  }
}

/** Writes the files for `--tls-dir`. Each file is replaced atomically. */
function writeCredentials(
  path: string,
  holder: "node" | "client",
  { ca, certificate, key }: CertificateTexts,
): string {
  mkdirSync(path, { recursive: true });
  const files = { "ca.crt": ca, [`${holder}.key`]: key, [`${holder}.crt`]: certificate };
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(path, `${name}.new`), text);
    renameSync(join(path, `${name}.new`), join(path, name));
  }
  return path;
}

function newKeys(): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(CURVE, true, ["sign", "verify"]) as Promise<CryptoKeyPair>;
}
