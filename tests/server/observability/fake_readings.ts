import { assessFromNode } from "../../../src/client/health/verdict.ts";
import { NO_REFUSALS } from "../../../src/core/driver/limit_reports.ts";
import type { MetricReadings } from "../../../src/server/observability/metric_catalogue.ts";
import {
  DurationHistogram,
  type NodeReadings,
  type RaftReadings,
} from "../../../src/core/driver/node_readings.ts";
import { memberOf, statusOf } from "../../cli/fake_status.ts";

/** Returns the Raft readings of a healthy node. */
export function raftReadings(fields: Partial<RaftReadings> = {}): RaftReadings {
  return {
    durableIndex: 100,
    leaderChanges: 1,
    stateAgeMs: 250,
    syncs: new DurationHistogram().read(),
    proposals: { logged: 90, pending: 2, refused: 3, unknown: 4 },
    snapshots: {
      taken: 1,
      takenSeconds: 0.5,
      failed: 0,
      lastFailed: false,
      received: 0,
      notReceived: false,
      unusable: 0,
      recentlyUnusable: false,
    },
    work: { timers: 3, effects: 2, failed: 1, timerDelayMs: 500, effectAgeMs: 1_500 },
    deviates: false,
    isStuck: false,
    isStalled: false,
    isFull: false,
    isDirectoryGone: false,
    isRestoring: false,
    sessions: 5,
    rememberedAnswers: 6,
    ...fields,
  };
}

/** Returns the readings of node 1, the healthy leader of three nodes. */
export function nodeReadings(
  { status = {}, ...fields }: Partial<Omit<NodeReadings, "status">> & {
    readonly status?: Partial<NodeReadings["status"]>;
  } = {},
): NodeReadings {
  const members = [memberOf(1), memberOf(2, { matchIndex: 90 }), memberOf(3, { reachable: false })];
  return {
    status: statusOf({ nodeId: 1, role: "leader", members, ...status }).status!,
    raft: raftReadings(),
    log: { segments: 2, bytes: 32 * 2 ** 20 },
    snapshotBytes: 4_096,
    clientConnections: 7,
    quota: { usedBytes: 5, quotaBytes: 100, fullness: 0 },
    limitRefusals: { ...NO_REFUSALS, quota: 3 },
    deniedRequests: 2,
    memory: { limitBytes: 2 ** 30, usedBytes: 2 ** 26 },
    keys: 8,
    leases: 9,
    watches: { count: 10, toldCount: 11, liveSql: { unhintedChangeCount: 18 } },
    sql: {
      databaseBytes: 8192,
      statements: 15,
      longestWaitMs: 1500,
      residentBytes: 16,
      errors: { QUEUE_TIMEOUT: 17 },
      durations: new DurationHistogram(),
    },
    peers: [{
      id: 26,
      sentBytes: 12,
      receivedBytes: 13,
      droppedCount: 14,
      roundTrips: new DurationHistogram().read(),
    }],
    etcdCalls: [
      {
        service: "etcdserverpb.KV",
        method: "Put",
        isStream: false,
        begun: 5,
        ended: [3, 0, 0, 2],
        durations: new DurationHistogram().read(),
        sentBytes: 30,
        receivedBytes: 50,
      },
      {
        service: "etcdserverpb.Watch",
        method: "Watch",
        isStream: true,
        begun: 4,
        ended: [],
        durations: null,
        sentBytes: 1,
        receivedBytes: 2,
      },
    ],
    certificate: { expiresAtMs: 2e12, authorityExpiresAtMs: 3e12, isDue: false },
    backups: { ageMs: 1_500, isLate: false, failedCount: 0 },
    ...fields,
  };
}

/** Adds the health assessment, as the metrics endpoint does. */
export function withHealth(readings: NodeReadings): NodeReadings & Pick<MetricReadings, "health"> {
  return { ...readings, health: assessFromNode(readings.status) };
}
