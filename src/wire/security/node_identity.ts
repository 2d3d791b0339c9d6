/**
 * Checks that a TLS certificate belongs to the node that presents it.
 *
 * A certificate with the common name `node-N` is valid only for node N. A certificate with any
 * other common name is valid for a node if it lists the host of that node's address. A server
 * certificate from a cluster secret is valid for every node. A client-only certificate is not valid
 * for any node.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import type { PeerCertificate } from "../../base/runtime/runtime.ts";
import { ANY_NODE_HOST } from "../../base/secret_names.ts";
import { type Address, ANY_ID, type NodeId } from "../../base/types.ts";

/** Returns the id in a common name of the form `node-N`, or null. */
export function nodeNamedBy({ commonName }: Pick<PeerCertificate, "commonName">): NodeId | null {
  const [, id] = /^node-([1-9]\d*)$/.exec(commonName) ?? [];
  return id === undefined ? null : Number(id);
}

/** `raft tls host` creates certificates whose common name is this prefix followed by the host. */
export const HOST_NAME_PREFIX = "host-";

/** Returns the host in the common name of a host certificate, or null for any other certificate. */
export function hostNamedBy(
  { commonName, isForServers }: Pick<PeerCertificate, "commonName" | "isForServers">,
): string | null {
  const isNamed = isForServers && commonName.startsWith(HOST_NAME_PREFIX);
  return isNamed ? commonName.slice(HOST_NAME_PREFIX.length) : null;
}

/** True for the certificate that a node has issued to itself from a cluster secret. */
export function isForAnyNode({ hosts }: Pick<PeerCertificate, "hosts">): boolean {
  return hosts.includes(ANY_NODE_HOST);
}

/** Returns why the certificate's common name or key usage rules out node `id`, or else null. */
export function nameProblem(certificate: PeerCertificate, id: NodeId): string | null {
  const named = nodeNamedBy(certificate);
  const what = `the certificate of "${certificate.commonName}"`;
  if (named !== null && id === ANY_ID) {
    return `${what} is valid only for node ${named}, but this node's id is assigned automatically`;
  }
  if (named !== null && named !== id) return `${what} does not belong to node ${id}`;
  return certificate.isForServers ? null : `${what} is for clients, not for a node`;
}

/**
 * Returns why the certificate of an incoming connection cannot belong to node `id` at `address`, or
 * else null. It extends {@linkcode nameProblem} with a check of the host.
 */
export function dialerProblem(
  certificate: PeerCertificate,
  { id, address }: { readonly id: NodeId; readonly address: Address | "" },
): string | null {
  const problem = nameProblem(certificate, id);
  if (problem !== null || nodeNamedBy(certificate) !== null) return problem;
  if (isForAnyNode(certificate)) return null;
  const host = hostProblem(certificate, address);
  return host === null
    ? null
    : `${host} (the host of node ${id}), and its common name is not node-${id}`;
}

/**
 * Returns an error message if the certificate is not valid for the host of `address`, or else null.
 */
export function hostProblem(
  { commonName, hosts }: PeerCertificate,
  address: Address | "",
): string | null {
  const host = splitAddress(address)?.host ?? "";
  if (hosts.some((pattern) => patternMatchesHost(pattern, host))) return null;
  return `the certificate of "${commonName}" is valid for ${hosts.join(", ") || "no host"}, ` +
    `not for "${host}"`;
}

/** Returns an error message if two `node-N` certificates name different clusters. */
export function clusterProblem(own: PeerCertificate, other: PeerCertificate): string | null {
  const areNodes = nodeNamedBy(own) !== null && nodeNamedBy(other) !== null;
  const [here, there] = [own.organization, other.organization];
  if (!areNodes || here === "" || there === "" || here === there) return null;
  return `the certificate of "${other.commonName}" is for cluster "${there}", but the ` +
    `certificate of "${own.commonName}" is for cluster "${here}"`;
}

/** A leading `*` matches exactly one DNS label. */
function patternMatchesHost(pattern: string, host: string): boolean {
  const [name, wanted] = [pattern.toLowerCase(), host.toLowerCase().replace(/\.$/, "")];
  if (name === wanted) return true;
  if (!name.startsWith("*.")) return normalizeIpv6(name) === normalizeIpv6(wanted);
  const dot = wanted.indexOf(".");
  return dot > 0 && wanted.slice(dot) === name.slice(1);
}

/** Normalizes an IPv6 address for comparison. Returns other names unchanged. */
function normalizeIpv6(host: string): string {
  if (!host.includes(":")) return host;
  const [head = "", tail] = host.split("::");
  const [first, last] = [head, tail ?? ""].map((part) => part === "" ? [] : part.split(":"));
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - first!.length - last!.length);
  const groups = [...first!, ...Array<string>(zeros).fill("0"), ...last!];
  return groups.map((group) => group.replace(/^0+(?=.)/, "")).join(":");
}
