/** Checks that the CLI, live page, /health and alerts give the same verdict for each state. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { situationOf, type SituationTone } from "../../../src/tools/browser/live/situation.ts";
import type { MemberStatus } from "../../../src/client/administration/probe_members.ts";
import type { RaftClient } from "../../../src/client/raft_client.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";
import { ClusterWatcher } from "../../../src/server/pages/feeds/cluster_watcher.ts";
import { NodePages } from "../../../src/server/pages/node_pages.ts";
import type { HealthVerdict } from "../../../src/wire/messages/health_verdict.ts";
import type { LiveView } from "../../../src/wire/pages/live_view.ts";
import { note, type StateOptions, survey } from "../../client/health/sample_states.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { nodeReadings, raftReadings } from "../../server/observability/fake_readings.ts";
import { assertAlerts, type Series } from "../../server/observability/promtool.ts";
import { needsTool } from "../../kit/tools.ts";
import { runLine } from "../run_line.ts";
import { clusterOf } from "../sample_cluster.ts";

interface Row {
  readonly state: StateOptions;
  /** The status, whether writes work, the tolerated failures, and the reason codes. */
  readonly verdict: string;
  /** The exit codes of `health`, `doctor`, `wait healthy` and `wait safe-to-stop`. */
  readonly exits: readonly number[];
  readonly tone: SituationTone;
  readonly alerts: readonly string[];
  /** What the nodes report in `/health`, if the finding is only about the client's view. */
  readonly atNodes?: string;
  /** The verdict of the live page, if only the read of a command can confirm the quorum. */
  readonly onPage?: string;
}

const witness = { ...UNKNOWN_WITNESS, id: 3 };
const AT_RISK = ["Degraded", "NoFaultTolerance"];

const rows: Record<string, Row> = {
  "a healthy cluster": {
    state: {},
    verdict: "healthy true 1",
    exits: [0, 0, 0, 0],
    tone: "well",
    alerts: [],
  },
  "a voter that is down": {
    state: { down: [3] },
    verdict: "degraded true 0 member_down",
    exits: [4, 0, 4, 4],
    tone: "warning",
    alerts: [...AT_RISK, "NodeDown", "PeerUnreachable"],
  },
  "two followers without a connection": {
    state: { cuts: [[2, 3]] },
    verdict: "degraded true 0 link_down",
    exits: [4, 0, 4, 4],
    tone: "warning",
    alerts: [...AT_RISK, "PeerUnreachable"],
  },
  "a joint configuration": {
    state: { all: { joint: true, outgoingVoters: [1, 2], incomingVoters: [1, 2, 3] } },
    verdict: "degraded true 0 membership_change",
    exits: [4, 0, 4, 4],
    tone: "warning",
    alerts: AT_RISK,
  },
  "a witness with a read-only disk": {
    state: {
      all: { witness },
      fields: { 3: { ...note("witness_disk"), witness: { ...witness, diskFault: "read_only" } } },
    },
    verdict: "degraded true 0 witness_disk",
    exits: [4, 4, 4, 4],
    tone: "alarm",
    alerts: [...AT_RISK, "Alarm"],
  },
  "a follower that replays its log": {
    state: {
      fields: { 1: { applyBehind: [2] }, 2: { applyBehind: [2], ...note("apply_behind") } },
    },
    verdict: "degraded true 0 apply_behind",
    exits: [4, 0, 4, 4],
    tone: "warning",
    alerts: AT_RISK,
  },
  "a late backup": {
    state: { fields: { 1: note("backup_late") } },
    verdict: "degraded true 1 backup_late",
    exits: [4, 0, 4, 0],
    tone: "warning",
    alerts: ["Degraded"],
  },
  "a drained node": {
    state: { learners: [3], all: { drained: [3] } },
    verdict: "healthy true 0 drained",
    exits: [0, 0, 0, 4],
    tone: "well",
    alerts: [],
  },
  "a client that reaches only one follower": {
    state: { hidden: [1, 3] },
    verdict: "degraded true null unreachable_from_client",
    exits: [4, 0, 4, 4],
    onPage: "unknown null null unreachable_from_client",
    tone: "alarm",
    alerts: ["NodeDown"],
    atNodes: "healthy true 1",
  },
  "a majority that is down": {
    state: { leader: 0, down: [1, 3] },
    verdict: "no_quorum false 0 no_leader no_quorum member_down member_down",
    exits: [6, 6, 4, 4],
    tone: "alarm",
    alerts: ["NoQuorum", "NoLeader", "NodeDown", "PeerUnreachable"],
  },
};

function summaryOf({ status, canWrite, failuresTolerated, findings }: HealthVerdict): string {
  return [status, `${canWrite}`, `${failuresTolerated}`, ...findings.map(({ code }) => code)]
    .join(" ");
}

/** The view of the live page, from a client that gets these responses. */
async function liveViewOf(probes: readonly MemberStatus[]): Promise<LiveView> {
  const cluster = clusterOf([...probes]);
  const client = {
    observations: probes.map(({ address, status, failure }) => (
      { address, reached: status !== null, text: failure?.detail, failure }
    )),
    status: (options: { endpoint: string }) => cluster.status(options),
    query: () => new Promise(() => {}),
    events: () => new Promise(() => {}),
  } as unknown as RaftClient;
  const clock = new ManualClock();
  const watcher = new ClusterWatcher({ client, clock, servedBy: 2 });
  const view = watcher.view(false);
  // The watcher waits two rounds for nodes that have never responded.
  for (const nowMs of [250, 500]) {
    await new Promise(setImmediate);
    clock.advance(nowMs);
  }
  return await view.finally(() => watcher.close());
}

function pagesOf({ status }: MemberStatus): NodePages {
  // The default readings contain SQL timeouts and failed work, which have their own alerts.
  const sql = { ...nodeReadings().sql!, errors: {} };
  const raft = raftReadings({ work: { ...raftReadings().work!, failed: 0 } });
  const readings = () => nodeReadings({ status: status!, raft, sql });
  return new NodePages({ readings, usage: () => null });
}

/** What Prometheus records for a target whose metrics do not change. */
async function seriesOf(probe: MemberStatus): Promise<Series[]> {
  const target = `job="raft",instance="${probe.address}"`;
  const up = { series: `up{${target}}`, values: `${Number(probe.status !== null)}x15` };
  if (probe.status === null) return [up];
  const { body } = await pagesOf(probe).respond("/metrics");
  const samples = [...body.matchAll(/^(raft_\w+)(?:\{(.*)\})? (\S+)$/gm)];
  return [
    up,
    ...samples.filter(([, name]) => !name!.endsWith("_bucket")).map(([, name, labels, value]) => ({
      series: `${name}{${[target, labels ?? []].flat().join()}}`,
      values: `${value}x15`,
    })),
  ];
}

describe("the health verdict", () => {
  for (const [title, row] of Object.entries(rows)) {
    const { state, verdict, exits, tone, alerts, atNodes, onPage = verdict } = row;
    const probes = survey(state);

    it(`is the same in \`raft status\`, \`raft health\`, \`raft doctor\` and \`raft wait\` for ${title}`, async () => {
      const run = async (...words: string[]) => {
        const { exit, output } = await runLine([...words, "--json"], {
          cluster: clusterOf(probes),
        });
        return { exit, document: JSON.parse(output || "null") };
      };
      const [status, health, doctor] = [
        await run("status"),
        await run("health"),
        await run("doctor"),
      ];
      const waits = [
        await run("wait", "healthy", "-t", "40ms"),
        await run("wait", "safe-to-stop", "-t", "40ms"),
      ];
      const verdicts = [
        status.document.health,
        health.document,
        doctor.document.health,
        ...waits.flatMap(({ exit, document }) => exit === 0 ? document : []),
      ];
      assert.deepEqual([...new Set(verdicts.map(summaryOf))], [verdict]);
      assert.deepEqual([health, doctor, ...waits].map(({ exit }) => exit), exits);
    });

    it(`shown on the live web page matches the expected verdict for ${title}`, async () => {
      const view = await liveViewOf(probes);
      assert.deepEqual([summaryOf(view.health), situationOf(view).tone], [onPage, tone]);
    });

    // A node probes no other node, so its codes are less specific, and it may miss a fault.
    it(`for ${title} matches the /health page of the node that reports the most findings`, async () => {
      const pages = probes.filter(({ status }) => status !== null).map(pagesOf);
      const reports: HealthVerdict[] = await Promise.all(
        pages.map(async (page) => JSON.parse((await page.respond("/health")).body)),
      );
      const worst = reports.toSorted((a, b) => b.findings.length - a.findings.length)[0]!;
      const answers = (summary: string) => summary.split(" ").slice(0, 3);
      assert.deepEqual(answers(summaryOf(worst)), answers(atNodes ?? verdict));
    });

    it(`matches the alerts for ${title}`, { skip: needsTool("promtool") }, async () => {
      assertAlerts((await Promise.all(probes.map(seriesOf))).flat(), alerts);
    });
  }
});
