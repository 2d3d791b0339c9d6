/** Advice for errors about certificates, plaintext connections and access rules. */
import { cliOnlyAdvice, type Words } from "../advice.ts";
import { shellQuote } from "../text/shell_quote.ts";
import { ANY_ID, type NodeId } from "../types.ts";

/** Returns the advice for a node whose certificate is invalid or was issued for another node. */
export function certificateFix(id: NodeId): Words {
  if (id === ANY_ID) return HOST_CERTIFICATE_FIX;
  const step = cliOnlyAdvice(
    `give the node a certificate with the common name node-${id}, or one that is valid for ` +
      "its advertised host",
    `raft tls issue ${id} --san HOST`,
  );
  return { ...step, manualId: "certificate" };
}

export const NEW_SECRET_FIX: Words = cliOnlyAdvice(
  "for a new cluster, create a secret",
  "raft secret new",
);

export const SAME_SECRET_FIX: Words = cliOnlyAdvice(
  "give every node the same cluster secret, and compare the ids of their secrets",
  "raft tls check",
);

const HOST_CERTIFICATE_FIX: Words = cliOnlyAdvice(
  "give the node a certificate that contains no node id and is valid for its advertised host",
  "raft tls host HOST",
);

/** Returns the CLI command that renews a certificate. `holder` is a node id or a host name. */
export function renewalCommand(holder: NodeId | string): string {
  if (typeof holder === "string") return `raft tls host ${shellQuote(holder)} --renew`;
  return holder === ANY_ID ? renewalCommand("HOST") : `raft tls issue ${holder} --renew`;
}

export const MAKE_CERTIFICATES_FIX: Words = cliOnlyAdvice(
  "if you have no certificates yet, issue them on the machine that has ca.key",
  "raft tls client NAME --role ROLE; for a node: raft tls issue ID --san HOST",
);

/** Returns the advice to renew the certificate of a node id or a host name. */
export function certificateRenewalFix(holder: NodeId | string): string {
  return `renew it on the machine that has ca.key ("${renewalCommand(holder)}"); the node ` +
    "reloads the files automatically";
}

/** Returns the advice to check this machine's clock, with the time that it shows. */
export function clockFix(nowMs: number): string {
  const time = `${new Date(nowMs).toISOString().slice(0, -5)}Z`;
  return `the clock of this machine may be wrong: it shows ${time}; correct it if necessary`;
}

/** Returns the advice for a certificate that has expired or is not yet valid. */
export function certificateDatesFix(
  holder: NodeId | string,
  { hasExpired, isOfAuthority, nowMs }: {
    readonly hasExpired: boolean;
    readonly isOfAuthority: boolean;
    readonly nowMs: number;
  },
): Words[] {
  if (!hasExpired) return [clockFix(nowMs)];
  const own = cliOnlyAdvice(
    "renew the certificate on the machine that has ca.key",
    renewalCommand(holder),
  );
  return [isOfAuthority ? EXPIRED_AUTHORITY_FIX : own, clockFix(nowMs)];
}

export const EXPIRED_AUTHORITY_FIX: Words = cliOnlyAdvice(
  "renew the CA certificate, and copy it to every node and client",
  "raft tls ca --renew",
);

export const AUTHORITY_RENEWAL_FIX =
  'renew it, and copy it to every node and client: "raft tls ca --renew"';

/** The rejection message for a local client that runs as another user and has no credential. */
export const OTHER_USER = "without credentials, only the user who started this process and root " +
  "may connect";

/** Advice for a client that gets `OTHER_USER` from a node. */
export const OTHER_USER_FIX =
  "connect as that user, or start the node with a secret (raft secret " +
  "new, RAFT_SECRET, option tls), or with --insecure (option insecure) to admit every user";

/** The rejection message for a peer that connects with TLS to a node without TLS. */
export const NO_TLS = "this node does not use TLS: connect without a secret or certificate, or " +
  "give the node one (RAFT_SECRET, --tls-dir, option tls)";

export const SHOW_CERTIFICATE_FIX: Words = {
  program: "connect with the cluster secret or a certificate: the option tls",
  command: "connect with the cluster secret or a certificate: RAFT_SECRET or --tls-dir DIR",
};

/** Advice for nodes that have access rules but no TLS, and so cannot identify any client. */
export const NODES_WITHOUT_TLS_FIX: Words = {
  program: "restart the nodes with a cluster secret: the option tls of Raft.start",
  command: "restart the nodes with a cluster secret: see raft help secret new",
};

/** Returns the advice for a client that the access rules deny a key prefix. */
export function grantAccessFix(
  { name, may }: { readonly name: string; readonly may: string },
): Words {
  return {
    program: `ask an operator to use setAccess to let "${name}" ${may} this prefix`,
    command: "ask an operator to grant access (the rules do not restrict operators): " +
      `raft access allow ${shellQuote(name)} ${may} PREFIX`,
  };
}

/**
 * Returns the advice for a client that needs read access to all data, for an export or a backup.
 */
export function grantAllDataFix(name: string): Words {
  const why = "exports and backups need read access to both tables and keys: ask an operator to";
  return {
    program: `${why} use setAccess to let "${name}" read the empty prefix`,
    command: `${why} run raft access allow ${shellQuote(name)} read ''`,
  };
}

/** Returns the advice for a client that the access rules deny SQL. */
export function grantSqlFix(name: string): Words {
  return {
    program: `ask an operator to use setAccess to grant KeyValueClient.SQL_PREFIX to "${name}"`,
    command: "ask an operator to grant read or write access: " +
      `raft access allow ${shellQuote(name)} write --sql`,
  };
}

/** Advice for a token that browsers would send over the network unencrypted. */
export const PLAIN_TOKEN_FIX: readonly Words[] = [
  { program: "serve HTTPS: the option tls", command: "serve HTTPS: add --http-tls" },
  "or serve the page on a loopback address",
  {
    program: "or, if you trust everyone on the network, set insecure: true",
    command: "or, if you trust everyone on the network, add --insecure",
  },
];
