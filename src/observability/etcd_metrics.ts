/**
 * The metrics of a node under the names that alerts and dashboards made for etcd ask for: an alert
 * whose metric is not there stays quiet, whatever happens.
 *
 * Left out is what has nothing behind it here, such as the times of a database on disk.
 *
 * @module
 */
import { type Metric, metricCatalogue } from "./metric_catalogue.ts";

/** Names of etcd's, each with the metric of this node that says the same. */
const SAME = {
  ["etcd_server_has_leader"]: "raft_has_leader",
  ["etcd_server_is_leader"]: "raft_is_leader",
  ["etcd_server_leader_changes_seen_total"]: "raft_leader_changes_total",
  ["etcd_server_proposals_committed_total"]: "raft_commit_index",
  ["etcd_server_proposals_applied_total"]: "raft_applied_index",
  ["etcd_server_proposals_pending"]: "raft_proposals_pending",
  ["etcd_server_proposals_failed_total"]: "raft_proposals_refused_total",
  ["etcd_disk_wal_fsync_duration_seconds"]: "raft_log_sync_duration_seconds",
  ["etcd_server_quota_backend_bytes"]: "raft_store_quota_bytes",
  ["etcd_mvcc_db_total_size_in_bytes"]: "raft_store_bytes",
  ["etcd_mvcc_db_total_size_in_use_in_bytes"]: "raft_store_bytes",
  ["etcd_debugging_mvcc_keys_total"]: "raft_keys",
  ["etcd_debugging_mvcc_watcher_total"]: "raft_watches",
};

export const etcdMetrics: readonly Metric[] = Object.entries(SAME).flatMap(([name, own]) =>
  metricCatalogue.filter((metric) => metric.name === own).map((metric) => ({ ...metric, name }))
);
