/** Runs ops/raft_alerts.yml in promtool, and checks which availability alerts fire. */
import { describe, it } from "node:test";
import { needsTool } from "../../kit/tools.ts";
import { assertAlerts, type Series } from "./promtool.ts";

/** The state of a node from the fifth minute on. Before that, it is a healthy follower. */
type State = "leader" | "follower" | "no_leader" | "stale_learner" | "down" | "gone" | "never_up";

interface Cluster {
  readonly job: string;
  readonly name: string;
  readonly nodes: readonly State[];
}

function seriesOf({ job, name, nodes }: Cluster): Series[] {
  return nodes.flatMap((state, index) => {
    const target = `job="${job}",instance="${name}-${index}"`;
    if (state === "never_up") return [{ series: `up{${target}}`, values: "0x15" }];
    const responds = state !== "down" && state !== "gone";
    const metric = (series: string, [before, after]: readonly [number, number]): Series => (
      { series, values: `${before}x4 ${responds ? `${after}x10` : "stale"}` }
    );
    const isLearner = Number(state === "stale_learner");
    return [
      {
        series: `up{${target}}`,
        values: `1x4 ${state === "gone" ? "stale" : `${Number(responds)}x10`}`,
      },
      metric(`raft_build_info{${target},cluster="${name}"}`, [1, 1]),
      metric(`raft_is_leader{${target}}`, [0, Number(state === "leader")]),
      metric(`raft_has_leader{${target}}`, [1, Number(state !== "no_leader")]),
      metric(`raft_leader_contact_age_seconds{${target}}`, [0, 60 * isLearner]),
      metric(`raft_role{${target},role="learner"}`, [isLearner, isLearner]),
      metric(`raft_voters{${target}}`, [3, 3]),
    ];
  });
}

function cluster(job: string, ...nodes: State[]): Cluster {
  return { job, name: "a", nodes };
}

function healthy(job: string): Cluster {
  return { job, name: "b", nodes: ["leader", "follower", "follower"] };
}

/** The title, the clusters, and the alerts that fire. */
const cases: readonly (readonly [string, readonly Cluster[], readonly string[]])[] = [
  ["a healthy cluster", [healthy("kv")], []],
  ["one node down", [cluster("kv", "leader", "follower", "down")], ["NodeDown"]],
  ["all nodes down", [cluster("kv", "down", "down", "down")], ["AllNodesDown", "NodeDown"]],
  ["all targets gone", [cluster("kv", "gone", "gone", "gone")], ["AllNodesDown"]],
  ["no targets at all", [], ["AllNodesDown"]],
  ["one of two jobs gone", [cluster("kv", "gone", "gone"), healthy("raft")], ["AllNodesDown"]],
  ["one of two clusters in a job gone", [cluster("kv", "gone"), healthy("kv")], ["AllNodesDown"]],
  [
    "a job that never responded",
    [cluster("raft-a", "never_up", "never_up"), healthy("raft-b")],
    ["AllNodesDown", "NodeDown"],
  ],
  ["another application that is down", [cluster("web", "never_up"), healthy("kv")], []],
  [
    "too few voters, beside a learner and a healthy cluster",
    [cluster("kv", "no_leader", "gone", "gone", "stale_learner"), healthy("kv")],
    ["NoQuorum", "NoLeader"],
  ],
  ["enough voters without a leader", [cluster("kv", "no_leader", "no_leader")], ["NoLeader"]],
  ["a leader that is not scraped", [cluster("kv", "follower", "down", "down")], ["NodeDown"]],
];

describe("the alert rules", () => {
  for (const [title, clusters, alerts] of cases) {
    it(`raise [${alerts.join(", ")}] for ${title}`, { skip: needsTool("promtool") }, () => {
      assertAlerts(clusters.flatMap(seriesOf), alerts);
    });
  }

  const workCases = [
    ["raft_work_failed", 0, 1],
    ["raft_timer_delay_seconds", 300, 301],
    ["raft_effect_age_seconds", 900, 901],
  ] as const;
  for (const [metric, fine, bad] of workCases) {
    it(`raise WorkUnfinished for ${metric} on the leader`, { skip: needsTool("promtool") }, () => {
      const alertsFor = (leader: number, alerts: string[]): void =>
        assertAlerts([
          ...seriesOf(healthy("kv")),
          { series: `${metric}{job="kv",instance="b-0"}`, values: `${leader}x15` },
          { series: `${metric}{job="kv",instance="b-1"}`, values: `${bad}x15` },
        ], alerts);
      alertsFor(fine, []);
      alertsFor(bad, ["WorkUnfinished"]);
    });
  }

  const sqlCases = [
    ["raft_sql_wait_seconds{", "5x15", []],
    ["raft_sql_wait_seconds{", "6x15", ["SqlWaiting"]],
    ['raft_sql_errors_total{code="STATEMENT_FAILED",', "1+1x15", []],
    ['raft_sql_errors_total{code="QUEUE_TIMEOUT",', "1+1x15", ["SqlRequestsFail"]],
    // The series of a code starts with its first error.
    ['raft_sql_errors_total{code="STATEMENT_TIMEOUT",', "_x5 1x10", ["SqlRequestsFail"]],
  ] as const;
  for (const [start, values, alerts] of sqlCases) {
    it(`raise [${alerts}] for ${start}} at ${values}`, { skip: needsTool("promtool") }, () => {
      const series = `${start}job="kv",instance="b-0"}`;
      assertAlerts([...seriesOf(healthy("kv")), { series, values }], alerts);
    });
  }

  it("raise no alert for a node that disappeared without ever joining a cluster", {
    skip: needsTool("promtool"),
  }, () => {
    const target = 'job="kv",instance="new"';
    assertAlerts([
      ...seriesOf(healthy("kv")),
      { series: `raft_build_info{${target},cluster="mistyped"}`, values: "1x4 stale" },
      { series: `raft_term{${target}}`, values: "0x4 stale" },
    ], []);
  });
});
