/**
 * Derives a client's identity from its certificate. The common name is the client's name. The role
 * is given as an organizational unit, or as the common name itself. These are standard fields, so
 * any certificate authority can issue such a certificate.
 *
 * @module
 */
import type { PeerCertificate } from "../../../base/runtime/runtime.ts";
import { dialerObjection, nodeNamedBy } from "../../../core/transport/node_identity.ts";
import type { Address, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Role } from "../../../core/wire/messages/hello.ts";

/** The roles in order of precedence, for certificates that name more than one. */
const ROLES: readonly Role[] = ["operator", "writer", "reader"];

/** Returns the role in a certificate, or null if it has none. */
export function roleOf(
  { commonName, units }: Pick<PeerCertificate, "commonName" | "units">,
): Role | null {
  return ROLES.find((word) => units.includes(word) || commonName === word) ?? null;
}

/** Returns the name and role in a certificate, or null if there is no certificate. */
export function callerOf(certificate: PeerCertificate | null | undefined): Caller | null {
  if (certificate === null || certificate === undefined) return null;
  return { name: certificate.commonName, role: roleOf(certificate) };
}

/**
 * True if the certificate belongs to a node. A node may do everything, and may forward requests on
 * behalf of clients.
 *
 * The certificate must be a server certificate, and its common name must identify a node
 * (`node-ID`). A certificate with another name also qualifies if it is valid for a member's address
 * and has no role.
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

/**
 * True if the membership change adds, rejoins or suspends the node that owns the certificate. That
 * node does not have to be a member yet.
 */
export function isOfJoiner(
  certificate: PeerCertificate | null | undefined,
  { action, id, address: told }: MemberChange,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): boolean {
  const address = members.find((member) => member.id === id)?.address ?? told;
  return (action.startsWith("add") || action === "rejoin" || action === "suspend") &&
    isOfNode(certificate, [{ id, address }]);
}
