/**
 * Exposes the node's metrics under etcd's names, so that existing etcd alerts and dashboards work.
 * An alert on a missing metric would never fire.
 *
 * @module
 */
import {
  CALL_LABELS,
  counter,
  gauge,
  grpcLabels,
  labeledMetric,
  type Metric,
  metricCatalogue,
  type MetricReadings,
  type MetricSample,
} from "./metric_catalogue.ts";
import type { PeerReadings } from "../../core/driver/node_readings.ts";

const ETCD_ALIASES = {
  ["etcd_server_has_leader"]: "raft_has_leader",
  ["etcd_server_is_leader"]: "raft_is_leader",
  ["etcd_server_leader_changes_seen_total"]: "raft_leader_changes_total",
  ["etcd_server_proposals_committed_total"]: "raft_commit_index",
  ["etcd_server_proposals_applied_total"]: "raft_applied_index",
  ["etcd_server_proposals_pending"]: "raft_proposals_pending",
  ["etcd_server_proposals_failed_total"]: "raft_proposals_refused_total",
  ["etcd_disk_wal_fsync_duration_seconds"]: "raft_log_sync_duration_seconds",
  // There is no separate backend database. The log fsync is the only disk commit of a write.
  ["etcd_disk_backend_commit_duration_seconds"]: "raft_log_sync_duration_seconds",
  ["etcd_mvcc_db_total_size_in_bytes"]: "raft_store_bytes",
  ["etcd_mvcc_db_total_size_in_use_in_bytes"]: "raft_store_bytes",
  ["etcd_debugging_mvcc_keys_total"]: "raft_keys",
  ["etcd_debugging_mvcc_watcher_total"]: "raft_watches",
};

/** Produces one sample per peer, labeled with the peer's id in hexadecimal, as in etcd. */
function perPeerSamples<Key extends keyof PeerReadings>(label: "To" | "From", key: Key): {
  readonly labels: readonly string[];
  readonly read: (readings: MetricReadings) => readonly MetricSample<PeerReadings[Key]>[];
} {
  return {
    labels: [label],
    read: ({ peers }) =>
      peers.map((peer) => ({ labels: { [label]: peer.id.toString(16) }, value: peer[key] })),
  };
}

function clientTrafficCounter(direction: "sent" | "received"): Metric {
  return counter(`etcd_network_client_grpc_${direction}_bytes_total`, {
    help: `Bytes of gRPC messages ${direction} on etcd client connections`,
    alert: "the rate is near the network bandwidth",
    value: ({ etcdCalls }) => etcdCalls.reduce((sum, call) => sum + call[`${direction}Bytes`], 0),
  });
}

export const etcdMetrics: readonly Metric[] = [
  ...Object.entries(ETCD_ALIASES).flatMap(([name, own]) =>
    metricCatalogue.filter((metric) => metric.name === own).map((metric) => ({ ...metric, name }))
  ),
  gauge("etcd_server_quota_backend_bytes", {
    // Report "no quota" as +Inf. Alerts divide by this value, and would treat 0 as a full database.
    help: "The storage quota in bytes; +Inf if no quota is set",
    alert: "no quota is set",
    value: ({ quota }) => quota === null ? null : quota.quotaBytes || Infinity,
  }),
  {
    type: "histogram",
    name: "etcd_network_peer_round_trip_time_seconds",
    help: "Time from a heartbeat to the peer's response, measured while this node is the leader",
    alert: "the 99th percentile is near the heartbeat interval",
    ...perPeerSamples("To", "roundTrips"),
  },
  labeledMetric("counter", "etcd_network_peer_sent_failures_total", {
    help: "Messages that were dropped because the peer was not connected",
    alert: "it increases for longer than a restart takes",
    ...perPeerSamples("To", "droppedCount"),
  }),
  labeledMetric("counter", "etcd_network_peer_sent_bytes_total", {
    help: "Bytes of Raft messages sent to the peer",
    alert: "the rate is near the network bandwidth",
    ...perPeerSamples("To", "sentBytes"),
  }),
  labeledMetric("counter", "etcd_network_peer_received_bytes_total", {
    help: "Bytes of Raft messages received from the peer",
    alert: "the rate is near the network bandwidth",
    ...perPeerSamples("From", "receivedBytes"),
  }),
  clientTrafficCounter("sent"),
  clientTrafficCounter("received"),
  {
    type: "histogram",
    name: "grpc_server_handling_seconds",
    help: "Duration of unary gRPC calls, excluding calls that wait for a lock or an election",
    alert: "the 99th percentile is above 150 ms",
    labels: CALL_LABELS,
    read: ({ etcdCalls }) =>
      etcdCalls.flatMap((call) =>
        call.durations === null ? [] : [{ labels: grpcLabels(call), value: call.durations }]
      ),
  },
];
