/**
 * Derives a client's identity from its certificate. The common name is the client's name. The role
 * is an organizational unit, or the common name itself. Any certificate authority can issue these
 * standard fields.
 *
 * @module
 */
import type { PeerCertificate } from "../../../base/runtime/runtime.ts";
import { dialerProblem, nodeNamedBy } from "../../../wire/security/node_identity.ts";
import type { Address, MemberChange, NodeId } from "../../../base/types.ts";
import type { Caller, Role } from "../../../wire/messages/hello.ts";

/** In order of precedence. */
const ROLES: readonly Role[] = ["operator", "writer", "reader"];

export function roleOf(
  { commonName, units }: Pick<PeerCertificate, "commonName" | "units">,
): Role | null {
  return ROLES.find((role) => units.includes(role) || commonName === role) ?? null;
}

export function callerOf(certificate: PeerCertificate | null | undefined): Caller | null {
  if (certificate === null || certificate === undefined) return null;
  return { name: certificate.commonName, role: roleOf(certificate) };
}

/**
 * True for a server certificate with the common name `node-ID`. Another name also qualifies if the
 * certificate lists a host and has no role.
 */
export function isIssuedToNode(certificate: PeerCertificate): boolean {
  if (!certificate.isForServers) return false;
  return nodeNamedBy(certificate) !== null ||
    (certificate.hosts.length > 0 && roleOf(certificate) === null);
}

/** True if the certificate belongs to one of the members, by its name or by their address. */
export function isNodeCertificate(
  certificate: PeerCertificate | null | undefined,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): certificate is PeerCertificate {
  if (!certificate || !isIssuedToNode(certificate)) return false;
  return members.some((member) => dialerProblem(certificate, member) === null);
}

/**
 * True if the change adds, rejoins or suspends the certificate's own node, which need not be a
 * member yet.
 */
export function isOwnJoinRequest(
  certificate: PeerCertificate | null | undefined,
  { action, id, address: requested }: MemberChange,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): boolean {
  const address = members.find((member) => member.id === id)?.address ?? requested;
  return (action.startsWith("add") || action === "rejoin" || action === "suspend") &&
    isNodeCertificate(certificate, [{ id, address }]);
}
