/**
 * The cluster checks of `raft doctor`. They probe the endpoints and all members that the endpoints
 * list. They check that the nodes are reachable, belong to one cluster, run the same version, have
 * matching clocks and form a quorum.
 *
 * @module
 */
import { stuckAdvice } from "../../../base/advice/state_machine_advice.ts";
import { isOtherCodeFix, withoutQuorumSteps } from "../../../base/message_text.ts";
import type { MemberStatus } from "../../../client/administration/probe_members.ts";
import { canCommit } from "../../../client/health/finding.ts";
import { canCommitWithout } from "../../../client/health/tolerance.ts";
import { isEmptyNode } from "../../../client/pending/probe_failure.ts";
import { unknownVerdict } from "../../../client/health/verdict.ts";
import { actionText, availabilityText, fixLines } from "../../../client/health/verdict_text.ts";
import { runningVotersText } from "../../../client/health/write_findings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { formatNodeIds, isOrAre } from "../../../base/text/counted.ts";
import { DeniedError } from "../../../base/errors.ts";
import { describeVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import type { FindingCode, HealthVerdict } from "../../../wire/messages/health_verdict.ts";
import { isFromWitness, type NodeStatus } from "../../../wire/messages/node_status.ts";
import type { NoteCode } from "../../../base/note_codes.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { noteDetail, notesOf } from "../../../wire/messages/status_notes.ts";
import { reserveReadTime } from "../../../client/health/check_health.ts";
import { confirmVerdict } from "../../cluster/cluster_health.ts";
import { buildClusterView, type ClusterView } from "../../cluster/cluster_view.ts";
import { requiredVersionNotes, upgradeWaitNotes } from "../../cluster/machine_view.ts";
import { probeTimeouts } from "../../cluster/probe_timeouts.ts";
import type { CommandContext } from "../../command.ts";
import { denialAdvice } from "../../errors/denial_advice.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { explainNoResponse } from "../../errors/unanswered.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";
import { checkBackupSettings } from "./backup_checks.ts";
import { checkHostNames } from "./name_checks.ts";
import { checkSqlPages } from "./sql_checks.ts";
import { checkWitness } from "./witness_checks.ts";

/** Equals the default heartbeat interval. */
const ROUND_TRIP_MS_HIGH = 100;
/** The tolerance is not zero because the nodes are probed at slightly different times. */
const LOG_TIME_MS_HIGH = 2_000;
/** Clocks that use NTP differ by only a few milliseconds. */
const CLOCK_MS_HIGH = 1_000;

const PROBE_TIMEOUT_MS = 2_000;

interface StatusProbeResult {
  readonly status: NodeStatus;
  readonly address: string;
  readonly roundTripMs: number;
  readonly clockAheadMs: number | null;
}

/** The cluster information that is stored in a data directory. */
export interface StoredCluster {
  readonly clusterId: string | null;
  readonly addresses: readonly string[];
}

export async function checkCluster(
  context: CommandContext,
  { clusterId, addresses }: StoredCluster,
): Promise<CheckResult[]> {
  const cluster = await context.cluster();
  // Discard the first round, because its round trip times include connection setup.
  await cluster.statusOfAll(reserveReadTime(probeTimeouts(context)));
  const timeouts = reserveReadTime(probeTimeouts(context));
  const statuses = await cluster.statusOfAll(timeouts);
  const probes = statuses.flatMap(({ status, address, roundTripMs, clockAheadMs }) =>
    status === null ? [] : [{ status, address, roundTripMs: roundTripMs ?? 0, clockAheadMs }]
  );
  const failed = statuses.filter(({ status }) => status === null);
  const names = await checkHostNames(await context.runtime(), [
    ...statuses.map(({ address }) => address),
    ...probes.flatMap(({ status }) => status.members.map(({ address }) => address)),
    ...probes.length === 0 ? addresses : [],
  ]);
  if (probes.length === 0) {
    const check = noResponseCheck(context, failed);
    return [{ ...check, health: unknownVerdict(check.message, check.fix) }, ...names];
  }
  const view = buildClusterView(statuses);
  const verdict = await confirmVerdict(context, { view, probes: statuses, timeouts });
  return [
    ...probes.map(checkProbe),
    ...await checkAddresses(context, { probes, verdict, view }),
    ...failed.map((one) => checkUnreachable(one, verdict)),
    ...names,
    checkIdentity(probes, clusterId),
    ...probes.flatMap(checkOtherCluster),
    ...probes.flatMap(checkMigrationFlags),
    ...probes.flatMap(reportMissingChecks),
    checkVersions(probes),
    ...checkMachineVersions(view, verdict),
    ...checkMachineCode(view),
    ...checkStuckEntries(view, verdict),
    checkLogTime(probes),
    ...checkClocks(probes),
    ...checkBackupSettings(probes.map(({ status }) => status)),
    ...checkSqlPages(probes.map(({ status }) => status)),
    ...checkDrained(verdict),
    ...checkWitness(view, verdict),
    checkQuorum(view, verdict),
  ];
}

/**
 * This is only a warning if the user gave no endpoints, because there may be no node at the default
 * endpoint.
 */
function noResponseCheck(context: CommandContext, failed: readonly MemberStatus[]): CheckResult {
  const reasons = failed.map(({ address, error }) => error?.message ?? `${address} is unreachable`);
  const message = `no endpoint responded: ${reasons.join("; ")}`;
  const named = context.resolvedGlobals.find(({ field }) => field.flag === "endpoints");
  if (named?.source === "default") {
    return warning("endpoints", message, ["specify the nodes to check: -e HOST:PORT,…"]);
  }
  const isDenied = failed.some(({ error }) => error instanceof DeniedError);
  return problem("endpoints", {
    message,
    fix: isDenied
      ? denialAdvice(failed.map(({ failure }) => failure?.reasonCode))
      : explainNoResponse(failed.map(({ failure }) => failure?.code)).fix,
    exit: isDenied ? ExitCode.denied : ExitCode.unreachable,
  });
}

function checkProbe({ status, address, roundTripMs }: StatusProbeResult): CheckResult {
  const name = `node ${status.nodeId}`;
  const time = formatDuration(roundTripMs);
  const server = status.spares?.includes(status.nodeId) ? "spare" : status.role;
  const role = isFromWitness(status) ? "witness" : server;
  const text = `${address} responded as ${role} in ${time}, version ${status.version}`;
  // A witness may have a higher latency. See witness_checks.ts.
  if (isFromWitness(status) || roundTripMs <= ROUND_TRIP_MS_HIGH) return ok(name, text);
  return warning(name, text, [
    "if latency between the nodes is this high, increase --heartbeat and --election-timeout on " +
    "all nodes",
  ]);
}

/** Checks that each node is also reachable at its advertised address. */
async function checkAddresses(
  context: CommandContext,
  { probes, view, verdict }: {
    readonly probes: readonly StatusProbeResult[];
    readonly view: ClusterView;
    readonly verdict: HealthVerdict;
  },
): Promise<CheckResult[]> {
  const cluster = await context.cluster();
  const checks = probes.map(async ({ status: { nodeId }, address }): Promise<CheckResult[]> => {
    const declared = view.members.find(({ id }) => id === nodeId)?.address ?? address;
    if (declared === address) return [];
    const timeoutMs = Math.min(PROBE_TIMEOUT_MS, context.remainingMs());
    const found = await cluster.status({ endpoint: declared, timeoutMs }).catch(() => null);
    if (found?.nodeId === nodeId) return [];
    return [
      warning(`node ${nodeId}`, `the node is unreachable at its advertised address ${declared}`, [
        "if its --listen port differs from its port in --peers, restart it on the port in --peers",
        canCommit(verdict.findings)
          ? `if its address has changed: raft member set ${nodeId} --address ${shellQuote(address)}`
          : "if its address has changed, restart all nodes with their current addresses in --peers",
        "if only other nodes can reach the advertised address, no action is needed",
      ]),
    ];
  });
  return (await Promise.all(checks)).flat();
}

const UNREACHABLE: readonly FindingCode[] = [
  "member_down",
  "member_unreachable",
  "unreachable_from_client",
];

function checkUnreachable(
  { id, address, error, failure }: MemberStatus,
  { findings }: HealthVerdict,
): CheckResult {
  const name = id === null ? "endpoint" : `node ${id}`;
  const reason = failure?.detail ?? error?.message ?? "unknown reason";
  const found = findings.find(({ code, nodes }) =>
    UNREACHABLE.includes(code) && nodes.includes(id!)
  );
  if (found === undefined) {
    if (isEmptyNode(failure)) {
      const lacks = failure!.code === "uninitialized" ? "id" : "data";
      return warning(name, `the node at ${address} has no ${lacks} yet: ${reason}`, []);
    }
    return warning(name, `${address} is unreachable: ${reason}`, ["check the address"]);
  }
  const message = found.code === "unreachable_from_client"
    ? `this client cannot reach ${address}, but the cluster is connected to it: ${reason}`
    : found.message;
  return warning(name, message, found.actions.map(actionText));
}

function checkIdentity(probes: readonly StatusProbeResult[], own: string | null): CheckResult {
  const ids = new Map(probes.map(({ status }) => [status.clusterId, status.nodeId]));
  const name = probes[0]!.status.clusterName;
  const [first] = ids.keys();
  if (ids.size > 1) {
    const list = [...ids].map(([id, node]) => `node ${node}: ${id}`).join(", ");
    return problem("cluster", {
      message: `the endpoints belong to ${ids.size} different clusters: ${list}`,
      fix: ["list the nodes of only one cluster in --endpoints"],
      exit: ExitCode.denied,
    });
  }
  if (own !== null && own !== first) {
    return problem("cluster", {
      message: `the data directory belongs to cluster ${own}, but the endpoints belong to ` +
        `cluster ${first}`,
      fix: ["check --data and --endpoints"],
      exit: ExitCode.denied,
    });
  }
  return ok("cluster", `all nodes belong to "${name}" (${first})`);
}

/** Reports a node that was started with the addresses of another cluster's nodes. */
function checkOtherCluster({ status }: StatusProbeResult): CheckResult[] {
  const details = (code: NoteCode): string[] =>
    notesOf(status).filter((note) => note.code === code).map(noteDetail);
  const message = details("other_cluster").join("; ");
  const name = "two clusters";
  if (message === "") {
    return details("other_cluster_suspected").map((note) => warning(name, note, []));
  }
  return [problem(name, { message, fix: details("other_cluster_fix"), exit: ExitCode.denied })];
}

/** Warns about `--tls-optional` and `--insecure` on a node that has credentials. */
function checkMigrationFlags({ status }: StatusProbeResult): CheckResult[] {
  return notesOf(status)
    .filter(({ code }) => code === "tls_optional" || code === "insecure_left_over")
    .map(({ message }) => warning("access", `node ${status.nodeId}: ${message}`, []));
}

function reportMissingChecks({ status }: StatusProbeResult): CheckResult[] {
  return notesOf(status)
    .filter(({ code }) => code === "check_missing")
    .map(({ message }) => warning("safety checks", `node ${status.nodeId}: ${message}`, []));
}

function checkVersions(probes: readonly StatusProbeResult[]): CheckResult {
  const all = probes.map(({ status }) => status);
  // Only a server's version has a `+…` suffix for its state machine. Ignore a witness that differs
  // only by that suffix.
  const declared = all.filter((one) =>
    !isFromWitness(one) || !all.some(({ version }) => version.startsWith(`${one.version}+`))
  );
  const versions = [...new Set(declared.map(({ version }) => version))];
  if (versions.length === 1) return ok("versions", `all nodes run ${versions[0]}`);
  return warning("versions", `nodes run different versions: ${versions.join(" and ")}`, [
    "this is normal during a rolling upgrade; upgrade the remaining nodes one at a time",
  ]);
}

/** Reports the members' state machine versions, if any are declared. */
function checkMachineVersions(
  { machine }: ClusterView,
  { findings }: HealthVerdict,
): CheckResult[] {
  if (machine === null) return [];
  const { version, members, waits, unknown } = machine;
  const has = [...members].map(([id, own]) => `node ${id} supports ${describeVersions(own)}`);
  const text = `version ${version} is active; ${has.join(", ")}`;
  const needs = requiredVersionNotes(machine).join("; ");
  const name = "state machine";
  return [
    waits.length === 0
      ? ok(name, text)
      : warning(name, text, upgradeWaitNotes(machine, canCommit(findings))),
    ...needs === "" ? [] : [
      unknown.length === 0 ? ok("older rules", needs) : warning("older rules", needs, [
        "keep the code for older state machine versions until every member responds",
      ]),
    ],
  ];
}

function checkMachineCode({ warnings }: ClusterView): CheckResult[] {
  const found = warnings.filter((one) => !isOtherCodeFix(one));
  return found.map((message, at) =>
    warning("code", message, at === found.length - 1 ? warnings.slice(found.length) : [])
  );
}

function checkStuckEntries(view: ClusterView, { status, findings }: HealthVerdict): CheckResult[] {
  const exit = status === "no_quorum" ? ExitCode.noQuorum : ExitCode.condition;
  return view.stuck.map(({ nodes, reason, ...past }) => {
    const message = `${formatNodeIds(nodes)} ${isOrAre(nodes.length)} stuck. ${reason}`;
    const advice = stuckAdvice(past);
    const canRepair = canCommitWithout({ ...view.state, canCommit: canCommit(findings) }, nodes);
    return problem("stuck", {
      message,
      fix: [canRepair ? advice : withoutQuorumSteps(advice)],
      exit,
    });
  });
}

/**
 * The log time advances continuously only on the leader. Other nodes report the time of their last
 * entry. So non-leaders with the same last index must report the same time, and the leader must not
 * report an earlier time.
 */
function checkLogTime(probes: readonly StatusProbeResult[]): CheckResult {
  // A witness's log time can be the time at which the leader sent its base snapshot.
  const statuses = probes.map(({ status }) => status).filter((status) => !isFromWitness(status));
  const lastIndex = Math.max(...statuses.map((status) => status.lastIndex));
  const alike = statuses.filter((status) => status.lastIndex === lastIndex);
  const followerMs = alike.filter(({ role }) => role !== "leader").map((each) => each.logTimeMs);
  const leaderMs = alike.filter(({ role }) => role === "leader").map((each) => each.logTimeMs);
  const newestMs = Math.max(...followerMs);
  const differenceMs = newestMs - Math.min(...followerMs, ...leaderMs);
  if (followerMs.length === 0 || differenceMs <= LOG_TIME_MS_HIGH) {
    return ok("log time", "nodes with the same last index agree on the cluster's clock (log time)");
  }
  const differenceText = formatDuration(differenceMs);
  const text =
    `nodes with the same last index disagree on the cluster's clock (log time) by ${differenceText}`;
  return warning("log time", text, ["compare their logs: raft log ls DIR --from INDEX"]);
}

/** Raft does not depend on system clocks, but log timestamps and certificate validation do. */
function checkClocks(probes: readonly StatusProbeResult[]): CheckResult[] {
  const name = "node clocks";
  const clocks = probes.flatMap(({ status, roundTripMs, clockAheadMs }) =>
    clockAheadMs === null
      ? []
      : [{ id: status.nodeId, aheadMs: clockAheadMs, errorMs: roundTripMs / 2 }]
  );
  if (clocks.length === 0) return [];
  const wrong = clocks.filter(({ aheadMs, errorMs }) =>
    Math.abs(aheadMs) > CLOCK_MS_HIGH + errorMs
  );
  if (wrong.length === 0) return [ok(name, "the node clocks agree with this machine's clock")];
  const differences = wrong.map(({ id, aheadMs }) =>
    `node ${id} is ${formatDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead" : "behind"}`
  );
  return [
    warning(name, `some node clocks differ from this machine's clock: ${differences.join(", ")}`, [
      "synchronize the wrong clock with NTP: log timestamps and certificate checks depend on it, " +
      "but locks and leases do not",
    ]),
  ];
}

/** An operator may have forgotten to give these nodes their votes back. */
function checkDrained({ findings }: HealthVerdict): CheckResult[] {
  return findings.filter(({ code }) => code === "drained").map(({ nodes, actions }) =>
    warning(`node ${nodes[0]}`, "the node is drained, so it does not vote", actions.map(actionText))
  );
}

const SHOWN_ELSEWHERE: readonly FindingCode[] = [
  "stuck",
  "all_stuck",
  "one_copy",
  "witness_filling",
  "witness_full",
  "witness_disk",
  "drained",
  "other_cluster",
  "other_cluster_suspected",
  "uninitialized_node",
];

/** Reports the overall health of the cluster, with the findings that no other check shows. */
function checkQuorum({ state, leader }: ClusterView, health: HealthVerdict): CheckResult {
  const voters = runningVotersText(state);
  const summary = `${voters}; ${availabilityText(health)}`;
  if (health.status === "healthy") {
    return { ...ok("quorum", `${summary}; leader ${leader?.id}`), health };
  }
  const findings = health.findings.filter(({ code }) => !SHOWN_ELSEWHERE.includes(code));
  const reasons = findings.map(({ message }) => message).filter((reason) => reason !== voters);
  const message = [summary, ...reasons].join("; ");
  const steps = fixLines({
    ...health,
    findings: findings.filter(({ code }) => !UNREACHABLE.includes(code)),
  });
  const fix = steps.length > 0 ? steps : ["see: raft status"];
  if (health.status === "no_quorum" && findings.some(({ severity }) => severity === "critical")) {
    return { ...problem("quorum", { message, fix, exit: ExitCode.noQuorum }), health };
  }
  return { ...warning("quorum", message, fix), health };
}
