/**
 * The identity of a node in its certificate: the binding between the id of a node and what it
 * proves.
 *
 * The common name `node-N` is that of node N, and of no other. A certificate that somebody else has
 * named speaks for the node whose address has one of its hosts. One that is for clients only speaks
 * for no node.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import type { PeerCertificate } from "../../base/runtime/runtime.ts";
import { type Address, ANY_ID, type NodeId } from "../../base/types.ts";

/** The node whose certificate this is by its name; null where the name says nothing of it. */
export function nodeNamedBy({ commonName }: Pick<PeerCertificate, "commonName">): NodeId | null {
  const [, id] = /^node-([1-9]\d*)$/.exec(commonName) ?? [];
  return id === undefined ? null : Number(id);
}

/** What begins the common name of those that `raft tls host` makes; the host follows. */
export const HOST_NAME_PREFIX = "host-";

/** The host that a certificate was made for by that command; null for any other. */
export function hostNamedBy(
  { commonName, isForServers }: Pick<PeerCertificate, "commonName" | "isForServers">,
): string | null {
  const isNamed = isForServers && commonName.startsWith(HOST_NAME_PREFIX);
  return isNamed ? commonName.slice(HOST_NAME_PREFIX.length) : null;
}

/**
 * Why a certificate does not speak for node `id`; null where it does, as far as its name and its
 * purpose say.
 */
export function nameObjection(certificate: PeerCertificate, id: NodeId): string | null {
  const named = nodeNamedBy(certificate);
  const what = `the certificate of "${certificate.commonName}"`;
  if (named !== null && id === ANY_ID) {
    return `${what} is valid only for node ${named}, but this node's id is assigned automatically`;
  }
  if (named !== null && named !== id) return `${what} does not belong to node ${id}`;
  return certificate.isForServers ? null : `${what} is for clients, not for a node`;
}

/** The same for a node that dials, and is known to be reached at `address`. */
export function dialerObjection(
  certificate: PeerCertificate,
  { id, address }: { readonly id: NodeId; readonly address: Address | "" },
): string | null {
  const objection = nameObjection(certificate, id);
  if (objection !== null || nodeNamedBy(certificate) !== null) return objection;
  const host = hostObjection(certificate, address);
  return host === null
    ? null
    : `${host} (the host of node ${id}), and its common name is not node-${id}`;
}

/** Why nobody who dials `address` can take a certificate; null where it is valid there. */
export function hostObjection(
  { commonName, hosts }: PeerCertificate,
  address: Address | "",
): string | null {
  const host = splitAddress(address)?.host ?? "";
  if (hosts.some((pattern) => isHostOf(pattern, host))) return null;
  return `the certificate of "${commonName}" is valid for ${hosts.join(", ") || "no host"}, ` +
    `not for "${host}"`;
}

/** Why two nodes do not belong together by their certificates, which both name a cluster. */
export function clusterObjection(own: PeerCertificate, other: PeerCertificate): string | null {
  const areNodes = nodeNamedBy(own) !== null && nodeNamedBy(other) !== null;
  const [here, there] = [own.organization, other.organization];
  if (!areNodes || here === "" || there === "" || here === there) return null;
  return `the certificate of "${other.commonName}" is for cluster "${there}", but the ` +
    `certificate of "${own.commonName}" for cluster "${here}"`;
}

/** Whether a name of a certificate is that of a host; `*` stands for one part, the first. */
function isHostOf(pattern: string, host: string): boolean {
  const [name, wanted] = [pattern.toLowerCase(), host.toLowerCase().replace(/\.$/, "")];
  if (name === wanted) return true;
  if (!name.startsWith("*.")) return canonical(name) === canonical(wanted);
  const dot = wanted.indexOf(".");
  return dot > 0 && wanted.slice(dot) === name.slice(1);
}

/** One of the ways to write an IPv6 address; other names stay as they are. */
function canonical(host: string): string {
  if (!host.includes(":")) return host;
  const [head = "", tail] = host.split("::");
  const [first, last] = [head, tail ?? ""].map((part) => part === "" ? [] : part.split(":"));
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - first!.length - last!.length);
  const groups = [...first!, ...Array<string>(zeros).fill("0"), ...last!];
  return groups.map((group) => group.replace(/^0+(?=.)/, "")).join(":");
}
