/**
 * Reads and writes the TLS directories of CAs, nodes and clients. Existing files are replaced only
 * with `--renew`.
 *
 * By default a renewed certificate keeps its private key. Only the certificate file then changes,
 * atomically, so a concurrent reader always finds a matching certificate and key.
 *
 * @module
 */
import type { UserFiles } from "../../../base/runtime/process.ts";
import { type PrivateKeyForms, readPrivateKey } from "../../../adapters/tls/private_key.ts";
import { readPem } from "../../../wire/security/pem_file.ts";
import { REVOKED_FILE } from "../../../wire/security/revocation_list.ts";
import type { SecretCredentials } from "../../../wire/security/cluster_secret.ts";
import { authorityOfSecret } from "../../../server/x509/secret_issuer.ts";
import { roleOf } from "../../../server/node/clients/caller.ts";
import type { CommandResult } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { type Certificate, parseCertificates } from "../../../server/x509/certificate.ts";
import {
  type Authority,
  createAuthority,
  issueCertificate,
  LOCAL_HOSTS,
  newPrivateKey,
  renewAuthority,
  type Validity,
} from "../../../server/x509/issue_certificate.ts";
import { missingRoleError } from "./client_role.ts";
import { mergedListText, readIfExists, readRevocations } from "./revocation_files.ts";

export interface IssueOptions extends Validity {
  readonly out: string;
  readonly renew: boolean;
}

/** The CA that signs a credential. */
export interface Signer {
  /** The directory of the CA. With a secret, it only holds the issued certificates. */
  readonly ca: string;
  /** If set, this secret signs. */
  readonly secret: SecretCredentials | null;
}

/** On renewal, omitted fields are copied from the previous certificate. */
export interface CertificateHolder {
  /** The common name. */
  readonly name: string;
  /** Also the base name of the files, as in `node.crt`. */
  readonly kind: "node" | "client";
  readonly hosts?: readonly string[] | undefined;
  readonly role?: string | undefined;
  readonly cluster?: string | undefined;
  readonly newKey: boolean;
}

function parseCertificateFile(content: Uint8Array, path: string): Certificate[] {
  return parseCertificates(readPem(content, { path, wanted: "certificate" }));
}

function parseKeyFile(content: Uint8Array, path: string): PrivateKeyForms {
  return readPrivateKey(readPem(content, { path, wanted: "private key" }));
}

/** Returns the existing certificates with `renew`, and null without it. */
async function readCertificatesToRenew(
  files: UserFiles,
  kind: string,
  { out, renew }: IssueOptions,
): Promise<Certificate[] | null> {
  const path = `${out}/${kind}.crt`;
  const content = await readIfExists(files, path);
  if (renew && content !== null) return parseCertificateFile(content, path);
  if (renew) {
    throw new CommandFailure(`Cannot renew the certificate: "${path}" does not exist`, {
      exit: ExitCode.notFound,
      fix: [
        "to create a new one, run the same command without --renew",
        "if it is in another directory, add --out DIR",
      ],
    });
  }
  const hasKey = await readIfExists(files, `${out}/${kind}.key`) !== null;
  if (content === null && !hasKey) return null;
  const existing = content === null ? `${out}/${kind}.key` : path;
  throw new CommandFailure(`"${existing}" already exists: nothing was changed`, {
    exit: ExitCode.refused,
    fix: [
      "to replace it, add --renew; this keeps its key and all settings that you do not pass again",
      "to write to another directory, add --out DIR",
    ],
  });
}

/** `trusted` holds all certificates in `ca.crt`. */
async function readAuthority(
  files: UserFiles,
  directory: string,
): Promise<Authority & { readonly trusted: readonly Certificate[] }> {
  const [certificatePath, keyPath] = [`${directory}/ca.crt`, `${directory}/ca.key`];
  const content = await readIfExists(files, certificatePath);
  const keyContent = await readIfExists(files, keyPath);
  if (content === null || keyContent === null) {
    throw new CommandFailure(`Cannot find a certificate authority in "${directory}"`, {
      exit: ExitCode.notFound,
      why: [`"${content === null ? certificatePath : keyPath}" does not exist`],
      fix: [
        "for a client of a cluster with a secret, set RAFT_SECRET or add --secret-file FILE",
        "for your own CA, pass the directory that contains it, or create one: raft tls ca",
      ],
    });
  }
  const key = parseKeyFile(keyContent, keyPath);
  const trusted = parseCertificateFile(content, certificatePath);
  const certificate = trusted.find((one) => one.hasKey(key.publicKey));
  if (certificate?.isAuthority === true) return { certificate, key, trusted };
  throw new CommandFailure(
    `"${keyPath}" does not match any CA certificate in "${certificatePath}"`,
    {
      exit: ExitCode.badData,
      fix: ["use the certificate and key that were created together"],
    },
  );
}

/** Returns the CA of the secret or of the directory. Rejects an expired CA. */
export async function readValidAuthority(
  files: UserFiles,
  { ca, secret }: Signer,
  nowMs: number,
): ReturnType<typeof readAuthority> {
  if (secret !== null) return authorityOfSecret(secret);
  const authority = await readAuthority(files, ca);
  if (authority.certificate.expiresAtMs > nowMs) return authority;
  throw new CommandFailure(`The certificate authority in "${ca}" has expired`, {
    exit: ExitCode.denied,
    fix: [`renew it, then copy ${ca}/ca.crt to all nodes and clients: raft tls ca --renew`],
  });
}

/**
 * Returns the new contents of a holder's `ca.crt`, or null if it needs no change. On renewal,
 * previously trusted CAs stay in the file, so that the CA can be rotated without downtime.
 */
async function updatedCaBundle(
  files: UserFiles,
  wanted: readonly Certificate[],
  { out, renew }: IssueOptions,
): Promise<readonly Certificate[] | null> {
  const path = `${out}/ca.crt`;
  const content = await readIfExists(files, path);
  if (content === null) return wanted;
  const before = parseCertificateFile(content, path);
  // The certificate of a secret's CA has another serial number and signature each time.
  const isListed = ({ publicKey, expiresAtMs }: Certificate): boolean =>
    before.some((one) => one.hasKey(publicKey) && one.expiresAtMs === expiresAtMs);
  if (wanted.every(isListed)) return null;
  if (renew) {
    const isReplaced = (one: Certificate) => wanted.some((other) => other.hasKey(one.publicKey));
    return [...wanted, ...before.filter((one) => !isReplaced(one))];
  }
  throw new CommandFailure(
    `"${path}" contains a different certificate authority: nothing was changed`,
    {
      exit: ExitCode.refused,
      fix: ["to write to another directory, add --out DIR"],
    },
  );
}

/** Creates or renews a CA, and writes its files. */
export async function writeAuthority(
  files: UserFiles,
  cluster: string,
  options: IssueOptions,
): Promise<CommandResult> {
  const { out } = options;
  const before = await readCertificatesToRenew(files, "ca", options);
  let trusted: readonly Certificate[];
  if (before === null) {
    const key = await newPrivateKey();
    trusted = [await createAuthority(readPrivateKey(key), cluster, options)];
    await files.makeDirectory(out);
    // Nodes do not need the CA key, and anyone who has it can issue operator certificates.
    await files.replace(`${out}/ca.key`, key, { isPrivate: true, staysOwn: true });
  } else {
    const authority = await readAuthority(files, out);
    const renewed = await renewAuthority(authority, options);
    trusted = authority.trusted.map((one) => one === authority.certificate ? renewed : one);
  }
  await files.replace(`${out}/ca.crt`, pemOf(trusted));
  return issuedCertificateResult(trusted[0]!, {
    out,
    written: ["ca.crt", ...before === null ? ["ca.key"] : []],
  });
}

/** Issues or renews the certificate of a node or a client, and writes its files. */
export async function writeCertificate(
  files: UserFiles,
  { ca, secret, ...options }: IssueOptions & Signer,
  holder: CertificateHolder,
): Promise<CommandResult> {
  const { out } = options;
  const { kind, name, newKey } = holder;
  const authority = await readValidAuthority(files, { ca, secret }, options.nowMs);
  const authorityEndsMs = authority.certificate.expiresAtMs;
  const trusted = await updatedCaBundle(files, authority.trusted, options);
  const [before] = await readCertificatesToRenew(files, kind, options) ?? [];
  if (before !== undefined && before.commonName !== name) {
    throw new CommandFailure(
      `"${out}/${kind}.crt" was not issued to ${name}: nothing was changed`,
      {
        exit: ExitCode.refused,
        why: [`it was issued to ${before.commonName}`],
        fix: ["pass the directory of the certificate to renew: --out DIR"],
      },
    );
  }
  const keepsRole = before !== undefined && roleOf(before) !== null;
  if (kind === "client" && holder.role === undefined && !keepsRole) throw missingRoleError();
  const [listed, revoked] = [await readRevocations(files, out), await readRevocations(files, ca)];
  const isRevoked = before?.ids.some((id) => listed.has(id) || revoked.has(id)) ?? false;
  const key = before === undefined || newKey || isRevoked ? await newPrivateKey() : null;
  const certificate = await issueCertificate(authority, {
    ...options,
    name,
    // Every cluster with the same secret trusts the certificate, so it must name none.
    cluster: secret !== null
      ? ""
      : holder.cluster ?? before?.organization ?? authority.certificate.organization,
    organizationalUnits: holder.role === undefined ? before?.units ?? [] : [holder.role],
    hosts: kind === "client"
      ? []
      : [...new Set([...holder.hosts ?? before?.hosts ?? [], ...LOCAL_HOSTS])],
    isForServers: kind === "node",
    publicKey: key === null ? before!.publicKey : readPrivateKey(key).publicKey,
  });
  const intermediates = authority.certificate.isRoot ? [] : [authority.certificate];
  const contents = {
    "ca.crt": trusted === null ? null : pemOf(trusted),
    [REVOKED_FILE]: mergedListText(listed, revoked),
    [`${kind}.key`]: key,
    [`${kind}.crt`]: pemOf([certificate, ...intermediates]),
  };
  await files.makeDirectory(out);
  const written: string[] = [];
  for (const [file, text] of Object.entries(contents)) {
    if (text === null) continue;
    await files.replace(`${out}/${file}`, text, { isPrivate: file.endsWith(".key") });
    written.push(file);
  }
  const { id } = certificate;
  const warnings: string[] = [];
  if (isRevoked) {
    warnings.push(
      `the previous certificate is revoked, so a new key was created: copy ${kind}.key too`,
    );
  } else if (before !== undefined && newKey) {
    warnings.push(`the previous key stays valid; to revoke it: raft tls revoke ${before.id}`);
  }
  if (options.nowMs + options.validMs > authorityEndsMs) {
    warnings.push(
      "the certificate expires early, together with its CA; renew the CA first: " +
        "raft tls ca --renew",
    );
  }
  const result = issuedCertificateResult(certificate, { out, written });
  const notes = [`id for raft tls revoke: ${id}`];
  return { ...result, document: { ...result.document, id }, warnings, notes };
}

function pemOf(certificates: readonly Certificate[]): string {
  return certificates.map(({ pem }) => pem).join("");
}

function issuedCertificateResult(
  certificate: Certificate,
  { out, written }: { readonly out: string; readonly written: readonly string[] },
): CommandResult {
  const { commonName, organization, units, hosts, expiresAtMs } = certificate;
  const expires = new Date(expiresAtMs).toISOString();
  const ofCluster = organization === "" ? "" : ` of cluster ${organization}`;
  return {
    document: {
      name: commonName,
      cluster: organization,
      role: units[0] ?? null,
      hosts,
      expires,
      directory: out,
      files: written,
    },
    text: [`${out}: ${commonName}${ofCluster}, valid until ${expires.slice(0, 10)}`],
  };
}
