/** Tests the metrics that alerts and dashboards written for etcd depend on. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { etcdMetrics } from "../../../src/server/observability/etcd_metrics.ts";
import { loadPrometheusMetrics } from "../../../src/server/observability/prometheus_metrics.ts";
import { nodeReadings, withHealth } from "./fake_readings.ts";
import { sampleOf } from "./prometheus_text.ts";

describe("etcdMetrics", () => {
  it("exports the metrics that etcd's own alerts use", async () => {
    const readings = {
      ...withHealth(nodeReadings({ status: { role: "follower", leaderId: 0 } })),
      process: null,
    };
    const text = await (await loadPrometheusMetrics(() => readings, etcdMetrics)).text();
    const put = 'grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put"';
    const wanted: readonly [string, number][] = [
      ["etcd_server_has_leader", 0],
      ["etcd_server_leader_changes_seen_total", 1],
      ["etcd_server_proposals_failed_total", 3],
      ['etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}', 0],
      ["etcd_mvcc_db_total_size_in_bytes", 5],
      ["etcd_mvcc_db_total_size_in_use_in_bytes", 5],
      ["etcd_server_quota_backend_bytes", 100],
      ['etcd_disk_backend_commit_duration_seconds_bucket{le="+Inf"}', 0],
      ['etcd_network_peer_round_trip_time_seconds_bucket{To="1a",le="+Inf"}', 0],
      ['etcd_network_peer_sent_bytes_total{To="1a"}', 12],
      ['etcd_network_peer_received_bytes_total{From="1a"}', 13],
      ['etcd_network_peer_sent_failures_total{To="1a"}', 14],
      ["etcd_network_client_grpc_sent_bytes_total", 31],
      ["etcd_network_client_grpc_received_bytes_total", 52],
      [`grpc_server_handling_seconds_count{${put}}`, 0],
    ];
    for (const [sample, value] of wanted) assert.equal(sampleOf(text, sample), value, sample);
  });

  it("labels streaming calls with the same gRPC types as etcd", async () => {
    const names = { Watch: "bidi_stream", Snapshot: "server_stream", Observe: "server_stream" };
    const methods = Object.keys(names);
    const etcdCalls = methods.map((method) => (
      {
        service: "s",
        method,
        isStream: true,
        begun: 1,
        ended: [],
        durations: null,
        sentBytes: 0,
        receivedBytes: 0,
      }
    ));
    const readings = { ...withHealth(nodeReadings({ etcdCalls })), process: null };
    const text = await (await loadPrometheusMetrics(() => readings)).text();
    for (const [method, type] of Object.entries(names)) {
      const labels = `grpc_type="${type}",grpc_service="s",grpc_method="${method}"`;
      assert.equal(sampleOf(text, `grpc_server_started_total{${labels}}`), 1, method);
    }
  });

  it("reports no quota as infinite, because alerts would treat 0 as full", async () => {
    const quota = { usedBytes: 5, quotaBytes: 0, fullness: 0 } as const;
    const readings = { ...withHealth(nodeReadings({ quota })), process: null };
    const text = await (await loadPrometheusMetrics(() => readings, etcdMetrics)).text();
    assert.equal(sampleOf(text, "etcd_server_quota_backend_bytes"), Infinity);
  });
});
