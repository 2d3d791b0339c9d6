/**
 * Detects that `raft tls revoke` has reached another cluster than the one that accepts the
 * credential. The CAs of the cluster are those that this command trusts for its connection.
 *
 * @module
 */
import { Credentials } from "../../../wire/security/credentials.ts";
import { parseCertificates } from "../../../server/x509/certificate.ts";
import { readSignedToken } from "../../../server/gateways/api/bearer_token.ts";
import type { CommandContext } from "../../command.ts";
import { findChain } from "./certificate_chain.ts";
import type { RevokedCredential } from "./revoked_credential.ts";

/** Returns why the cluster would reject the credential. Returns null for a bare id. */
export async function foreignReason(
  context: CommandContext,
  { chain, token }: RevokedCredential,
): Promise<string | null> {
  const { tls } = context.connection;
  if (tls === undefined) return null;
  const own = new Credentials(tls, { ...await context.runtime(), holder: "client" });
  const { ca } = await own.reloadOrCurrent();
  if (token !== undefined) {
    const claims = await readSignedToken(token, ca);
    if (claims === null) return "no CA of this cluster has signed it";
    const { clusterName } = await (await context.cluster()).status();
    return otherClusterReason(claims.cluster, clusterName);
  }
  if (chain.length === 0) return null;
  const found = await findChain({ presented: chain, trusted: parseCertificates(ca) });
  if (found.untrustedReason !== null) return found.untrustedReason;
  // Only a CA from `raft tls ca` writes the name of a cluster into its certificates.
  const [leaf, issuer] = found.certificates;
  const ownCluster = own.certificateFacts?.own.cluster;
  if (!ownCluster || issuer?.commonName !== `${issuer?.organization} CA`) return null;
  return otherClusterReason(leaf!.organization, ownCluster);
}

function otherClusterReason(issuedFor: string, actual: string): string | null {
  if (issuedFor === actual) return null;
  return `it is for cluster "${issuedFor}", but this is cluster "${actual}"`;
}
