/**
 * The advice in errors about revoked credentials, and about credentials of another cluster.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { NodeId } from "../../../base/types.ts";

export function clusterCertificateFix(cluster: string): Words {
  return {
    program: `use a certificate that was issued for cluster "${cluster}"`,
    command: `issue the certificate with --cluster ${shellQuote(cluster)}`,
  };
}

export function removeMemberFix(id: NodeId): Words {
  return {
    program: `remove node ${id} first`,
    command: `remove the node first: raft member remove ${id}`,
  };
}

export const SHORTEN_LIST_FIX: Words = {
  program: "undo the revocations of expired credentials",
  command:
    "remove the ids of expired credentials: raft tls revoked, then raft tls revoke --undo ID",
};
