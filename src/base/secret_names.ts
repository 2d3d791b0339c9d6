/**
 * The names that belong to a cluster secret. Nodes and clients of different releases must agree on
 * the names in certificates, so those never change.
 *
 * @module
 */

/** The variable that holds the secret. It is not a setting, because settings are printed. */
export const SECRET_VARIABLE = "RAFT_SECRET";

export const SECRET_PREFIX = "raft_secret_1_";

/**
 * Every node certificate from a secret lists this host, and no client certificate does. RFC 6761
 * reserves the domain, so no public CA issues a certificate for it.
 */
export const ANY_NODE_HOST = "node.raft.invalid";

/** The common name of a secret's CA is this prefix, followed by the id of the secret. */
export const SECRET_CA_PREFIX = "raft secret ";

/** True if `commonName` is the name of a CA that is derived from a secret. */
export function isSecretAuthority(commonName: string): boolean {
  return commonName.startsWith(SECRET_CA_PREFIX);
}
