/**
 * Generates src/wire/security/secret_templates.ts from two certificates that the X.509 library
 * issues. Their variable parts become placeholders, which cluster_secret.ts fills.
 *
 * Usage: bun scripts/build/secret_templates.ts
 */
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { readPrivateKey } from "../../src/adapters/tls/private_key.ts";
import { SECRET_CA_PREFIX } from "../../src/base/secret_names.ts";
import { SECRET_ID_DIGITS } from "../../src/wire/security/cluster_secret.ts";
import type { Certificate } from "../../src/server/x509/certificate.ts";
import {
  createNamedAuthority,
  issueCertificate,
  newPrivateKey,
  UNLIMITED,
} from "../../src/server/x509/issue_certificate.ts";
import { readOptions } from "../command_line.ts";

const TARGET = new URL("../../src/wire/security/secret_templates.ts", import.meta.url);

const SAMPLE_ID = "#".repeat(SECRET_ID_DIGITS);

/** Matches the signed part of a certificate, if its random serial number has exactly 16 bytes. */
const SIGNED_PART = /^.{8}(.{8}a0030201020210).{32}(.*)300a06082a8648ce3d04030203/;

function templateOf(certificate: Certificate, issuer: Certificate): string | null {
  const parts = SIGNED_PART.exec(new X509Certificate(certificate.pem).raw.toHex());
  if (parts === null) return null;
  return `${parts[1]}40{serial}${parts[2]}`
    .replaceAll(new TextEncoder().encode(SAMPLE_ID).toHex(), "{secretId}")
    .replace(certificate.publicKey.toHex(), "{publicKey}")
    .replaceAll(issuer.keyId!, "{issuerKeyId}")
    .replace(certificate.keyId!, "{holderKeyId}");
}

async function createTemplates(): Promise<string[]> {
  const key = readPrivateKey(await newPrivateKey());
  const subject = { cluster: "", organizationalUnits: [] };
  const name = SECRET_CA_PREFIX + SAMPLE_ID;
  const ca = await createNamedAuthority(key, { ...subject, name }, UNLIMITED);
  const operator = await issueCertificate({ certificate: ca, key }, {
    ...UNLIMITED,
    ...subject,
    // This common name grants the role.
    name: "operator",
    hosts: [],
    isForServers: false,
    publicKey: readPrivateKey(await newPrivateKey()).publicKey,
  });
  const templates = [templateOf(ca, ca), templateOf(operator, ca)];
  return templates.every((template) => template !== null) ? templates : await createTemplates();
}

readOptions(import.meta.url, {});
const [ca, operator] = await createTemplates();
writeFileSync(
  TARGET,
  `/**
 * The signed parts of the certificates in cluster_secret.ts, as hexadecimal DER. Do not edit this
 * file: scripts/build/secret_templates.ts generates it.
 *
 * @module
 */
export const CA_TEMPLATE =
  "${ca}";

export const OPERATOR_TEMPLATE =
  "${operator}";
`,
);
