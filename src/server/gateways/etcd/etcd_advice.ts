/** Advice for etcd clients whose calls the gateway rejects. */

/** What there is here in place of calls of etcd's that are left out. */
export const ETCD_LEFT_OUT = {
  downgrade: "to run an older release, follow docs/guides/upgrades-and-restarts.md",
  members: "change the membership with raft member or raft start --join",
  snapshot: "save a backup with raft snapshot save FILE",
  users:
    "clients are identified by their certificates; see raft help tls client and raft help access",
};

/** What is left out. */
export type EtcdLeftOut = keyof typeof ETCD_LEFT_OUT;

/** For clients without a certificate, which have none of the flags of `raft`. */
export const ETCD_WAY_IN = "etcd clients need https:// and a certificate, see raft help tls client";
