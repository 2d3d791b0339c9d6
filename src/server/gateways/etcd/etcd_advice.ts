/** Advice for etcd clients whose calls the gateway rejects. */

/** The alternatives to suggest for each unsupported etcd feature. */
export const ETCD_UNSUPPORTED = {
  downgrade: "to run an older release, follow docs/guides/upgrades-and-restarts.md",
  members: "change the membership with raft member, or start a new node that joins the cluster",
  snapshot: "save a backup with raft snapshot save FILE",
  users:
    "clients are identified by their certificates; see raft help tls client and raft help access",
};

export type EtcdUnsupported = keyof typeof ETCD_UNSUPPORTED;

/** Advice for clients without a certificate. It names no `raft` flags, which etcd clients lack. */
export const ETCD_TLS_FIX =
  "etcd clients need https:// and a certificate, see raft help tls client";
