/**
 * Uses `openssl` to create certificates with the same fields as those of third-party issuers.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** How each kind of key is generated. `openssl genpkey` needs up to a second for an RSA key. */
const KEYS = {
  "ec": () => generateKeyPairSync("ec", { namedCurve: "P-256" }),
  "short": () => generateKeyPairSync("rsa", { modulusLength: 1024 }),
  "rsa": () => generateKeyPairSync("rsa", { modulusLength: 2048 }),
} as const;

/** RSA keys by the name of their holder. They are slow to generate, so all folders share them. */
const rsaKeys = new Map<string, string>();

/** A private key as PKCS #8. */
function keyOf(name: string, kind: keyof typeof KEYS): string {
  const generate = (): string =>
    KEYS[kind]().privateKey.export({ type: "pkcs8", format: "pem" }).toString();
  if (kind !== "rsa") return generate();
  if (!rsaKeys.has(name)) rsaKeys.set(name, generate());
  return rsaKeys.get(name)!;
}

const AUTHORITY = `basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid`;

/** The default extensions of a leaf certificate. */
const LEAF = `subjectAltName = DNS:localhost, IP:127.0.0.1
extendedKeyUsage = serverAuth, clientAuth
authorityKeyIdentifier = keyid`;

export function openssl(...words: readonly string[]): string {
  return execFileSync("openssl", words, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
}

export interface CertificateFields {
  readonly subject: string;
  readonly key?: keyof typeof KEYS;
  readonly extensions?: string;
  readonly days?: number;
}

/** A certificate authority that keeps its files in a folder. */
export class ForeignAuthority {
  readonly #folder: string;
  readonly #name: string;
  /** The intermediate certificates to append to each issued certificate. */
  readonly #chain: string;

  private constructor(folder: string, name: string, between: string) {
    this.#folder = folder;
    this.#name = name;
    this.#chain = between;
  }

  static create(folder: string, name: string, key: keyof typeof KEYS = "ec"): ForeignAuthority {
    mkdirSync(folder, { recursive: true });
    const root = new ForeignAuthority(folder, name, "");
    root.#sign(name, { subject: `/CN=${name}`, key, extensions: AUTHORITY }, ["-signkey"]);
    return root;
  }

  intermediate(name: string, key: keyof typeof KEYS = "ec"): ForeignAuthority {
    this.#sign(name, { subject: `/CN=${name}`, key, extensions: AUTHORITY });
    return new ForeignAuthority(this.#folder, name, this.#read(`${name}.crt`) + this.#chain);
  }

  get certificate(): string {
    return this.#read(`${this.#name}.crt`);
  }

  /** Returns a leaf certificate with its intermediate chain, and its PKCS #8 key. */
  issue(fields: CertificateFields): { certificate: string; key: string } {
    const name = `leaf-${fields.key ?? "ec"}`;
    this.#sign(name, { extensions: LEAF, ...fields });
    const certificate = this.#read(`${name}.crt`) + this.#chain;
    return { certificate, key: this.#read(`${name}.key`) };
  }

  #path(file: string): string {
    return join(this.#folder, file.replaceAll(" ", "-"));
  }

  #read(file: string): string {
    return readFileSync(this.#path(file), "utf8");
  }

  #sign(name: string, fields: CertificateFields, signer?: readonly string[]): void {
    const { subject, key = "ec", extensions = "", days = 90 } = fields;
    const [keyPath, request] = [this.#path(`${name}.key`), this.#path(`${name}.csr`)];
    // Leaf certificates of the same key type share one key.
    writeFileSync(this.#path("extensions"), extensions);
    if (!existsSync(keyPath)) writeFileSync(keyPath, keyOf(name, key), { mode: 0o600 });
    openssl("req", "-new", "-key", keyPath, "-subj", subject, "-out", request);
    const own = this.#path(this.#name);
    openssl(
      ...["x509", "-req", "-in", request, "-out", this.#path(`${name}.crt`)],
      ...signer === undefined
        ? ["-CA", `${own}.crt`, "-CAkey", `${own}.key`, "-CAcreateserial"]
        : [...signer, keyPath],
      ...["-days", String(days), "-extfile", this.#path("extensions")],
    );
  }
}

/** Converts a key to the older PKCS #1 or SEC 1 format, which many tools write. */
function traditionalKey(key: string): string {
  return execFileSync("openssl", ["pkey", "-traditional"], { input: key, encoding: "utf8" });
}

/** Returns a node certificate, with its key and root, for each kind of issuer. */
export function foreignCertificates(folder: string, ids: readonly [number, number, number]): {
  readonly maker: string;
  readonly root: string;
  readonly certificate: string;
  readonly key: string;
}[] {
  const [first, second, third] = ids;
  // cert-manager: RSA, PKCS #1, all usages named, no subject key identifier.
  const manager = ForeignAuthority.create(join(folder, "manager"), "prod issuer");
  const managed = manager.issue({
    subject: `/O=prod/CN=node-${first}`,
    key: "rsa",
    extensions: `${LEAF}\nbasicConstraints = critical, CA:FALSE
keyUsage = critical, digitalSignature, keyEncipherment\nsubjectKeyIdentifier = none`,
  });
  // step-ca: an intermediate CA, one day of validity and a custom extension.
  const step = ForeignAuthority.create(join(folder, "step"), "Smallstep Root CA");
  const stepped = step.intermediate("Smallstep Intermediate CA").issue({
    subject: `/CN=node-${second}`,
    days: 1,
    extensions: `${LEAF}\nkeyUsage = critical, digitalSignature\nsubjectKeyIdentifier = hash
1.3.6.1.4.1.37476.9000.64.1 = ASN1:UTF8String:provisioner`,
  });
  // A corporate CA: two intermediates, a custom subject and Windows line endings.
  const company = ForeignAuthority.create(join(folder, "company"), "Acme Root");
  const issued = company.intermediate("Acme Policy CA", "rsa").intermediate("Acme Issuing CA")
    .issue({
      subject: `/C=DE/O=Acme GmbH/OU=IT/CN=db${third}.acme.example`,
      key: "rsa",
      extensions: `${LEAF}\nkeyUsage = digitalSignature, keyEncipherment
subjectKeyIdentifier = hash\ncrlDistributionPoints = URI:http://crl.acme.example/a.crl`,
    });
  const certificate = `Bag Attributes\n  friendlyName: db\n${issued.certificate}`;
  return [
    {
      maker: "cert-manager",
      root: manager.certificate,
      ...managed,
      key: traditionalKey(managed.key),
    },
    { maker: "step-ca", root: step.certificate, ...stepped, key: traditionalKey(stepped.key) },
    {
      maker: "a company",
      root: company.certificate,
      certificate: certificate.replaceAll("\n", "\r\n"),
      key: issued.key,
    },
  ];
}
