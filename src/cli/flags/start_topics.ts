/**
 * Groups the flags of `raft start` by topic for the help text and the documentation.
 *
 * @module
 */
import type { globalSettings } from "./global_settings.ts";
import type { startSettings } from "./start_settings.ts";

/** Includes the global flags, because some of them also configure a node. */
type SettingKey = keyof typeof startSettings.shape | keyof typeof globalSettings.shape;

/** The topics are in display order. */
export const startTopics: Readonly<Record<string, readonly SettingKey[]>> = {
  "Configuration file": ["config"],
  "Node and addresses": ["id", "cluster", "data", "listen", "advertise"],
  "Creating or joining a cluster": ["bootstrap", "peers", "join", "learner"],
  "Discovery and automatic repair": [
    "find",
    "expect",
    "voters",
    "replaceAfterMs",
    "selfRepair",
    "leaveOnStop",
  ],
  "Witness": ["witness", "witnessStoreBytes"],
  "Backup and restore": [
    "backup",
    "backupEveryMs",
    "backupKeep",
    "backupKey",
    "archiveKeepMs",
    "archiveKeys",
    "restore",
    "restoreAfterMs",
    "restoreFrom",
    "new",
    "s3Endpoint",
    "s3Region",
    "s3Credentials",
  ],
  "TLS": [
    "secretFile",
    "tlsDir",
    "tlsCa",
    "tlsCert",
    "tlsKey",
    "tlsRevoked",
    "tlsOptional",
    "insecure",
  ],
  "Monitoring and logging": [
    "http",
    "httpToken",
    "httpData",
    "httpTls",
    "logLevel",
    "logFormat",
    "blackBoxBytes",
    "trace",
  ],
  "SQL store": [
    "store",
    "sqlTimeoutMs",
    "sqlIdleTimeoutMs",
    "sqlTransactionBytes",
    "sqlMaxBytes",
    "sqlReaders",
    "sqlFollowerReads",
    "sqlQuotedStrings",
    "sqlExtensions",
  ],
  "HTTP API": ["api", "apiAllowHost", "apiTokens"],
  "etcd API": ["etcd", "etcdWatchProgressMs", "etcdMaxRequestBytes"],
  "State machine and upgrades": [
    "stateMachine",
    "dev",
    "handlerTimeoutMs",
    "pauseEffects",
    "acceptReplay",
    "holdFormat",
    "holdVersion",
    "rehearsalBytes",
  ],
  "Readiness and shutdown": ["ready", "readyFile", "stopTimeoutMs"],
  "Timing and reads": ["heartbeatMs", "electionTimeoutMs", "leaderPriority", "leaseReads"],
  "Snapshots and log storage": [
    "snapshotEvery",
    "snapshotBytes",
    "trailingEntries",
    "trailingBytes",
    "segmentBytes",
  ],
  "Client limits": [
    "connectionsMax",
    "connectionsPerAddress",
    "watchesPerClient",
    "sessionsPerClient",
    "leasesPerClient",
  ],
};
