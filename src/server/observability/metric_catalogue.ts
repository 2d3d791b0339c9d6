/**
 * Defines every metric and alarm of a node. `npm run metrics` generates the tables in
 * docs/reference/metrics.md from these definitions.
 *
 * The names follow Prometheus conventions. They start with `raft_`, except for the standard process
 * and gRPC server metrics. They end with the full unit name, and counters end with `_total`.
 * Indexes, terms and counts have no unit.
 *
 * @module
 */
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type {
  CallReadings,
  DurationReadings,
  NodeReadings,
  RaftReadings,
} from "../../core/driver/node_readings.ts";
import type { HealthVerdict } from "../../wire/messages/health_verdict.ts";
import {
  hasOneCopy,
  isFromWitness,
  isStuckAlarm,
  isWitnessHalfFull,
  memberLag,
} from "../../wire/messages/node_status.ts";

/** The values that are collected from the node for one scrape. */
export interface MetricReadings extends NodeReadings {
  readonly process: ProcessUsage | null;
  /** The health of the cluster, evaluated from this node's status only. */
  readonly health: HealthVerdict;
}

export interface MetricSample<Kind = number> {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: Kind;
}

interface MetricDescription {
  /** A one-sentence description, used as the Prometheus help text. */
  readonly help: string;
  /** The condition under which an operator should investigate. */
  readonly alert: string;
}

interface MetricOf<Type, Kind> extends MetricDescription {
  readonly type: Type;
  readonly name: string;
  readonly labels: readonly string[];
  /** Empty if the metric does not apply. */
  readonly read: (readings: MetricReadings) => readonly MetricSample<Kind>[];
}

type ValueMetric = MetricOf<"gauge" | "counter", number>;

export type Metric = ValueMetric | MetricOf<"histogram", DurationReadings>;

type Value = number | boolean | null;

/** A condition that requires action by an operator. */
export interface Alarm {
  readonly name: string;
  readonly help: string;
  readonly isRaised: (readings: NodeReadings, raft: RaftReadings) => boolean;
}

function alarm(name: string, rest: Omit<Alarm, "name">): Alarm {
  return { name, ...rest };
}

/** The alarms that the `raft_alarm` metric reports. */
export const alarms: readonly Alarm[] = [
  alarm("state_divergence", {
    help: "the states of the nodes have diverged; every node reports this alarm, not only the " +
      "faulty one",
    isRaised: ({ status }) => status.alarms.some((one) => !isStuckAlarm(status, one)),
  }),
  alarm("stuck", {
    help: "this node cannot apply a log entry",
    isRaised: (_, { isStuck }) => isStuck,
  }),
  alarm("deviates", {
    help: "the state of this node diverges from the majority, so it rejects client requests",
    isRaised: (_, { deviates }) => deviates,
  }),
  alarm("sql_damaged", {
    help: "this node has served SQL from a damaged file",
    isRaised: ({ status }) => status.noteCodes?.includes("sql_damaged") === true,
  }),
  alarm("disk_full", {
    help: "there is no space for the log, so this node rejects writes",
    isRaised: (_, { isFull }) => isFull,
  }),
  alarm("directory_gone", {
    help: "the data directory was removed or replaced, so this node rejects writes",
    isRaised: (_, { isDirectoryGone }) => isDirectoryGone,
  }),
  alarm("disk_stalled", {
    help: "no disk sync has completed for two election timeouts",
    isRaised: (_, { isStalled }) => isStalled,
  }),
  alarm("store_full", {
    help: "the store has reached its quota and rejects writes",
    isRaised: ({ quota }) => quota?.fullness === 2,
  }),
  alarm("store_nearly_full", {
    help: "the store has reached 90% of its quota",
    isRaised: ({ quota }) => quota?.fullness === 1,
  }),
  alarm("fork", {
    help: "another cluster with the same name is running",
    isRaised: ({ status }) => status.forkedClusterIds !== undefined,
  }),
  alarm("one_copy", {
    help: "in a cluster with a witness, only one server has the latest writes",
    isRaised: ({ status }) => hasOneCopy(status),
  }),
  alarm("witness_filling", {
    help: "this witness has used half of its store",
    isRaised: ({ status }) => isWitnessHalfFull(status),
  }),
  alarm("witness_disk", {
    help: "the disk of this witness does not accept writes",
    isRaised: ({ status }) => status.witness?.diskFault !== undefined,
  }),
  alarm("snapshot_unusable", {
    help: "a damaged snapshot was replaced within the last hour",
    isRaised: (_, { snapshots }) => snapshots.recentlyUnusable,
  }),
  alarm("snapshot_failed", {
    help: "the last snapshot attempt failed, so the log keeps growing",
    isRaised: (_, { snapshots }) => snapshots.lastFailed,
  }),
  alarm("snapshot_not_received", {
    help: "a snapshot from the leader could not be stored within the last minute",
    isRaised: (_, { snapshots }) => snapshots.notReceived,
  }),
  alarm("certificate_due", {
    help: "the node or CA certificate expires soon or is revoked, or a new TLS file is unusable",
    isRaised: ({ certificate }) => certificate?.isDue ?? false,
  }),
  alarm("backup_late", {
    help: "the backup destination has no recent verified backup, or lacks recent changes",
    isRaised: ({ backups }) => backups?.isLate ?? false,
  }),
  alarm("backup_conflict", {
    help: "a restore would not use this cluster's backups, because the cluster is retired, " +
      "started empty while other backups existed, or competes with another cluster's backups",
    isRaised: ({ backups }) => backups?.hasConflict ?? false,
  }),
  alarm("backup_key", {
    help: "a backup key is missing or unusable, or the latest backup or archive chunk is not " +
      "encrypted although it should be",
    isRaised: ({ backups }) => backups?.hasKeyProblem ?? false,
  }),
];

function unlabeledSamples(value: Value): MetricSample[] {
  return value === null ? [] : [{ labels: {}, value: Number(value) }];
}

interface MetricReader<Parts extends readonly unknown[]> extends MetricDescription {
  readonly value: (...parts: Parts) => Value;
}

export function labeledMetric(
  type: ValueMetric["type"],
  name: string,
  rest: Omit<ValueMetric, "type" | "name">,
): Metric {
  return { type, name, ...rest };
}

/** Defines metrics without labels. They have no sample if `select` or `value` returns null. */
function unlabeledMetricBuilder<Part>(
  type: ValueMetric["type"],
  select: (all: MetricReadings) => Part | null,
) {
  return (name: string, { value, ...docs }: MetricReader<[Part]>): Metric => {
    const read = (all: MetricReadings): MetricSample[] => {
      const part = select(all);
      return part === null ? [] : unlabeledSamples(value(part));
    };
    return { type, name, ...docs, labels: [], read };
  };
}

export const gauge = unlabeledMetricBuilder("gauge", (all) => all);
export const counter = unlabeledMetricBuilder("counter", (all) => all);
// These metrics have a sample only after the node has become part of a cluster.
const raftGauge = unlabeledMetricBuilder("gauge", ({ raft }) => raft);
const raftCounter = unlabeledMetricBuilder("counter", ({ raft }) => raft);
const workGauge = unlabeledMetricBuilder("gauge", ({ raft }) => raft?.work ?? null);

/** A gauge with one sample per peer. */
function perPeerGauge(
  name: string,
  { value, ...docs }: MetricReader<[MetricReadings["status"]["members"][number], MetricReadings]>,
): Metric {
  const read: ValueMetric["read"] = (readings) =>
    readings.status.members.filter(({ id }) => id !== readings.status.nodeId).flatMap((peer) => {
      const labels = { peer: String(peer.id) };
      return unlabeledSamples(value(peer, readings)).map((sample) => ({ ...sample, labels }));
    });
  return { type: "gauge", name, ...docs, labels: ["peer"], read };
}

export const CALL_LABELS: readonly string[] = ["grpc_type", "grpc_service", "grpc_method"];

/** The names of the gRPC status codes, indexed by code. */
const CALL_CODES = [
  ...["OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound"],
  ...["AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted"],
  ...["OutOfRange", "Unimplemented", "Internal", "Unavailable", "DataLoss", "Unauthenticated"],
];

/** Returns the Prometheus labels for a gRPC method: its type, service and name. */
export function grpcLabels(
  { service, method, isStream }: CallReadings,
): Readonly<Record<string, string>> {
  const sendsOne = ["Observe", "Snapshot", "RangeStream"].includes(method) ||
    service === "grpc.health.v1.Health";
  const streamType = sendsOne ? "server_stream" : "bidi_stream";
  return {
    ["grpc_type"]: isStream ? streamType : "unary",
    ["grpc_service"]: service,
    ["grpc_method"]: method,
  };
}

function isLeader({ status }: MetricReadings): boolean {
  return status.role === "leader";
}

export const metricCatalogue: readonly Metric[] = [
  // Node.
  labeledMetric("gauge", "raft_build_info", {
    help: "Always 1; the labels identify the node, the cluster and the program version",
    alert: "nodes run different versions for longer than an upgrade takes",
    labels: ["node", "cluster", "cluster_id", "version"],
    read: ({ status: { nodeId, clusterName, clusterId, version } }) => [{
      labels: { node: String(nodeId), cluster: clusterName, ["cluster_id"]: clusterId, version },
      value: 1,
    }],
  }),
  gauge("raft_uptime_seconds", {
    help: "Seconds since the node started",
    alert: "it resets repeatedly: the last log lines show why the node stopped",
    value: ({ status }) => status.uptimeMs / 1000,
  }),
  labeledMetric("gauge", "raft_alarm", {
    help: "1 if the alarm is active and needs an operator, otherwise 0",
    alert: "any alarm is 1 for a minute",
    labels: ["alarm"],
    read: (readings) => {
      const { raft } = readings;
      if (raft === null) return [];
      return alarms.map(({ name, isRaised }) => ({
        labels: { alarm: name },
        value: Number(isRaised(readings, raft)),
      }));
    },
  }),
  labeledMetric("gauge", "raft_health_finding", {
    help: "1 for each reason code in this node's health report",
    alert: "the severity stays at warning or critical",
    labels: ["code", "severity"],
    read: ({ health }) =>
      [...new Map(health.findings.map(({ code, severity }) => [code, severity]))].map((
        [code, severity],
      ) => ({ labels: { code, severity }, value: 1 })),
  }),
  gauge("raft_failures_tolerated", {
    help: "Number of additional node failures that the cluster tolerates, as seen by this node; " +
      "absent without a leader",
    alert: "0 with three or more voters",
    value: ({ health }) => health.status === "no_quorum" ? null : health.failuresTolerated,
  }),
  gauge("raft_notes", {
    help: "Number of status notes and warnings on this node; raft status shows them",
    alert: "it stays above 0",
    value: ({ status }) => status.notes.length + (status.warnings?.length ?? 0),
  }),
  gauge("raft_machine_version", {
    help: "The active version of the state machine",
    alert: "it does not increase after you deploy a new version",
    value: ({ status }) => status.machine?.version ?? null,
  }),
  labeledMetric("gauge", "raft_certificate_expiry_timestamp_seconds", {
    help: "Expiry time of the node certificate and of the CA certificate, in Unix seconds",
    alert:
      "the node certificate expires within three weeks, or the CA certificate within three months",
    labels: ["of"],
    read: ({ certificate }) =>
      certificate === null ? [] : [
        { labels: { of: "node" }, value: certificate.expiresAtMs / 1000 },
        { labels: { of: "authority" }, value: certificate.authorityExpiresAtMs / 1000 },
      ],
  }),
  gauge("raft_backup_age_seconds", {
    help: "Age of this cluster's last verified backup; requires --backup",
    alert: "it is much larger than --backup-every",
    value: ({ backups }) => typeof backups?.ageMs === "number" ? backups.ageMs / 1000 : null,
  }),
  counter("raft_backup_failures_total", {
    help:
      "Number of failed attempts by this node to write a backup or to read the backup destination",
    alert: "it increases",
    value: ({ backups }) => backups?.failedCount ?? null,
  }),

  // Leadership.
  gauge("raft_is_leader", {
    help: "1 if this node is the leader, otherwise 0",
    alert: "the sum over the cluster differs from 1 for several seconds",
    value: isLeader,
  }),
  gauge("raft_has_leader", {
    help: "1 if this node knows a leader, otherwise 0",
    alert: "0 for longer than two election timeouts",
    value: ({ status }) => status.leaderId !== 0,
  }),
  gauge("raft_leader_id", {
    help: "The node id of the leader; 0 if no leader is known",
    alert: "nodes keep reporting different leaders",
    value: ({ status }) => status.leaderId,
  }),
  raftCounter("raft_leader_changes_total", {
    help: "Number of leader changes that this node has seen since it started",
    alert: "more than a few per hour: check for a slow disk, an overloaded machine or an " +
      "unreliable network",
    value: ({ leaderChanges }) => leaderChanges,
  }),
  gauge("raft_leader_contact_age_seconds", {
    help: "Seconds since the last contact with a leader; 0 on a leader",
    alert: "above the election timeout",
    value: ({ status }) => status.leaderContactAgeMs / 1000,
  }),
  gauge("raft_term", {
    help: "The current Raft term",
    alert: "it increases while no leader is elected",
    value: ({ status }) => status.term,
  }),
  labeledMetric("gauge", "raft_role", {
    help: "1 for the current role of this node, 0 for the other roles",
    alert: "`candidate` for more than a few seconds",
    labels: ["role"],
    read: ({ status }) =>
      ["leader", "follower", "candidate", "learner"].map((role) => ({
        labels: { role },
        value: Number(role === status.role),
      })),
  }),

  // Log.
  gauge("raft_commit_index", {
    help: "Index of the last log entry that is known to be committed",
    alert: "it stops increasing while `raft_proposals_pending` is above 0",
    value: ({ status }) => status.commitIndex,
  }),
  gauge("raft_applied_index", {
    help: "Index of the last log entry that was applied to the state machine",
    alert: "its gap to `raft_commit_index` keeps growing",
    value: ({ status }) => isFromWitness(status) ? null : status.appliedIndex,
  }),
  raftGauge("raft_durable_index", {
    help: "Index of the last log entry that is synced to this node's disk",
    alert: "it falls behind `raft_log_last_index` for longer than a sync takes",
    value: ({ durableIndex }) => durableIndex,
  }),
  gauge("raft_log_first_index", {
    help: "Index of the first entry in the log",
    alert: "it stops increasing while the log grows: snapshots are failing",
    value: ({ status }) => status.firstIndex,
  }),
  gauge("raft_log_last_index", {
    help: "Index of the last entry in the log",
    alert: "it stops increasing on a follower while it increases on the leader",
    value: ({ status }) => status.lastIndex,
  }),
  gauge("raft_log_segments", {
    help: "Number of log segment files",
    alert: "it keeps growing: snapshots are failing, or a follower is far behind",
    value: ({ log }) => log?.segments ?? null,
  }),
  gauge("raft_log_bytes", {
    help: "Total size of the log segment files, including preallocated files",
    alert: "it approaches the size of the disk",
    value: ({ log }) => log?.bytes ?? null,
  }),
  {
    type: "histogram",
    name: "raft_log_sync_duration_seconds",
    help: "Time to write and sync one batch of log entries",
    alert: "the 99th percentile is above 100 ms: the disk is too slow or shared",
    labels: [],
    read: ({ raft }) => raft === null ? [] : [{ labels: {}, value: raft.syncs }],
  },
  raftGauge("raft_state_age_seconds", {
    help: "Seconds since this node's state was last known to include all committed entries",
    alert: "above a few heartbeat intervals: stale reads can be this old",
    value: ({ stateAgeMs }) => stateAgeMs === null ? null : stateAgeMs / 1000,
  }),

  // Client commands.
  raftCounter("raft_proposals_total", {
    help: "Commands appended to the log while this node was the leader",
    alert: "it stops increasing while clients write",
    value: ({ proposals }) => proposals.logged,
  }),
  raftGauge("raft_proposals_pending", {
    help: "Commands that are waiting to be appended to the log or to be applied",
    alert: "it stays in the thousands: the write load exceeds the disk or network capacity",
    value: ({ proposals }) => proposals.pending,
  }),
  raftCounter("raft_proposals_refused_total", {
    help: "Commands rejected because this node was not the leader, had no space, or was overloaded",
    alert: "it increases on the leader",
    value: ({ proposals }) => proposals.refused,
  }),
  raftCounter("raft_proposals_unknown_total", {
    help: "Commands with an unknown outcome because this node lost leadership",
    alert: "it increases",
    value: ({ proposals }) => proposals.unknown,
  }),

  // Membership.
  gauge("raft_voters", {
    help: "Number of voting members",
    alert: "an even number, or fewer than expected",
    value: ({ status }) => status.members.filter(({ voter }) => voter).length,
  }),
  gauge("raft_learners", {
    help: "Number of members without a vote",
    alert: "a learner that should be promoted does not become a voter",
    value: ({ status }) => status.members.filter(({ voter }) => !voter).length,
  }),
  gauge("raft_configuration_index", {
    help: "Log index of the current membership configuration",
    alert: "nodes keep reporting different values",
    value: ({ status }) => status.configurationIndex,
  }),
  perPeerGauge("raft_peer_connected", {
    help: "1 if this node is connected to the peer, otherwise 0",
    alert: "0 for longer than a restart takes",
    value: ({ reachable }) => reachable,
  }),
  perPeerGauge("raft_peer_match_index", {
    help: "Index of the last log entry that the peer is known to have; leader only",
    alert: "it stops increasing while it increases for other peers",
    value: ({ matchIndex }, readings) => isLeader(readings) ? matchIndex : null,
  }),
  perPeerGauge("raft_peer_lag_entries", {
    help: "Number of log entries by which the peer is behind; leader only",
    alert: "above 100,000, or continuously growing",
    value: (peer, readings) => isLeader(readings) ? memberLag(readings.status, peer) : null,
  }),
  gauge("raft_witness_stands_in", {
    help: "Number of servers that the witness currently covers for; leader only",
    alert: "above 0 for longer than a restart takes",
    value: (readings) =>
      isLeader(readings) ? readings.status.witness?.standsInFor.length ?? null : null,
  }),
  gauge("raft_witness_stored_bytes", {
    help: "Size of the log entries that the witness stores; witness only",
    alert: "it approaches `raft_witness_room_bytes`",
    value: ({ status }) => isFromWitness(status) ? status.witness!.storedBytes : null,
  }),
  gauge("raft_witness_room_bytes", {
    help: "Capacity of the witness store, set with `--witness-store`; witness only",
    alert: "smaller than the data written during the repair of a server",
    value: ({ status }) => isFromWitness(status) ? status.witness!.storeBytesMax : null,
  }),

  // Snapshots.
  gauge("raft_snapshot_index", {
    help: "Index of the last log entry in the newest snapshot; 0 if there is no snapshot",
    alert: "it stops increasing while entries are applied",
    value: ({ status }) => status.snapshotIndex,
  }),
  gauge("raft_snapshot_bytes", {
    help: "The size of the newest snapshot",
    alert: "it reaches a third of the disk",
    value: ({ snapshotBytes }) => snapshotBytes,
  }),
  raftCounter("raft_snapshots_taken_total", {
    help: "Number of snapshots taken by this node",
    alert: "it stops increasing while the log grows",
    value: ({ snapshots }) => snapshots.taken,
  }),
  raftCounter("raft_snapshots_taken_seconds_total", {
    help: "Total time spent taking snapshots",
    alert: "the average time per snapshot reaches minutes",
    value: ({ snapshots }) => snapshots.takenSeconds,
  }),
  raftCounter("raft_snapshots_failed_total", {
    help: "Number of failed attempts to take a snapshot",
    alert: "it increases: the log cannot be compacted",
    value: ({ snapshots }) => snapshots.failed,
  }),
  raftCounter("raft_snapshots_received_total", {
    help: "Number of snapshots received from a leader",
    alert: "it increases often on one node: the node is slow, or `--trailing-entries` or " +
      "`--trailing-bytes` is too small",
    value: ({ snapshots }) => snapshots.received,
  }),
  raftCounter("raft_snapshots_unusable_total", {
    help: "Number of unreadable or corrupt snapshots that were replaced",
    alert: "above 0: check the disk",
    value: ({ snapshots }) => snapshots.unusable,
  }),
  raftGauge("raft_restoring", {
    help: "1 while this node restores its state from the leader's snapshot, otherwise 0",
    alert: "1 for several minutes",
    value: ({ isRestoring }) => isRestoring,
  }),

  // State machine and clients.
  gauge("raft_keys", {
    help: "Number of keys in the key-value store",
    alert: "the keys approach the memory size of the machine",
    value: ({ keys }) => keys,
  }),
  gauge("raft_store_bytes", {
    help: "Current size of the key-value store, excluding its history",
    alert: "it nears the quota",
    value: ({ quota }) => quota && quota.usedBytes,
  }),
  gauge("raft_store_quota_bytes", {
    help: "Storage quota of the key-value store, set with `raft quota set`",
    alert: "no quota is set",
    value: ({ quota }) => quota === null || quota.quotaBytes === 0 ? null : quota.quotaBytes,
  }),
  gauge("raft_leases", {
    help: "Number of leases in the key-value store",
    alert: "near the limit of 262,144",
    value: ({ leases }) => leases,
  }),
  gauge("raft_watches", {
    help: "Number of open watches on this node",
    alert: "near the limit of 262,144",
    value: ({ watches }) => watches && watches.count,
  }),
  counter("raft_watch_changes_total", {
    help: "Number of changes delivered to watches, counted once per watch",
    alert: "it increases much faster than writes: many clients watch the same keys",
    value: ({ watches }) => watches && watches.toldCount,
  }),
  workGauge("raft_timers_pending", {
    help: "Number of pending timers of a typed state machine",
    alert: "it keeps growing: each timer uses memory",
    value: ({ timers }) => timers,
  }),
  workGauge("raft_timer_delay_seconds", {
    help: "Time since the next timer became due, or 0 if no timer is due",
    alert: "above 300 on the leader: timers become due faster than they run",
    value: ({ timerDelayMs }) => timerDelayMs / 1000,
  }),
  workGauge("raft_effects_pending", {
    help: "Number of effects that have no outcome yet",
    alert: "it keeps growing: a receiver is slow or down",
    value: ({ effects }) => effects,
  }),
  workGauge("raft_effect_age_seconds", {
    help: "Time since the oldest pending effect was requested, or 0 if none is pending",
    alert: "above 900: an effect keeps failing, is set aside or is paused",
    value: ({ effectAgeMs }) => effectAgeMs / 1000,
  }),
  workGauge("raft_work_failed", {
    help: "Number of timers and outcomes whose handler threw, and that wait for an operator",
    alert: "above 0: see `raft work ls --state failed`",
    value: ({ failed }) => failed,
  }),
  gauge("raft_sql_database_bytes", {
    help: "Size of the SQL database",
    alert: "it grows unexpectedly",
    value: ({ sql }) => sql?.databaseBytes ?? null,
  }),
  counter("raft_sql_statements_total", {
    help: "SQL statements received",
    alert: "it stops increasing",
    value: ({ sql }) => sql?.statements ?? null,
  }),
  {
    type: "histogram",
    name: "raft_sql_request_duration_seconds",
    help: "Latency of SQL requests",
    alert: "often above 1",
    labels: [],
    read: ({ sql }) => sql ? [{ labels: {}, value: sql.durations.read() }] : [],
  },
  gauge("raft_sql_wait_seconds", {
    help: "Longest current wait of a SQL request",
    alert: "above 5",
    value: ({ sql }) => sql ? sql.longestWaitMs / 1000 : null,
  }),
  labeledMetric("counter", "raft_sql_errors_total", {
    help: "Failed SQL requests",
    alert: "timeouts increase",
    labels: ["code"],
    read: ({ sql }) =>
      Object.entries(sql?.errors ?? {}).map(([code, value]) => ({ labels: { code }, value })),
  }),
  gauge("raft_sql_process_memory_bytes", {
    help: "Memory of SQLite processes, on Linux",
    alert: "it keeps growing",
    value: ({ sql }) => sql?.residentBytes ?? null,
  }),
  counter("raft_sql_live_unhinted_changes_total", {
    help: "Changed results of live SQL queries that only the sweep over all queries found",
    alert: "it increases on a node with thousands of live queries: those results arrive late",
    value: ({ watches }) => watches?.liveSql?.unhintedChangeCount ?? null,
  }),
  raftGauge("raft_sessions", {
    help: "Number of client sessions",
    alert: "near the limit of 4,096",
    value: ({ sessions }) => sessions,
  }),
  raftGauge("raft_remembered_answers", {
    help: "Number of results in the deduplication cache, which prevents a retry from being " +
      "applied twice",
    alert: "near the limit of 262,144: results are then evicted in less than 15 minutes",
    value: ({ rememberedAnswers }) => rememberedAnswers,
  }),
  gauge("raft_client_connections", {
    help: "Number of client connections",
    alert: "near 4,096, or near the open file limit",
    value: ({ clientConnections }) => clientConnections,
  }),
  labeledMetric("counter", "raft_limit_refusals_total", {
    help: "Number of requests and connections rejected by a limit; the node's log identifies " +
      "the client",
    alert: "it increases",
    labels: ["limit"],
    read: ({ limitRefusals }) =>
      Object.entries(limitRefusals).map(([limit, value]) => ({ labels: { limit }, value })),
  }),
  counter("raft_denied_requests_total", {
    help: "Number of requests denied by the client's role or by the access rules",
    alert: "it increases",
    value: ({ deniedRequests }) => deniedRequests,
  }),

  // etcd API calls, under the standard metric names of gRPC servers.
  labeledMetric("counter", "grpc_server_started_total", {
    help: "Number of etcd API calls started; requires `--etcd`",
    alert: "its gap to the handled calls keeps growing: streams are left open",
    labels: CALL_LABELS,
    read: ({ etcdCalls }) =>
      etcdCalls.map((call) => ({ labels: grpcLabels(call), value: call.begun })),
  }),
  labeledMetric("counter", "grpc_server_handled_total", {
    help: "Number of etcd API calls completed, by status code",
    alert: "the count for `Unavailable` or `Internal` increases",
    labels: [...CALL_LABELS, "grpc_code"],
    read: ({ etcdCalls }) =>
      etcdCalls.flatMap((call) =>
        CALL_CODES.map((code, status) => ({
          labels: { ...grpcLabels(call), ["grpc_code"]: code },
          value: call.ended[status] ?? 0,
        })).filter(({ value }) => value > 0)
      ),
  }),

  // Process.
  gauge("raft_memory_limit_bytes", {
    help: "Memory limit of the container, or else of the machine; Linux only",
    alert: "nodes have different limits",
    value: ({ memory }) => memory?.limitBytes ?? null,
  }),
  gauge("raft_memory_used_bytes", {
    help: "Memory of all processes under that limit, without the page cache",
    alert: "above 70% of the limit",
    value: ({ memory }) => memory?.usedBytes ?? null,
  }),
  gauge("process_resident_memory_bytes", {
    help: "Resident memory of the process",
    alert: "near the memory size of the machine",
    value: (readings) => readings.process?.residentBytes ?? null,
  }),
  counter("process_cpu_seconds_total", {
    help: "User and system CPU time of all threads",
    alert: "the process keeps using a full CPU core",
    value: (readings) => readings.process?.cpuSeconds ?? null,
  }),
];
