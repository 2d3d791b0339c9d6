/**
 * The flags of `raft start`. Help, shell completion, the `RAFT_…` environment variables and the
 * configuration file schema are derived from these declarations.
 *
 * @module
 */
import {
  ARCHIVE_KEEP_MS_DEFAULT,
  BACKUP_EVERY_MS_DEFAULT,
  BACKUP_EVERY_MS_MIN,
  BLACK_BOX_BYTES_DEFAULT,
  CONNECTIONS_MAX,
  ELECTION_TIMEOUT_MS_DEFAULT,
  ENTRY_BYTES_MAX,
  ETCD_WATCH_PROGRESS_MS,
  ETCD_WATCH_PROGRESS_MS_MIN,
  HANDLER_TIMEOUT_MS_DEFAULT,
  HEARTBEAT_MS_DEFAULT,
  INITIAL_VOTERS_MAX,
  REPLACE_AFTER_MS_DEFAULT,
  RESTORE_AFTER_MS_DEFAULT,
  SEGMENT_BYTES_DEFAULT,
  SNAPSHOT_BYTES_DEFAULT,
  SNAPSHOT_BYTES_MIN,
  SNAPSHOT_EVERY_DEFAULT,
  SQL_READERS_MAX,
  SQL_TIMEOUT_MS_MAX,
  SQL_TRANSACTION_BYTES_MIN,
  TRAILING_BYTES_DEFAULT,
  TRAILING_ENTRIES_DEFAULT,
  WITNESS_STORE_BYTES_DEFAULT,
} from "../../base/limits.ts";
import type { NumberRange } from "../../base/checks.ts";
import { SETTING_RANGES } from "../../base/setting_rules.ts";
import { LEADER_PRIORITIES } from "../../base/types.ts";
import {
  address,
  addressList,
  byteCount,
  choice,
  configurable,
  duration,
  integer,
  nameList,
  optional,
  peerList,
  retention,
  type Setting,
  settings,
  size,
  sizeOrZero,
  text,
  toggle,
} from "./settings.ts";
import { storeSettings } from "./store_settings.ts";
import { formatDuration, formatSize } from "../../base/text/units.ts";

export { CLUSTER_DEFAULT } from "../../base/types.ts";

/** A client is identified by the name in its certificate, or by its address. */
function perClientLimitSetting(range: NumberRange, summary: string): Setting<number | undefined> {
  const defaultNote = "75% of the overall limit";
  return optional(integer({ placeholder: "N", summary, ...range, defaultNote }));
}

/** These are passed to the node unchanged. Declare each one in options/node_options.ts too. */
export const nodeSettings = configurable({
  heartbeatMs: duration({
    flag: "heartbeat",
    summary: "Interval between the leader's heartbeats",
    ...SETTING_RANGES.heartbeatMs,
    defaultText: formatDuration(HEARTBEAT_MS_DEFAULT),
  }),
  electionTimeoutMs: duration({
    flag: "election-timeout",
    summary: "How long a follower waits without a message from the leader before it starts an " +
      "election",
    ...SETTING_RANGES.electionTimeoutMs,
    defaultText: formatDuration(ELECTION_TIMEOUT_MS_DEFAULT),
  }),
  leaderPriority: optional(choice(LEADER_PRIORITIES, {
    summary: "In a healthy cluster, leadership moves to a voting server with the highest " +
      "priority. Elections ignore it, so a failover is never slower",
    defaultNote: "normal",
  })),
  leaseReads: toggle({
    summary: "Let the leader serve --consistency lease reads without contacting a quorum. Set " +
      "it on all nodes. Their clock rates must differ by less than 10%",
  }),
  holdFormat: toggle({
    summary: "During an upgrade of raft: keep the old data format, so that you can roll back " +
      "to the older release",
  }),
  holdVersion: toggle({
    summary: "During an upgrade of your own state machine: keep its current version active, so " +
      "that you can roll back",
  }),
  dev: toggle({
    summary: "Run a single development server, whose state survives edits to the state machine. " +
      "It needs a data directory of its own",
  }),
  pauseEffects: toggle({
    summary: "Start no effects of a typed state machine on this node. Use it for a copy of " +
      "production data. The effects stay pending, and the pause is not stored",
  }),
  acceptReplay: optional(integer({
    placeholder: "INDEX",
    summary: "Accept that a typed state machine replays its log with another result than in " +
      "the first run. Give the index that the stuck node reports. This also pauses effects",
    ...SETTING_RANGES.acceptReplay,
  })),
  snapshotEvery: integer({
    placeholder: "ENTRIES",
    summary: "Take a snapshot after this many log entries. The node takes it earlier if " +
      "entries are slow to apply, and later if the state is large",
    ...SETTING_RANGES.snapshotEvery,
    defaultText: String(SNAPSHOT_EVERY_DEFAULT),
  }),
  snapshotBytes: size({
    summary: "Take a snapshot after the log has grown by this size",
    // The library accepts smaller values, which tests need.
    min: SNAPSHOT_BYTES_MIN,
    defaultText: formatSize(SNAPSHOT_BYTES_DEFAULT),
  }),
  trailingEntries: integer({
    placeholder: "ENTRIES",
    summary: "Log entries to retain after a snapshot, so that a follower can catch up after a " +
      "short outage without a snapshot transfer",
    ...SETTING_RANGES.trailingEntries,
    defaultText: String(TRAILING_ENTRIES_DEFAULT),
  }),
  trailingBytes: size({
    summary: "Maximum size of the log files retained for --trailing-entries. None are retained " +
      "if disk space is low",
    ...SETTING_RANGES.trailingBytes,
    defaultText: formatSize(TRAILING_BYTES_DEFAULT),
  }),
  handlerTimeoutMs: duration({
    flag: "handler-timeout",
    summary: "Time limit for each command, query or schema of a typed state machine. Migrations " +
      "have no limit. 0 disables it",
    ...SETTING_RANGES.handlerTimeoutMs,
    defaultText: formatDuration(HANDLER_TIMEOUT_MS_DEFAULT),
  }),
  rehearsalBytes: size({
    summary: "Maximum size of older snapshots and log files to retain for raft rehearse",
    ...SETTING_RANGES.rehearsalBytes,
    defaultText: formatSize(0),
  }),
  blackBoxBytes: sizeOrZero({
    summary: "Size of the flight recorder, which stores recent events for raft incident save. " +
      "0 disables it",
    ...SETTING_RANGES.blackBoxBytes,
    defaultText: formatSize(BLACK_BOX_BYTES_DEFAULT),
  }),
  witness: toggle({
    summary: "With --join or --find: run as a witness, a voter without a copy of the data, for " +
      "a cluster of two or four servers",
  }),
  witnessStoreBytes: size({
    flag: "witness-store",
    summary: "On a witness: maximum size of the log entries that it stores while a server is " +
      "unreachable. Repeat it at every start",
    ...SETTING_RANGES.witnessStoreBytes,
    defaultText: formatSize(WITNESS_STORE_BYTES_DEFAULT),
  }),
  segmentBytes: size({
    summary: "Size of each log segment file",
    ...SETTING_RANGES.segmentBytes,
    defaultText: formatSize(SEGMENT_BYTES_DEFAULT),
  }),
  connectionsMax: integer({
    placeholder: "N",
    summary: "Maximum number of connections. The node lowers it if the open-file limit of the " +
      "process is too small",
    ...SETTING_RANGES.connectionsMax,
    defaultText: String(CONNECTIONS_MAX),
  }),
  connectionsPerAddress: perClientLimitSetting(
    SETTING_RANGES.connectionsPerAddress,
    "Maximum number of client connections from one IP address",
  ),
  watchesPerClient: perClientLimitSetting(
    SETTING_RANGES.watchesPerClient,
    "Maximum number of watches per client",
  ),
  sessionsPerClient: perClientLimitSetting(
    SETTING_RANGES.sessionsPerClient,
    "Maximum number of sessions per client, enforced by the leader",
  ),
  leasesPerClient: perClientLimitSetting(
    SETTING_RANGES.leasesPerClient,
    "Maximum number of leases per client, enforced by the leader",
  ),
});

const configurableSettings = configurable({
  id: optional(integer({
    placeholder: "N",
    summary: "Node id: a positive integer that never changes. Required unless you use --find",
    min: 1,
  })),
  data: optional(text({
    placeholder: "DIR",
    summary: "Data directory",
    defaultNote: "raft-data/ID, or raft-data/CLUSTER with --find",
  })),
  listen: optional(address({
    summary: "Address to listen on, for both peers and clients",
    defaultNote: "this node's entry in --peers, its stored address, or 127.0.0.1:7238; " +
      "0.0.0.0:7238 with --find",
  })),
  advertise: optional(address({
    summary: "Address that peers and clients use to reach this node. Required if --listen is a " +
      "wildcard address such as 0.0.0.0",
    defaultNote: "this node's stored address, its entry in --peers, or --listen",
  })),
  bootstrap: toggle({
    summary: "On the first start: create a new cluster with this node as its only member",
  }),
  peers: optional(peerList({
    placeholder: "1=H:P,2=H:P,…",
    summary: "On the first start: create a new cluster with these members, including this node. " +
      "Use the same list on each",
  })),
  join: optional(addressList({
    summary: "On the first start: join the existing cluster at these addresses. The node is a " +
      "learner until it has caught up",
  })),
  find: optional(text({
    placeholder: "NAME|LIST|FILE",
    summary: "Discover the other nodes, and get a node id automatically. Give a DNS name that " +
      "resolves to all nodes, a comma-separated list of HOST[:PORT], or a file of " +
      "addresses (its path must contain a /)",
  })),
  expect: optional(integer({
    placeholder: "N",
    summary: "With --find: number of empty nodes needed to bootstrap a new cluster. Nodes beyond " +
      "the number of voters become spares (standby nodes without a vote). With 0, this node " +
      "only joins an existing cluster",
    min: 0,
    max: INITIAL_VOTERS_MAX,
    defaultNote: "--voters",
  })),
  voters: optional(integer({
    placeholder: "N",
    summary: "With --find: number of voters to maintain. A spare (a standby node without a " +
      "vote) automatically replaces a failed voter",
    min: 1,
    max: INITIAL_VOTERS_MAX,
    defaultNote: "no automatic replacement",
  })),
  replaceAfterMs: duration({
    flag: "replace-after",
    summary: "With --voters: how long a member may be unreachable before it is replaced or " +
      "removed",
    min: 1_000,
    defaultText: formatDuration(REPLACE_AFTER_MS_DEFAULT),
  }),
  selfRepair: toggle({
    summary: "If checksums show that the data directory is corrupt, restore it from the other " +
      "nodes automatically, at most once a day",
  }),
  leaveOnStop: toggle({
    summary: "Leave the cluster on every shutdown, as raft leave does, and rejoin at the next " +
      "start. Use it if the data directory does not survive a restart",
  }),
  learner: toggle({
    summary: "With --join or --find: remain a learner, which replicates the data but does not " +
      "vote",
  }),
  cluster: optional(text({
    placeholder: "NAME",
    summary: "Cluster name",
    defaultNote: "the stored name, or raft",
  })),
  backup: optional(text({
    placeholder: "DIR|URL",
    summary: "Enable scheduled backups. The leader writes and verifies them in this " +
      "destination: a directory that all nodes share, or s3://BUCKET/PREFIX",
    defaultNote: "no backups",
  })),
  backupEveryMs: duration({
    flag: "backup-every",
    summary: "With --backup: interval between backups",
    min: BACKUP_EVERY_MS_MIN,
    defaultText: formatDuration(BACKUP_EVERY_MS_DEFAULT),
  }),
  backupKeep: optional(retention({
    summary: "With --backup: retention policy. 24h,7d,4w keeps all backups for 24 hours, one " +
      "per day for 7 days, and one per week for 4 weeks",
    defaultNote: "keep all",
  })),
  archiveKeepMs: duration({
    flag: "archive-keep",
    summary: "With --backup, and the SQL store or --archive-keys: how long to keep the archive " +
      "of changes for point-in-time recovery. 0s turns the archive off",
    min: 0,
    defaultText: formatDuration(ARCHIVE_KEEP_MS_DEFAULT),
  }),
  archiveKeys: toggle({
    summary: "With --backup: archive the changes of a key-value cluster every 5 seconds, so that " +
      "a restore includes the writes after the last backup",
  }),
  ...storeSettings,
  restore: optional(choice(["latest"], {
    summary: "With --backup, on the first start: restore a new cluster from the latest backup " +
      "with the same cluster name, and apply the archived changes after it",
  })),
  restoreAfterMs: duration({
    flag: "restore-after",
    summary: "With --backup, on the first start: how long to wait for an unreachable member " +
      "that may have data, before a cluster is restored or created. 0s skips the wait. For a " +
      "witness with --find: how long to wait for its servers before it joins a restored cluster",
    min: 0,
    defaultText: formatDuration(RESTORE_AFTER_MS_DEFAULT),
  }),
  restoreFrom: optional(text({
    placeholder: "NAME",
    summary: "With --backup: start a restore drill from the latest backup of the cluster NAME. " +
      "The drill needs another name in --cluster. It never contacts the original cluster, and " +
      "writes no backups",
    defaultNote: "no drill",
  })),
  new: toggle({
    summary: "Allow the first start to create an empty cluster, even if --backup already has " +
      "backups. With --restore, the cluster starts empty only if there is no backup",
  }),
  store: choice(["keys", "sql"], {
    summary: "The built-in store: keys and values, or a SQLite database. Use the same one on " +
      "every server, at every start",
    defaultText: "keys",
  }),
  sqlTimeoutMs: optional(duration({
    flag: "sql-timeout",
    summary: "With --store sql: how long one request may run. It may wait for its turn twice " +
      "as long, and a transaction may stay open ten times as long",
    min: 1,
    max: SQL_TIMEOUT_MS_MAX,
    defaultNote: "30s; 8m for a migration",
  })),
  sqlIdleTimeoutMs: optional(duration({
    flag: "sql-idle-timeout",
    summary: "With --store sql: roll back a transaction that receives no request for this long",
    min: 1,
    max: SQL_TIMEOUT_MS_MAX,
    defaultNote: "10s",
  })),
  sqlTransactionBytes: optional(size({
    flag: "sql-transaction-size",
    summary: "With --store sql: maximum size of the pages that one transaction changes",
    min: SQL_TRANSACTION_BYTES_MIN,
    defaultNote: "1GiB; up to 8GiB for a migration",
  })),
  sqlMaxBytes: optional(size({
    flag: "sql-max-size",
    summary: "With --store sql: reject writes that would grow the database beyond this size",
    min: SQL_TRANSACTION_BYTES_MIN,
    defaultNote: "no limit",
  })),
  sqlReaders: optional(integer({
    placeholder: "N",
    summary: "With --store sql: number of processes that run reads outside transactions",
    min: 1,
    max: SQL_READERS_MAX,
    defaultNote: "4",
  })),
  sqlFollowerReads: optional(choice(["on", "off"], {
    summary: "With --store sql: run reads on this node while it is a follower; off forwards them",
    defaultNote: "on",
  })),
  sqlQuotedStrings: optional(choice(["allow", "refuse"], {
    summary: "With --store sql: whether a word in double quotes is text if no column has that " +
      "name. Use the same value on every node",
    unlisted: ["guard"],
    defaultNote: "refuse",
  })),
  sqlExtensions: optional(nameList({
    placeholder: "FILE,…",
    summary: "With --store sql: load these SQLite extensions. Use the same ones on every node",
  })),
  stateMachine: text({
    placeholder: "FILE",
    summary: "The .ts or .js file that exports your state machine, or kv for the built-in " +
      "key-value store. Use the same one on every node",
    defaultText: "kv",
  }),
  http: optional(address({
    summary: "Serve the cluster's web page, /metrics (Prometheus), /health, /status, /readyz " +
      "and /livez on this address",
    defaultNote: "disabled",
  })),
  api: optional(address({
    summary: "Serve the HTTP API on this address: /v1/kv/KEY, watches and transactions. With " +
      "--store sql, serve libSQL clients",
    defaultNote: "disabled",
  })),
  apiAllowHost: optional(nameList({
    summary: "Further host names or IP addresses at which clients reach --api, --etcd or --http, " +
      "such as a load balancer's. A node with a secret lists them in its certificate",
    defaultNote: "IP addresses, localhost and the members' names",
  })),
  apiTokens: toggle({
    summary: "With --api and --tls-dir: accept the tokens of raft tls token in place of a client " +
      "certificate. A node with a secret always accepts them",
  }),
  etcd: optional(address({
    summary: "Serve the etcd v3 API on this address",
    defaultNote: "disabled",
  })),
  etcdWatchProgressMs: duration({
    flag: "etcd-watch-progress",
    summary: "With --etcd: interval between progress notifications on idle watches. Use 5s for " +
      "Kubernetes",
    min: ETCD_WATCH_PROGRESS_MS_MIN,
    defaultText: formatDuration(ETCD_WATCH_PROGRESS_MS),
  }),
  etcdMaxRequestBytes: byteCount({
    flag: "etcd-max-request-bytes",
    summary: "With --etcd: maximum size of a write request. The default in etcd is 1.5MiB",
    min: 1,
    max: ENTRY_BYTES_MAX,
    defaultText: formatSize(ENTRY_BYTES_MAX),
  }),
  tlsOptional: toggle({
    summary: "With a secret or certificates: also allow nodes and clients that have neither. " +
      "Use it while you secure a running cluster. On a network address, it needs --insecure",
  }),
  insecure: toggle({
    summary: "Without a secret or certificates: listen on network addresses, and admit other " +
      "users of this machine. Anyone who can reach the node has full access",
  }),
  httpToken: optional(text({
    placeholder: "FILE",
    summary: "With --http: file with the access token that the web page requires to show " +
      "events and keys",
    defaultNote: "no access by token",
  })),
  httpData: toggle({
    summary: "With --http-token: let the token also read SQL data and typed state on the web page",
  }),
  httpTls: toggle({
    summary: "With --http and the TLS flags: serve HTTPS only. A browser with an operator's " +
      "certificate sees events and keys without a token",
  }),
  ...nodeSettings,
  ready: choice(["listening", "joined", "leader"], {
    summary: "When the node reports that it is ready: after it has replayed its log and is " +
      "listening, after it has joined the cluster, or after it knows a leader",
    defaultText: "listening",
  }),
  readyFile: optional(text({
    placeholder: "FILE",
    summary: "Create this file when the node is ready",
  })),
  stopTimeoutMs: duration({
    flag: "stop-timeout",
    summary: "Time allowed for a graceful shutdown after SIGTERM. After it, the process exits " +
      "even if the shutdown is incomplete",
    min: 1_000,
    max: 3_600_000,
    defaultText: "5s",
  }),
  logLevel: choice(["debug", "info", "warn", "error"], {
    summary: "Minimum level of log messages",
    defaultText: "info",
  }),
  logFormat: choice(["auto", "text", "json"], {
    summary: "Log format. auto selects text on a terminal, and JSON otherwise",
    defaultText: "auto",
  }),
});

export const startSettings = settings({
  ...configurableSettings,
  trace: optional(text({
    placeholder: "FILE",
    summary: "Write every Raft state transition to this file, for a model checker. See " +
      "docs/internals/traces.md",
  })),
  stopWithInput: toggle({
    summary: "Stop when standard input ends",
    isHidden: true,
  }),
});
