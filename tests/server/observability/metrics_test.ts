/** The Prometheus metrics match the node's status, and docs/reference/metrics.md lists them all. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readMetricsPage } from "../../../scripts/reference/metrics_page.ts";
import { alarms, metricCatalogue } from "../../../src/server/observability/metric_catalogue.ts";
import {
  DurationHistogram,
  type NodeReadings,
  type SnapshotReadings,
} from "../../../src/core/driver/node_readings.ts";
import { loadPrometheusMetrics } from "../../../src/server/observability/prometheus_metrics.ts";
import { nodeReadings, raftReadings, withHealth } from "./fake_readings.ts";
import { parsePrometheusText, sampleOf } from "./prometheus_text.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";
import { memberOf } from "../../cli/fake_status.ts";

const usage = { residentBytes: 2 ** 26, cpuSeconds: 1.25 };

async function textOf(readings: NodeReadings): Promise<string> {
  const metrics = await loadPrometheusMetrics(() => ({ ...withHealth(readings), process: usage }));
  return await metrics.text();
}

const alarmNames = alarms.map(({ name }) => name);

function alarm(name: string): string {
  return `raft_alarm{alarm="${name}"}`;
}

function withSnapshots(fields: Partial<SnapshotReadings>): NodeReadings {
  const { snapshots } = raftReadings();
  return nodeReadings({ raft: raftReadings({ snapshots: { ...snapshots, ...fields } }) });
}

describe("loadPrometheusMetrics", () => {
  it("writes every metric of the catalogue with its type and help", async () => {
    const machine = { version: 2, oldest: 1, newest: 2, needed: 1, waits: [] };
    const parsed = parsePrometheusText(await textOf(nodeReadings({ status: { machine } })));
    const witness = { ...UNKNOWN_WITNESS, id: 1 };
    const ofWitness = parsePrometheusText(await textOf(nodeReadings({ status: { witness } })));
    assert.deepEqual(
      [...parsed].map(([name, { type, help }]) => ({ name, type, help })),
      metricCatalogue.map(({ name, type, help }) => ({ name, type, help })),
    );
    for (const name of parsed.keys()) {
      const { samples } = (name.startsWith("raft_witness_") ? ofWitness : parsed).get(name)!;
      assert.ok(samples.size > 0, `${name} has no value`);
    }
  });

  it("reports the leader's state and the progress of each peer", async () => {
    const text = await textOf(nodeReadings());
    const wanted: readonly [string, number][] = [
      ["raft_is_leader", 1],
      ["raft_has_leader", 1],
      ['raft_role{role="leader"}', 1],
      ['raft_role{role="follower"}', 0],
      ["raft_commit_index", 100],
      ["raft_log_segments", 2],
      ["raft_proposals_total", 90],
      ["raft_proposals_pending", 2],
      ["raft_proposals_refused_total", 3],
      ["raft_proposals_unknown_total", 4],
      ['raft_peer_connected{peer="2"}', 1],
      ['raft_peer_connected{peer="3"}', 0],
      ['raft_peer_match_index{peer="2"}', 90],
      ['raft_peer_lag_entries{peer="2"}', 10],
      ['raft_peer_lag_entries{peer="3"}', 100],
      ["raft_state_age_seconds", 0.25],
      ["raft_client_connections", 7],
      ['raft_certificate_expiry_timestamp_seconds{of="node"}', 2e9],
      [
        'grpc_server_handled_total{grpc_type="unary",grpc_service="etcdserverpb.KV",' +
        'grpc_method="Put",grpc_code="InvalidArgument"}',
        2,
      ],
      ["process_cpu_seconds_total", 1.25],
    ];
    for (const [sample, value] of wanted) {
      assert.equal(sampleOf(text, sample), value, sample);
    }
    assert.equal(sampleOf(text, 'raft_peer_connected{peer="1"}'), undefined, "self is not a peer");
  });

  it("omits metrics whose values are unknown", async () => {
    const status = { role: "follower" as const, leaderId: 0 };
    const text = await textOf(nodeReadings({ status, raft: null, keys: null, log: null }));
    const silent = ["raft_keys", "raft_log_bytes", "raft_durable_index", "raft_proposals_total"];
    for (const name of [...silent, alarm("deviates"), 'raft_peer_lag_entries{peer="2"}']) {
      assert.equal(sampleOf(text, name), undefined, name);
    }
    assert.equal(sampleOf(text, "raft_has_leader"), 0);
  });

  it("takes new readings for each scrape", async () => {
    let commitIndex = 1;
    const metrics = await loadPrometheusMetrics(() => ({
      ...withHealth(nodeReadings({ status: { commitIndex } })),
      process: usage,
    }));
    assert.equal(sampleOf(await metrics.text(), "raft_commit_index"), 1);
    commitIndex = 2;
    assert.equal(sampleOf(await metrics.text(), "raft_commit_index"), 2);
    assert.equal(sampleOf(await metrics.text(), "raft_proposals_total"), 90, "not added up");
  });

  it("raises each alarm only for its own condition", async () => {
    const raised: readonly [string, NodeReadings][] = [
      [
        "state_divergence",
        nodeReadings({ status: { alarms: [{ nodeId: 2, index: 7, message: "states differ" }] } }),
      ],
      [
        "stuck",
        nodeReadings({
          status: {
            alarms: [{ nodeId: 1, index: 7, message: "is stuck" }],
            stuck: [{ nodeId: 1, index: 7, reason: "", passed: [] }],
          },
          raft: raftReadings({ isStuck: true }),
        }),
      ],
      ["deviates", nodeReadings({ raft: raftReadings({ deviates: true }) })],
      ["sql_damaged", nodeReadings({ status: { noteCodes: ["sql_damaged"] } })],
      ["disk_full", nodeReadings({ raft: raftReadings({ isFull: true }) })],
      ["directory_gone", nodeReadings({ raft: raftReadings({ isDirectoryGone: true }) })],
      ["disk_stalled", nodeReadings({ raft: raftReadings({ isStalled: true }) })],
      ["store_full", nodeReadings({ quota: { usedBytes: 9, quotaBytes: 9, fullness: 2 } })],
      ["store_nearly_full", nodeReadings({ quota: { usedBytes: 9, quotaBytes: 10, fullness: 1 } })],
      ["fork", nodeReadings({ status: { forkedClusterIds: ["ab".repeat(16)] } })],
      [
        "one_copy",
        nodeReadings({
          status: {
            witness: { ...UNKNOWN_WITNESS, id: 3 },
            members: [memberOf(1), memberOf(2, { voter: false }), memberOf(3, { voter: false })],
            promotions: [2],
          },
        }),
      ],
      [
        "witness_filling",
        nodeReadings({
          status: { witness: { ...UNKNOWN_WITNESS, id: 1, storedBytes: 5, storeBytesMax: 10 } },
        }),
      ],
      [
        "witness_disk",
        nodeReadings({
          status: { witness: { ...UNKNOWN_WITNESS, id: 1, diskFault: "read_only" } },
        }),
      ],
      ["snapshot_unusable", withSnapshots({ recentlyUnusable: true })],
      ["snapshot_failed", withSnapshots({ lastFailed: true })],
      ["snapshot_not_received", withSnapshots({ notReceived: true })],
      [
        "certificate_due",
        nodeReadings({
          certificate: { expiresAtMs: 1e12, authorityExpiresAtMs: 3e12, isDue: true },
        }),
      ],
      ["backup_late", nodeReadings({ backups: { ageMs: null, isLate: true, failedCount: 1 } })],
      [
        "backup_conflict",
        nodeReadings({ backups: { ageMs: 0, isLate: false, failedCount: 0, hasConflict: true } }),
      ],
      [
        "backup_key",
        nodeReadings({ backups: { ageMs: 0, isLate: false, failedCount: 0, hasKeyProblem: true } }),
      ],
    ];
    assert.deepEqual(raised.map(([name]) => name), alarmNames);
    for (const [about, readings] of raised) {
      const text = await textOf(readings);
      for (const name of alarmNames) {
        assert.equal(sampleOf(text, alarm(name)), Number(name === about), `${name} of ${about}`);
      }
    }
    const healthy = await textOf(nodeReadings());
    for (const name of alarmNames) assert.equal(sampleOf(healthy, alarm(name)), 0, name);
  });

  it("exports durations as cumulative histogram buckets", async () => {
    const syncs = new DurationHistogram();
    for (const ms of [0.4, 0.5, 3, 9_000]) syncs.add(ms);
    const text = await textOf(nodeReadings({ raft: raftReadings({ syncs: syncs.read() }) }));
    const name = "raft_log_sync_duration_seconds";
    const wanted = { "0.0005": 2, "0.001": 2, "0.002": 2, "0.004": 3, "8": 3, "+Inf": 4 };
    for (const [le, count] of Object.entries(wanted)) {
      assert.equal(sampleOf(text, `${name}_bucket{le="${le}"}`), count, le);
    }
    assert.equal(sampleOf(text, `${name}_count`), 4);
    assert.ok(Math.abs(sampleOf(text, `${name}_sum`)! - 9.0039) < 1e-9);
  });

  it("escapes the cluster name", async () => {
    const text = await textOf(nodeReadings({ status: { clusterName: 'a "b"\\\nc' } }));
    const [sample] = parsePrometheusText(text).get("raft_build_info")!.samples.keys();
    assert.match(sample!, /cluster="a \\"b\\"\\\\\\nc"/);
  });
});

describe("docs/reference/metrics.md", () => {
  const { found, wanted } = readMetricsPage();

  it("lists all alarms and metrics (regenerate with `npm run metrics`)", () => {
    assert.equal(found, wanted);
    for (const { name } of [...alarms, ...metricCatalogue]) assert.match(found, RegExp(name));
  });

  it("lets the reader derive the type of each metric from its name", () => {
    for (const { name, type } of metricCatalogue) {
      if (type === "histogram") assert.ok(found.includes(`\`${name}\` is a histogram`), name);
      else assert.equal(type === "counter", name.endsWith("_total"), name);
    }
  });
});
