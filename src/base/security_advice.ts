/** Advice for errors of certificates, plaintext connections, and access rules. */
import { byCommand, shellText, type Words } from "./advice.ts";
import { ANY_ID, type NodeId } from "./types.ts";

/** For a node whose certificate is not its own, or not valid. */
export function certificateFix(id: NodeId): Words {
  if (id === ANY_ID) return HOST_CERTIFICATE_FIX;
  return byCommand(
    `give the node a certificate with the common name node-${id}, or one that is valid for ` +
      "its advertised host",
    `raft tls issue ${id} --san HOST`,
  );
}

/** The same for a node that gets its id from its cluster. */
const HOST_CERTIFICATE_FIX: Words = byCommand(
  "give the node a certificate that contains no node id and is valid for its advertised host",
  "raft tls host HOST",
);

/** The command that renews the certificate of a node with this id, or of this host. */
export function renewalCommand(holder: NodeId | string): string {
  if (typeof holder === "string") return `raft tls host ${shellText(holder)} --renew`;
  return holder === ANY_ID ? renewalCommand("HOST") : `raft tls issue ${holder} --renew`;
}

/** For who was told to encrypt, and has no certificate yet. */
export const MAKE_CERTIFICATES_FIX: Words = byCommand(
  "if you have no certificates yet, issue them on the machine that has ca.key",
  "raft tls client NAME; for a node: raft tls issue ID --san HOST",
);

/** For a certificate that ends soon. */
export function certificateRenewalFix(holder: NodeId | string): string {
  return `renew it on the machine that has ca.key ("${renewalCommand(holder)}"); the node ` +
    "reloads the files automatically";
}

/** For who meets a certificate that is not valid at the time that this machine shows. */
export function clockFix(nowMs: number): string {
  const time = `${new Date(nowMs).toISOString().slice(0, -5)}Z`;
  return `the clock of this machine may be wrong: it shows ${time}; correct it if necessary`;
}

/** For a node whose certificate, or an authority above it, is not valid now. */
export function certificateDatesFix(
  holder: NodeId | string,
  { hasExpired, isOfAuthority, nowMs }: {
    readonly hasExpired: boolean;
    readonly isOfAuthority: boolean;
    readonly nowMs: number;
  },
): Words[] {
  if (!hasExpired) return [clockFix(nowMs)];
  const own = byCommand(
    "renew the certificate on the machine that has ca.key",
    renewalCommand(holder),
  );
  return [isOfAuthority ? EXPIRED_AUTHORITY_FIX : own, clockFix(nowMs)];
}

/** For an authority that has ended. */
export const EXPIRED_AUTHORITY_FIX: Words = byCommand(
  "renew the CA certificate, and copy it to every node and client",
  "raft tls ca --renew",
);

/** For an authority that ends soon. */
export const AUTHORITY_RENEWAL_FIX =
  'renew it, and copy it to every node and client: "raft tls ca --renew"';

/** For a node that takes connections from other machines without knowing whose. */
export const PLAIN_FIX = "give the node certificates (--tls-dir, option tls), or allow plaintext " +
  "if the network is trusted (--insecure, option insecure)";

/** For whoever speaks TLS to a node that has none. */
export const NO_TLS = "this node does not use TLS: connect without a certificate, or give the " +
  "node one (--tls-dir, option tls)";

/** For a client without a certificate, at a cluster with access rules. */
export const SHOW_CERTIFICATE_FIX: Words = {
  program: "connect with a certificate: the option tls",
  command: "connect with a certificate: --tls-dir DIR",
};

/** For nodes that have access rules, and take no certificate by which a client could be known. */
export const NODES_WITHOUT_TLS_FIX: Words = {
  program: "restart the nodes with certificates: the option tls of Raft.start",
  command: "restart the nodes with certificates: raft start --tls-dir DIR",
};

/** For a client that no access rule allows what it asks. */
export function allowFix({ name, may }: { readonly name: string; readonly may: string }): Words {
  return {
    program: `ask an operator to use setAccess to let "${name}" ${may} this prefix`,
    command: "ask an operator to grant access (the rules do not restrict operators): " +
      `raft access allow ${name} ${may} PREFIX`,
  };
}
