/**
 * The identity of a client, by the certificate that it has shown. The common name is its name, and
 * a role stands in an organizational unit, or is the name itself: so any authority can make such a
 * certificate.
 *
 * @module
 */
import type { PeerCertificate } from "../../../base/runtime/runtime.ts";
import { dialerObjection, nodeNamedBy } from "../../../core/transport/node_identity.ts";
import type { Address, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Role } from "../../../core/wire/messages/hello.ts";

/** Where a certificate names several, the first of these counts. */
const ROLES: readonly Role[] = ["operator", "writer", "reader"];

/** The role that a certificate names; null for none. */
export function roleOf(
  { commonName, units }: Pick<PeerCertificate, "commonName" | "units">,
): Role | null {
  return ROLES.find((word) => units.includes(word) || commonName === word) ?? null;
}

/** Who has this certificate; null for nobody, who has none. */
export function callerOf(certificate: PeerCertificate | null | undefined): Caller | null {
  if (certificate === null || certificate === undefined) return null;
  return { name: certificate.commonName, role: roleOf(certificate) };
}

/**
 * Whether it is that of a node: such a one may do everything, and speak for others. Where somebody
 * else has named it, it is valid for the address of a member. One with a role is a client's.
 */
export function isOfNode(
  certificate: PeerCertificate | null | undefined,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): certificate is PeerCertificate {
  if (!certificate?.isForServers) return false;
  if (nodeNamedBy(certificate) !== null) return true;
  return roleOf(certificate) === null &&
    members.some((member) => dialerObjection(certificate, member) === null);
}

/** Whether a change takes in the node whose certificate it is, which no member need know yet. */
export function isOfJoiner(
  certificate: PeerCertificate | null | undefined,
  { action, id, address: told }: MemberChange,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): boolean {
  const address = members.find((member) => member.id === id)?.address ?? told;
  return (action.startsWith("add") || action === "rejoin" || action === "suspend") &&
    isOfNode(certificate, [{ id, address }]);
}
