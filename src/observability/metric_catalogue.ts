/**
 * Every metric and alarm of a node, as data. `npm run metrics` prints docs/METRICS.md from it.
 *
 * Names follow Prometheus: `raft_` in front, but for what every process or server of gRPC has;
 * units in full at the end, `_total` for what only grows. Indexes, terms and counts have no unit.
 *
 * @module
 */
import type { ProcessUsage } from "../runtime/process.ts";
import type {
  CallReadings,
  DurationReadings,
  NodeReadings,
  RaftReadings,
} from "./node_readings.ts";
import type { HealthVerdict } from "../wire/messages/health_verdict.ts";
import {
  hasOneCopy,
  isFilling,
  isOfWitness,
  isStuckAlarm,
  lagOf,
} from "../wire/messages/node_status.ts";

/** What is read for one answer. */
export interface MetricReadings extends NodeReadings {
  /** Null where nobody can tell. */
  readonly process: ProcessUsage | null;
  /** The verdict on the cluster, from this node's status alone. */
  readonly health: HealthVerdict;
}

/** One value of a metric. */
export interface Sample<Kind = number> {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: Kind;
}

/** What people are told of a metric. */
interface Explanation {
  /** What it says, in a sentence. */
  readonly help: string;
  /** When to worry: what it should not be, or do. */
  readonly worry: string;
}

/** A metric of single values. */
export interface ValueMetric extends Explanation {
  readonly type: "gauge" | "counter";
  readonly name: string;
  readonly labels: readonly string[];
  /** The values now; none where there is nothing to say. */
  readonly read: (readings: MetricReadings) => readonly Sample[];
}

/** A metric of durations. */
export interface HistogramMetric extends Explanation {
  readonly type: "histogram";
  readonly name: string;
  readonly labels: readonly string[];
  /** What was counted; none where there is nothing to say. */
  readonly read: (readings: MetricReadings) => readonly Sample<DurationReadings>[];
}

/** A metric. */
export type Metric = ValueMetric | HistogramMetric;

type Value = number | boolean | null;

/** Something that somebody must act upon. */
export interface Alarm {
  readonly name: string;
  /** What is wrong. */
  readonly help: string;
  readonly isRaised: (readings: NodeReadings, raft: RaftReadings) => boolean;
}

/** The alarms that `raft_alarm` tells of. */
export const alarms: readonly Alarm[] = [
  {
    name: "state_divergence",
    help: "states differ; every node says it, of any other",
    isRaised: ({ status }) => status.alarms.some((alarm) => !isStuckAlarm(status, alarm)),
  },
  {
    name: "stuck",
    help: "this node cannot apply an entry",
    isRaised: (_, { isStuck }) => isStuck,
  },
  {
    name: "deviates",
    help: "the state of this node is wrong: it serves nobody",
    isRaised: (_, { deviates }) => deviates,
  },
  {
    name: "disk_full",
    help: "there is no room for the log: this node takes no commands",
    isRaised: (_, { isFull }) => isFull,
  },
  {
    name: "directory_gone",
    help: "the data directory is not in its place: this node takes no commands",
    isRaised: (_, { isDirectoryGone }) => isDirectoryGone,
  },
  {
    name: "disk_stalled",
    help: "nothing was made durable for two election timeouts",
    isRaised: (_, { isStalled }) => isStalled,
  },
  {
    name: "store_full",
    help: "the store has reached its quota: it refuses writes",
    isRaised: ({ quota }) => quota?.fullness === 2,
  },
  {
    name: "store_nearly_full",
    help: "the store has nine tenths of its quota",
    isRaised: ({ quota }) => quota?.fullness === 1,
  },
  {
    name: "fork",
    help: "another cluster with the same name is running",
    isRaised: ({ status }) => status.forkedClusterIds !== undefined,
  },
  {
    name: "one_copy",
    help: "beside a witness, only one server has what is written",
    isRaised: ({ status }) => hasOneCopy(status),
  },
  {
    name: "witness_filling",
    help: "this witness has used half of its room",
    isRaised: ({ status }) => isFilling(status),
  },
  {
    name: "witness_disk",
    help: "the disk of this witness does not accept writes",
    isRaised: ({ status }) => status.witness?.diskFault !== undefined,
  },
  {
    name: "snapshot_unusable",
    help: "a bad snapshot was replaced within the last hour",
    isRaised: (_, { snapshots }) => snapshots.recentlyUnusable,
  },
  {
    name: "snapshot_failed",
    help: "the last snapshot could not be taken: the log grows",
    isRaised: (_, { snapshots }) => snapshots.lastFailed,
  },
  {
    name: "snapshot_not_received",
    help: "a snapshot of the leader was not stored within the last minute",
    isRaised: (_, { snapshots }) => snapshots.notReceived,
  },
  {
    name: "certificate_due",
    help: "the certificate or its authority ends soon, or the new one is bad",
    isRaised: ({ certificate }) => certificate?.isDue ?? false,
  },
  {
    name: "backup_late",
    help: "a backup is due, and its place has got no verified one",
    isRaised: ({ backups }) => backups?.isLate ?? false,
  },
  {
    name: "backup_conflict",
    help: "the cluster began empty beside other backups or is retired, so no restore takes its own",
    isRaised: ({ backups }) => backups?.hasConflict ?? false,
  },
];

function samples(value: Value): Sample[] {
  return value === null ? [] : [{ labels: {}, value: Number(value) }];
}

/** What a metric says, and how it is read. */
interface Reader<Parts extends readonly unknown[]> extends Explanation {
  readonly value: (...parts: Parts) => Value;
}

function gauge(name: string, { value, ...words }: Reader<[MetricReadings]>): Metric {
  return { type: "gauge", name, ...words, labels: [], read: (all) => samples(value(all)) };
}

/** A metric that a node has only once it takes part in a cluster. */
function counter(name: string, { value, ...words }: Reader<[MetricReadings]>): Metric {
  return { type: "counter", name, ...words, labels: [], read: (all) => samples(value(all)) };
}

function raftMetric(
  type: ValueMetric["type"],
  name: string,
  { value, ...words }: Reader<[RaftReadings]>,
): Metric {
  const read: ValueMetric["read"] = ({ raft }) => raft === null ? [] : samples(value(raft));
  return { type, name, ...words, labels: [], read };
}

function raftGauge(name: string, reader: Reader<[RaftReadings]>): Metric {
  return raftMetric("gauge", name, reader);
}

function raftCounter(name: string, reader: Reader<[RaftReadings]>): Metric {
  return raftMetric("counter", name, reader);
}

/** A value for each of the others. */
function ofPeers(
  name: string,
  { value, ...words }: Reader<[MetricReadings["status"]["members"][number], MetricReadings]>,
): Metric {
  const read: ValueMetric["read"] = (readings) =>
    readings.status.members.filter(({ id }) => id !== readings.status.nodeId).flatMap((peer) => {
      const labels = { peer: String(peer.id) };
      return samples(value(peer, readings)).map((sample) => ({ ...sample, labels }));
    });
  return { type: "gauge", name, ...words, labels: ["peer"], read };
}

/** The labels of a metric of calls. */
export const CALL_LABELS: readonly string[] = ["grpc_type", "grpc_service", "grpc_method"];

/** How gRPC calls the statuses with which calls end, by their numbers. */
const CALL_CODES = [
  ...["OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound"],
  ...["AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted"],
  ...["OutOfRange", "Unimplemented", "Internal", "Unavailable", "DataLoss", "Unauthenticated"],
];

/** What they say of these calls. */
export function labelsOf(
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

function leads({ status }: MetricReadings): boolean {
  return status.role === "leader";
}

/** Every metric. */
export const metricCatalogue: readonly Metric[] = [
  // The node.
  {
    type: "gauge",
    name: "raft_build_info",
    help: "Always 1; the labels name node and program",
    worry: "two versions for longer than an upgrade takes",
    labels: ["node", "cluster", "cluster_id", "version"],
    read: ({ status: { nodeId, clusterName, clusterId, version } }) => [{
      labels: { node: String(nodeId), cluster: clusterName, ["cluster_id"]: clusterId, version },
      value: 1,
    }],
  },
  gauge("raft_uptime_seconds", {
    help: "Since the node was started",
    worry: "it falls again and again: the end of its log says why",
    value: ({ status }) => status.uptimeMs / 1000,
  }),
  {
    type: "gauge",
    name: "raft_alarm",
    help: "1 where somebody must act, else 0",
    worry: "any is 1 for a minute",
    labels: ["alarm"],
    read: (readings) => {
      const { raft } = readings;
      if (raft === null) return [];
      return alarms.map(({ name, isRaised }) => ({
        labels: { alarm: name },
        value: Number(isRaised(readings, raft)),
      }));
    },
  },
  {
    type: "gauge",
    name: "raft_health_finding",
    help: "1 for each reason code in the health verdict of this node",
    worry: "the severity is warning or critical for long",
    labels: ["code", "severity"],
    read: ({ health }) =>
      [...new Map(health.findings.map(({ code, severity }) => [code, severity]))].map((
        [code, severity],
      ) => ({ labels: { code, severity }, value: 1 })),
  },
  gauge("raft_failures_tolerated", {
    help: "How many more nodes can fail, as far as this node knows; absent without a leader",
    worry: "0 with three or more voters",
    value: ({ health }) => health.status === "no_quorum" ? null : health.failuresTolerated,
  }),
  gauge("raft_notes", {
    help: "Notes of the node for people; raft status shows them",
    worry: "not 0 for long",
    value: ({ status }) => status.notes.length + (status.warnings?.length ?? 0),
  }),
  gauge("raft_machine_version", {
    help: "The version in force",
    worry: "it stays after a release",
    value: ({ status }) => status.machine?.version ?? null,
  }),
  {
    type: "gauge",
    name: "raft_certificate_expiry_timestamp_seconds",
    help: "When the certificate of this node ends, and when its authority does, since 1970",
    worry: "less than three weeks ahead, and three months for the authority",
    labels: ["of"],
    read: ({ certificate }) =>
      certificate === null ? [] : [
        { labels: { of: "node" }, value: certificate.expiresAtMs / 1000 },
        { labels: { of: "authority" }, value: certificate.authorityExpiresAtMs / 1000 },
      ],
  },
  gauge("raft_backup_age_seconds", {
    help: "With --backup: the age of the last verified backup of this cluster",
    worry: "far more than --backup-every",
    value: ({ backups }) => typeof backups?.ageMs === "number" ? backups.ageMs / 1000 : null,
  }),
  counter("raft_backup_failures_total", {
    help: "How often this node could not write a backup, or read their place",
    worry: "it grows",
    value: ({ backups }) => backups?.failedCount ?? null,
  }),

  // Who leads.
  gauge("raft_is_leader", {
    help: "1 where this node leads, else 0",
    worry: "the sum over the cluster is not 1 for seconds",
    value: leads,
  }),
  gauge("raft_has_leader", {
    help: "1 where a leader is known, else 0",
    worry: "0 for longer than two election timeouts",
    value: ({ status }) => status.leaderId !== 0,
  }),
  gauge("raft_leader_id", {
    help: "The id of the leader, 0 where none is known",
    worry: "nodes name different ones for long",
    value: ({ status }) => status.leaderId,
  }),
  raftCounter("raft_leader_changes_total", {
    help: "Leaders elected since the start, as far as this node heard",
    worry: "more than a few an hour: a slow disk, a busy machine, a bad network",
    value: ({ leaderChanges }) => leaderChanges,
  }),
  gauge("raft_leader_contact_age_seconds", {
    help: "Since a leader was heard; 0 at a leader",
    worry: "above the election timeout",
    value: ({ status }) => status.leaderContactAgeMs / 1000,
  }),
  gauge("raft_term", {
    help: "The current term",
    worry: "it grows while nobody is elected",
    value: ({ status }) => status.term,
  }),
  {
    type: "gauge",
    name: "raft_role",
    help: "1 for the role of this node, 0 for the others",
    worry: "`candidate` for longer than seconds",
    labels: ["role"],
    read: ({ status }) =>
      ["leader", "follower", "candidate", "learner"].map((role) => ({
        labels: { role },
        value: Number(role === status.role),
      })),
  },

  // The log.
  gauge("raft_commit_index", {
    help: "The last entry that is known to be committed",
    worry: "it stands still while `raft_proposals_pending` is not 0",
    value: ({ status }) => status.commitIndex,
  }),
  gauge("raft_applied_index", {
    help: "The last entry that was applied to the state machine",
    worry: "it falls ever further behind `raft_commit_index`",
    value: ({ status }) => isOfWitness(status) ? null : status.appliedIndex,
  }),
  raftGauge("raft_durable_index", {
    help: "The last entry that is durable here",
    worry: "it falls behind `raft_log_last_index` for longer than a sync takes",
    value: ({ durableIndex }) => durableIndex,
  }),
  gauge("raft_log_first_index", {
    help: "The first entry that the log holds",
    worry: "it stands still while the log grows: snapshots fail",
    value: ({ status }) => status.firstIndex,
  }),
  gauge("raft_log_last_index", {
    help: "The last entry that the log holds",
    worry: "it stands still at a follower while the leader's grows",
    value: ({ status }) => status.lastIndex,
  }),
  gauge("raft_log_segments", {
    help: "The files of the log",
    worry: "it grows without end: snapshots fail, or a follower is far behind",
    value: ({ log }) => log?.segments ?? null,
  }),
  gauge("raft_log_bytes", {
    help: "The bytes of these files, preallocated ones included",
    worry: "it comes near the size of the disk",
    value: ({ log }) => log?.bytes ?? null,
  }),
  {
    type: "histogram",
    name: "raft_log_sync_duration_seconds",
    help: "How long it takes until a batch of entries is written and synced",
    worry: "the 99th percentile is above 100 ms: the disk is too slow or shared",
    labels: [],
    read: ({ raft }) => raft === null ? [] : [{ labels: {}, value: raft.syncs }],
  },
  raftGauge("raft_state_age_seconds", {
    help: "Since the state is known to have held everything that was committed",
    worry: "above a few heartbeats: stale reads are that old",
    value: ({ stateAgeMs }) => stateAgeMs === null ? null : stateAgeMs / 1000,
  }),

  // Commands of clients.
  raftCounter("raft_proposals_total", {
    help: "Commands that came into the log while this node led",
    worry: "it stands still while clients write",
    value: ({ proposals }) => proposals.logged,
  }),
  raftGauge("raft_proposals_pending", {
    help: "Commands that wait for the log, or in it to be applied",
    worry: "thousands for long: more comes than disk or network take",
    value: ({ proposals }) => proposals.pending,
  }),
  raftCounter("raft_proposals_refused_total", {
    help: "Commands that were not applied: no leader here, no room, or too many at once",
    worry: "it grows at a leader",
    value: ({ proposals }) => proposals.refused,
  }),
  raftCounter("raft_proposals_unknown_total", {
    help: "Commands whose outcome is unknown: leadership was lost",
    worry: "it grows",
    value: ({ proposals }) => proposals.unknown,
  }),

  // Members.
  gauge("raft_voters", {
    help: "The voters of the configuration",
    worry: "an even number, or fewer than you believe",
    value: ({ status }) => status.members.filter(({ voter }) => voter).length,
  }),
  gauge("raft_learners", {
    help: "The members without a vote",
    worry: "one that does not become a voter",
    value: ({ status }) => status.members.filter(({ voter }) => !voter).length,
  }),
  gauge("raft_configuration_index", {
    help: "The entry with the configuration in effect",
    worry: "nodes differ in it for long",
    value: ({ status }) => status.configurationIndex,
  }),
  ofPeers("raft_peer_connected", {
    help: "1 where a connection to the peer stands, else 0",
    worry: "0 for longer than a restart takes",
    value: ({ reachable }) => reachable,
  }),
  ofPeers("raft_peer_match_index", {
    help: "At a leader: the last entry that the peer is known to have",
    worry: "it stands still while others grow",
    value: ({ matchIndex }, readings) => leads(readings) ? matchIndex : null,
  }),
  ofPeers("raft_peer_lag_entries", {
    help: "At a leader: how many entries the peer is behind",
    worry: "above 100,000, or ever growing",
    value: (peer, readings) => leads(readings) ? lagOf(readings.status, peer) : null,
  }),
  gauge("raft_witness_stands_in", {
    help: "At a leader: for how many servers the witness counts",
    worry: "not 0 for longer than a restart takes",
    value: (readings) =>
      leads(readings) ? readings.status.witness?.standsInFor.length ?? null : null,
  }),
  gauge("raft_witness_stored_bytes", {
    help: "At a witness: the entries that it stores",
    worry: "it nears `raft_witness_room_bytes`",
    value: ({ status }) => isOfWitness(status) ? status.witness!.storedBytes : null,
  }),
  gauge("raft_witness_room_bytes", {
    help: "At a witness: `--witness-store`",
    worry: "less than is written while a server is repaired",
    value: ({ status }) => isOfWitness(status) ? status.witness!.storeBytesMax : null,
  }),

  // Snapshots.
  gauge("raft_snapshot_index", {
    help: "The last entry that the newest snapshot covers, 0 for none",
    worry: "it stands still while entries are applied",
    value: ({ status }) => status.snapshotIndex,
  }),
  gauge("raft_snapshot_bytes", {
    help: "The size of the newest snapshot",
    worry: "a third of the memory, or of the disk",
    value: ({ snapshotBytes }) => snapshotBytes,
  }),
  raftCounter("raft_snapshots_taken_total", {
    help: "Snapshots that were taken here",
    worry: "it stands still while the log grows",
    value: ({ snapshots }) => snapshots.taken,
  }),
  raftCounter("raft_snapshots_taken_seconds_total", {
    help: "How long that took",
    worry: "divided by the number taken: minutes",
    value: ({ snapshots }) => snapshots.takenSeconds,
  }),
  raftCounter("raft_snapshots_failed_total", {
    help: "Snapshots that could not be taken",
    worry: "it grows: the log cannot be compacted",
    value: ({ snapshots }) => snapshots.failed,
  }),
  raftCounter("raft_snapshots_received_total", {
    help: "Snapshots that came from a leader",
    worry: "often at one node: it is slow, or `--trailing-entries` or `-bytes` is too small",
    value: ({ snapshots }) => snapshots.received,
  }),
  raftCounter("raft_snapshots_unusable_total", {
    help: "Snapshots that could not be read or had rotted, and were replaced",
    worry: "not 0: look at the disk",
    value: ({ snapshots }) => snapshots.unusable,
  }),
  raftGauge("raft_restoring", {
    help: "1 while a snapshot of the leader replaces the state, else 0",
    worry: "1 for minutes",
    value: ({ isRestoring }) => isRestoring,
  }),

  // The state.
  gauge("raft_keys", {
    help: "The keys of the key-value store",
    worry: "the memory of the machine is the bound",
    value: ({ keys }) => keys,
  }),
  gauge("raft_store_bytes", {
    help: "What the keys take as they are now",
    worry: "near its quota, or a third of the memory",
    value: ({ quota }) => quota && quota.usedBytes,
  }),
  gauge("raft_store_quota_bytes", {
    help: "What they may take: `raft quota set`",
    worry: "there is none",
    value: ({ quota }) => quota === null || quota.quotaBytes === 0 ? null : quota.quotaBytes,
  }),
  gauge("raft_leases", {
    help: "The leases of the key-value store",
    worry: "near 262,144, the most there can be",
    value: ({ leases }) => leases,
  }),
  gauge("raft_watches", {
    help: "The watches that are open at this node",
    worry: "near 262,144, the most there can be",
    value: ({ watches }) => watches && watches.count,
  }),
  counter("raft_watch_changes_total", {
    help: "Changes that watches were told of, once for each watch",
    worry: "it grows much faster than writes: many watch the same keys",
    value: ({ watches }) => watches && watches.toldCount,
  }),
  raftGauge("raft_sessions", {
    help: "The sessions of clients",
    worry: "near 4,096, the most there can be",
    value: ({ sessions }) => sessions,
  }),
  raftGauge("raft_remembered_answers", {
    help: "The answers that are remembered, so that a retry is applied once",
    worry: "near 262,144: older ones are forgotten before 15 minutes",
    value: ({ rememberedAnswers }) => rememberedAnswers,
  }),
  gauge("raft_client_connections", {
    help: "The clients that are connected",
    worry: "near 4,096, or the bound of open files",
    value: ({ clientConnections }) => clientConnections,
  }),
  {
    type: "counter",
    name: "raft_limit_refusals_total",
    help: "What was refused as it met a limit; the log says whose",
    worry: "it grows",
    labels: ["limit"],
    read: ({ limitRefusals }) =>
      Object.entries(limitRefusals).map(([limit, value]) => ({ labels: { limit }, value })),
  },
  counter("raft_denied_requests_total", {
    help: "Requests that role or rules forbid",
    worry: "it grows",
    value: ({ deniedRequests }) => deniedRequests,
  }),

  // The calls of etcd's clients, under the names that every server of gRPC has for them.
  {
    type: "counter",
    name: "grpc_server_started_total",
    help: "With `--etcd`: calls of its clients that have begun",
    worry: "ever more than were handled: open streams",
    labels: CALL_LABELS,
    read: ({ etcdCalls }) =>
      etcdCalls.map((call) => ({ labels: labelsOf(call), value: call.begun })),
  },
  {
    type: "counter",
    name: "grpc_server_handled_total",
    help: "Those that have ended, and how",
    worry: "`Unavailable` or `Internal` grow",
    labels: [...CALL_LABELS, "grpc_code"],
    read: ({ etcdCalls }) =>
      etcdCalls.flatMap((call) =>
        CALL_CODES.map((code, status) => ({
          labels: { ...labelsOf(call), ["grpc_code"]: code },
          value: call.ended[status] ?? 0,
        })).filter(({ value }) => value > 0)
      ),
  },

  // The process.
  gauge("process_resident_memory_bytes", {
    help: "The memory that the process occupies",
    worry: "near the memory of the machine",
    value: (readings) => readings.process?.residentBytes ?? null,
  }),
  {
    type: "counter",
    name: "process_cpu_seconds_total",
    help: "The processor time, user and system, of all threads",
    worry: "a whole processor for long",
    labels: [],
    read: (readings) => samples(readings.process?.cpuSeconds ?? null),
  },
];
