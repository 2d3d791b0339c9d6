/**
 * Certificates of any kind, also such as no authority would make: expired, for other names, without
 * a cluster.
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

/** What a certificate says. */
export interface CertificateOrder {
  /** The common name. */
  readonly name: string;
  /** The cluster; none unless given. */
  readonly organization?: string;
  /** The organizational units; none unless given. */
  readonly units?: readonly string[];
  /** Where it is valid: on this machine unless given. */
  readonly hosts?: readonly string[];
  /** Whether it is for a node; for a client unless given. */
  readonly isForServers?: boolean;
  /** Whether it is for dialing as well; it is unless given. */
  readonly isForClients?: boolean;
  /** Days from now; from yesterday for a year unless given. */
  readonly fromDays?: number;
  readonly toDays?: number;
}

/** What an authority says. */
export interface AuthorityOrder {
  readonly name?: string;
  /** Days from now; ten years unless given. */
  readonly toDays?: number;
  /** Whose key it has; a new one unless given. */
  readonly renews?: TestAuthority;
}

/** What an authority below another one says. */
export interface IntermediateOrder {
  readonly name?: string;
  /** Days from now; yesterday unless given. */
  readonly fromDays?: number;
  /** That it may sign others unless given. */
  readonly extensions?: readonly Extension[];
}

/** What differs between the certificates that an authority signs. */
interface Signed {
  readonly subject: string | Record<string, string[]>[];
  readonly fromDays: number;
  readonly toDays: number;
  readonly extensions: Extension[];
}

/** The texts of a certificate. */
export interface CertificateTexts {
  readonly ca: string;
  readonly certificate: string;
  readonly key: string;
}

/** An authority that makes whatever a test wants. */
export class TestAuthority {
  readonly #keys: CryptoKeyPair;
  readonly #certificate: X509Certificate;
  /** Of one between: the authority that has signed it. */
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

  /** Makes an authority. */
  static async create(
    { name = "test CA", toDays = 3650, renews }: AuthorityOrder = {},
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

  /** Its certificate, PEM. */
  get ca(): string {
    return this.#certificate.toString("pem");
  }

  /** Makes an authority below this one, which is valid for so many days. */
  async intermediate(toDays: number, order: IntermediateOrder = {}): Promise<TestAuthority> {
    const { name = "test intermediate", fromDays = -1 } = order;
    const { extensions = [new BasicConstraintsExtension(true, undefined, true)] } = order;
    const keys = await newKeys();
    const certificate = await this.#sign(keys, {
      subject: `CN=${name}`,
      fromDays,
      toDays,
      extensions: [...extensions],
    });
    return new TestAuthority(keys, certificate, this);
  }

  /** Makes a certificate. */
  async issue(order: CertificateOrder): Promise<CertificateTexts> {
    const { name, organization, hosts = ["localhost", "127.0.0.1"], isForServers = false } = order;
    const { fromDays = -1, toDays = 365, units = [], isForClients = true } = order;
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

  /** Signs the public one of these keys, for the time between two days from now. */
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

  /** Writes the directory of a node; its certificate has the name of the node unless told. */
  async node(path: string, id: number, order: Partial<CertificateOrder> = {}): Promise<string> {
    const texts = await this.issue({ name: `node-${id}`, isForServers: true, ...order });
    return writeCredentials(path, "node", texts);
  }

  /** Writes the directory of a client. */
  async client(path: string, name: string, order: Partial<CertificateOrder> = {}): Promise<string> {
    return writeCredentials(path, "client", await this.issue({ name, ...order }));
  }
}

/** Writes what `--tls-dir` wants; each file replaces what was there by a rename. */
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
