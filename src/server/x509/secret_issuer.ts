/**
 * Issues certificates with the CA of a cluster secret.
 *
 * @module
 */
import type { TlsOptions } from "../../base/runtime/runtime.ts";
import { readPrivateKey } from "../../adapters/tls/private_key.ts";
import { ANY_NODE_HOST } from "../../base/secret_names.ts";
import type { SecretCredentials } from "../../wire/security/cluster_secret.ts";
import { type Certificate, parseCertificates } from "./certificate.ts";
import {
  type Authority,
  issueCertificate,
  LOCAL_HOSTS,
  newPrivateKey,
  UNLIMITED,
} from "./issue_certificate.ts";

/** `trusted` has the CAs of all listed secrets. */
export function authorityOfSecret(
  { ca, caKey }: SecretCredentials,
): Authority & { readonly trusted: readonly Certificate[] } {
  const trusted = parseCertificates(ca);
  return { certificate: trusted[0]!, key: readPrivateKey(caKey), trusted };
}

/** Returns the credentials of a node, with a new key. They are never written to disk. */
export async function issueNodeCredentials(
  secret: SecretCredentials,
  hosts: readonly string[],
): Promise<TlsOptions> {
  const key = await newPrivateKey();
  const certificate = await issueCertificate(authorityOfSecret(secret), {
    ...UNLIMITED,
    name: "raft node",
    cluster: "",
    organizationalUnits: [],
    hosts: [...new Set([ANY_NODE_HOST, ...LOCAL_HOSTS, ...hosts])],
    isForServers: true,
    publicKey: readPrivateKey(key).publicKey,
  });
  return { ca: secret.ca, certificate: certificate.pem, key };
}
